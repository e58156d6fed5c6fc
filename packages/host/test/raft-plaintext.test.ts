import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Keyring, silentLogger, systemClock, systemRandom, type Streams } from '@grp/core';
import { nodeAead } from '@grp/transport-udp';
import { afterEach, beforeEach, expect, test } from 'vitest';
import type { RaftPlaintext } from '../src/options/options.ts';
import { beginSealed, raftStreams } from '../src/raft/sealing.ts';

let folder = '';
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'grp-plaintext-'));
  mkdirSync(join(folder, 'raft', 'chat'), { recursive: true });
});
afterEach(() => rmSync(folder, { recursive: true, force: true }));

const streams = { self: '127.0.0.1:1', onAccept: () => () => {} } as unknown as Streams;
const keyring = new Keyring({ aead: nodeAead(), random: systemRandom(), keys: [new Uint8Array(32)] });

function phase(plaintext?: RaftPlaintext) {
  return raftStreams({ streams, keyring, folder, plaintext, clock: systemClock(), logger: silentLogger }).plaintext;
}

test('a group of an earlier version accepts plaintext until all have proved the key, and not after a restart', () => {
  writeFileSync(join(folder, 'raft', 'chat', 'server.json'), '{}');
  beginSealed('chat', { keyring, folder, logger: silentLogger });
  expect(phase()?.accepts('chat')).toBe(true);
  phase()?.ended('chat+0123abcd');
  expect([phase()?.accepts('chat'), phase('accept')?.accepts('chat'), phase('refuse')]).toEqual([
    false,
    true,
    undefined,
  ]);
});

test('a group that begins with a key never accepts plaintext; without a key nothing is sealed', () => {
  beginSealed('chat', { keyring, folder, logger: silentLogger });
  expect(phase()?.accepts('chat')).toBe(false);
  const bare = { streams, keyring: undefined, folder, clock: systemClock(), logger: silentLogger };
  expect(raftStreams(bare)).toEqual({ streams });
});
