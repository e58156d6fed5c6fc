import { expect, test } from 'vitest';
import { unprotectedPorts } from '../src/network/addresses.ts';
import type { ResolvedOptions } from '../src/options/options.ts';
import { raftPort, type RolePort } from '../src/network/ports.ts';

const ports = { swim: 7_946, raft: 7_950, chat: 7_951 };
const definitions = new Map<string, RolePort>([
  ['swim', { offset: 0, protectedBy: 'key' }],
  ['raft', raftPort],
  ['chat', { offset: 5, protectedBy: 'tls' }],
]);
const some = {} as never;

function optionsOf(host: string, given: Partial<ResolvedOptions> = {}) {
  return { keyring: undefined, tls: undefined, hostOf: () => host, ports: definitions, ...given };
}

test('ports that other hosts reach are named with what protects them', () => {
  expect(unprotectedPorts(optionsOf('0.0.0.0'), ports)).toEqual({
    ports: 'swim 0.0.0.0:7946, raft 0.0.0.0:7950, chat 0.0.0.0:7951',
    hint: expect.stringContaining('--key-file, and --tls-cert and --tls-key'),
  });
  expect(unprotectedPorts(optionsOf('10.0.0.1', { keyring: some }), ports)?.ports).toBe('chat 10.0.0.1:7951');
  expect(unprotectedPorts(optionsOf('::', { tls: some }), ports)?.ports).toBe('swim [::]:7946, raft [::]:7950');
});

test('nothing is said of loopback, nor of ports that are protected', () => {
  expect(unprotectedPorts(optionsOf('127.0.0.1'), ports)).toBeUndefined();
  expect(unprotectedPorts(optionsOf('0.0.0.0', { keyring: some, tls: some }), ports)).toBeUndefined();
});
