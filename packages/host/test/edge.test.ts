// Mistakes of a program that writes a role or creates a host.
import type { Report } from '@grp/core';
import { ManualClock } from '@grp/testkit/manual-clock';
import { describe, expect, test, vi } from 'vitest';
import { asDocument } from '../src/api.ts';
import * as host from '../src/index.ts';
import { Registry } from '@grp/core/internal';
import { guardRole, onceEach } from '../src/roles/role-guard.ts';
import { optionsOfSection } from '../src/roles/role-options.ts';

const { createHost, defineConfig, defineRole, setting, whole } = host;
const parts = { name: 'seats', summary: '', open: () => ({}) };
const flags = { capacity: whole('seats', 1, 100) };
const seats = defineRole<Readonly<Record<string, unknown>>>({
  ...parts,
  flags,
  settings: { config: defineConfig({ waitMs: setting(5, 'ms', [1, 9]) }) },
  options: {},
  aliases: { size: 'capacity' },
});

describe('the function of a role', () => {
  test('takes an alias, and copies its tables', () => {
    const config = { waitMs: 2 };
    const { options } = seats({ size: 3, config });
    config.waitMs = 9;
    expect(options).toEqual({ capacity: 3, config: { waitMs: 2 } });
  });

  test.each([
    [{ capacity: 'three' }, 'ARGUMENT_INVALID'],
    [{ size: 101 }, 'ARGUMENT_INVALID'],
    [{ config: 5 }, 'ARGUMENT_INVALID'],
    [{ size: 1, capacity: 2 }, 'NODE_OPTION_INVALID'],
    [{ keyFile: 'key' }, 'OPTION_UNKNOWN'],
  ])('refuses %j', (options, code) => {
    expect(() => seats(options)).toThrow(expect.objectContaining({ code }));
  });

  test('refuses what a definition without `options` does not declare', () => {
    const role = defineRole<Readonly<Record<string, unknown>>>({ ...parts, flags });
    expect(role({ capacity: 5, colour: undefined }).options).toEqual({ capacity: 5 });
    expect(() => role({ capacity: 101 })).toThrow('from 1 to 100');
    expect(() => role({ capacty: 5 })).toThrow(expect.objectContaining({ hint: 'Did you mean capacity?' }));
    expect(() => role({ colour: 'red' })).toThrow('has no option colour');
    const declare = expect.objectContaining({ hint: expect.stringContaining('declare it in the field options') });
    expect(() => role({ colour: 'red' })).toThrow(declare);
  });

  test('has the same settings as its section of a config file', async () => {
    expect(await optionsOfSection(seats.definition, { waitMs: 2 })).toEqual({ config: { waitMs: 2 } });
    const refusal = { code: 'CONFIG_INVALID', message: expect.stringContaining('seats.config: waitMs must be 1 to 9') };
    await expect(optionsOfSection(seats.definition, { waitMs: 10 })).rejects.toMatchObject(refusal);
    await expect(createHost({ roles: [seats({ config: { waitMs: 10 } })] })).rejects.toMatchObject(refusal);
  });
});

test.each<[Readonly<Record<string, unknown>>, string]>([
  [{ roles: undefined }, 'ARGUMENT_INVALID'],
  [{ keyfile: 'key' }, 'OPTION_UNKNOWN'],
  [{ token: 'secret' }, 'OPTION_UNKNOWN'],
  [{ keyFile: null }, 'NODE_FILE_UNREADABLE'],
  [{ keys: ['too short'] }, 'KEY_SIZE'],
  [{ keys: [] }, 'KEY_SIZE'],
  [{ keys: [new Uint8Array(16)], keyFile: 'key' }, 'NODE_OPTION_INVALID'],
  [{ preset: 'WAN' }, 'ARGUMENT_INVALID'],
  [{ bootstrap: ['a'] }, 'ARGUMENT_INVALID'],
  [{ keys: [Buffer.alloc(16, 1).toString('base64')] }, 'KEY_AMBIGUOUS'],
  [{ tlsCa: 'ca.pem' }, 'OPTION_UNKNOWN'],
  [{ priority: 'high' }, 'ARGUMENT_INVALID'],
  [{ join: '127.0.0.1:7946' }, 'NODE_OPTION_INVALID'],
  [{ join: [7_946] }, 'NODE_OPTION_INVALID'],
  [{ network: { maxStream: 1 } }, 'CONFIG_INVALID'],
  [{ onError: 'log' }, 'ARGUMENT_INVALID'],
])('createHost refuses %j', async (options, code) => {
  await expect(createHost({ roles: [seats()], ...options })).rejects.toMatchObject({ code });
});

test.each([
  'choice',
  'defineRole',
  'get',
  'optional',
  'pairs',
  'post',
  'serve',
  'text',
  'texts',
  'toggle',
  'whole',
] as const)('%s refuses arguments that are missing or of another type', (name) => {
  const call = Reflect.get({ ...host, asDocument }, name) as (...values: readonly unknown[]) => unknown;
  for (const values of [[], [5, 5], [Promise.resolve()]]) {
    expect(() => call(...values)).toThrow(expect.objectContaining({ kind: 'usage' }));
  }
});

const burn = (): never => {
  throw new Error('disk on fire');
};

describe.each([
  ['throws', burn],
  ['rejects', async () => burn()],
  ['never answers', () => new Promise(() => {})],
])('if the code of a role %s,', (_, broken) => {
  test.each([
    ['ready', false],
    ['started', false],
    ['joined', false],
    ['lacksGroup', true],
    ['peers', []],
    ['status', {}],
    ['notReady', expect.objectContaining({ code: 'failed' })],
    ['warning', expect.objectContaining({ code: 'failed' })],
    ['summary', expect.stringContaining('its code has failed')],
  ] as const)('%s has a safe result, and is reported once', (hook, result) => {
    const report = vi.fn<Report>();
    const role = guardRole('oven', { [hook]: broken }, onceEach(report));
    expect([role[hook]?.(), role[hook]?.()]).toEqual([result, result]);
    expect(report.mock.calls).toEqual([
      [expect.objectContaining({ message: expect.stringContaining(`${hook} of the role oven`) })],
    ]);
  });

  test('a scrape has all other metrics', async () => {
    const [clock, report] = [new ManualClock(), vi.fn<Report>()];
    const registry = new Registry({ clock, report });
    registry.add(() => 1, { bad: ['Bad.', broken as never], good: ['Good.', (one) => one] });
    const scrape = registry.metrics();
    await clock.advance(5_000);
    expect((await scrape).match(/^\w.*/gm)).toEqual(['good 1']);
    expect(report.mock.calls).toEqual([[expect.objectContaining({ code: 'CALLBACK_FAILED' })]]);
  });
});

test('a finding of the wrong shape counts as a failure, and a hook must be a function', () => {
  const role = guardRole('oven', { notReady: () => 'cold', status: () => ({ heat: 1n }) } as never, () => {});
  expect([role.notReady?.()?.code, role.status?.()]).toEqual(['failed', {}]);
  expect(() => guardRole('oven', { ready: true } as never, () => {})).toThrow('its ready is no function');
});
