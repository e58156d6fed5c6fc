import { expect, test } from 'vitest';
import type { NodeEventBody } from '../src/http/events.ts';
import type { RunningRole } from '../src/roles/running-role.ts';
import { Readiness } from '../src/health/readiness.ts';
import type { NodeState } from '../src/health/status.ts';
import { testCertificate, testKey } from '@grp/testkit/certificate';
import { ManualClock } from '@grp/testkit/manual-clock';
import { recordingLogger } from '@grp/testkit/recording-logger';

function readiness() {
  const clock = new ManualClock();
  const logger = recordingLogger();
  const world = {
    state: 'running' as NodeState,
    reasons: { swim: undefined, raft: undefined } as Record<string, string | undefined>,
    disk: undefined as string | undefined,
    events: [] as NodeEventBody[],
  };
  const role = (name: string): [string, Pick<RunningRole, 'ready' | 'notReady'>] => [
    name,
    {
      ready: () => world.reasons[name] === undefined,
      notReady: () => ({ code: 'no-leader', reason: world.reasons[name] ?? '' }),
    },
  ];
  const roles = new Map([role('swim'), role('raft')]);
  const disk = { problem: () => world.disk, warning: () => undefined };
  const onChange = (event: NodeEventBody): void => void world.events.push(event);
  const ready = new Readiness({ clock, logger, state: () => world.state, roles, disk, onChange });
  return { clock, logger, world, ready, roles };
}

test('a node is ready if all its roles are and its disk works; each reason says since when it holds', async () => {
  const { ready, world, clock } = readiness();
  expect(ready.missing()).toEqual([]);
  world.reasons['raft'] = 'there is no leader';
  ready.missing();
  await clock.advance(2_000);
  world.disk = 'it is full';
  expect(ready.missing()).toEqual([
    { role: 'raft', code: 'no-leader', reason: 'there is no leader', since: '2026-01-02T03:04:05.000Z' },
    { role: 'disk', code: 'disk', reason: 'it is full', since: '2026-01-02T03:04:07.000Z' },
  ]);
  world.reasons['raft'] = undefined;
  ready.missing();
  world.reasons['raft'] = 'there is no leader again';
  expect(ready.missing()[0]).toMatchObject({ role: 'raft', since: '2026-01-02T03:04:07.000Z' });
});

test.each([
  ['2126-10-14T15:00:00Z', undefined],
  ['2126-10-14T16:00:00Z', 'its certificate ends at 2126-10-28 15:58 UTC'],
  ['2126-10-28T15:59:00Z', 'its certificate ended at 2126-10-28 15:58 UTC, so clients refuse it'],
])('at %s, the warning about a certificate is: %s', (now, reason) => {
  const { clock, logger, roles } = readiness();
  clock.wallMs = () => Date.parse(now);
  const tls = { cert: Buffer.from(testCertificate), key: Buffer.from(testKey), ca: undefined };
  const common = { clock, logger, roles, disk: undefined, onChange: () => {} };
  const ready = new Readiness({ ...common, state: () => 'running', tls: () => tls });
  expect(ready.warnings().map((one) => one.reason)).toEqual(reason === undefined ? [] : [reason]);
});

test('a role that gives no reason is named all the same', () => {
  const { ready, roles } = readiness();
  roles.set('tracker', { ready: () => false });
  expect(ready.missing()).toMatchObject([{ role: 'tracker', code: 'starting', reason: 'it is still starting' }]);
});

test.each(['starting', 'stopping', 'stopped'] as const)('a node that is %s is not ready', (state) => {
  const { ready, world } = readiness();
  world.state = state;
  expect(ready.missing()).toMatchObject([{ role: 'node' }]);
});

test('the log has one line for each change that lasts, also when a role does not report it', async () => {
  const { ready, world, clock, logger } = readiness();
  ready.watch();
  await clock.advance(5_000);
  world.reasons['raft'] = 'an election';
  await clock.advance(2_000);
  world.reasons['raft'] = undefined;
  await clock.advance(1_000);
  expect(logger.lines).toHaveLength(1);
  expect(world.events.map(({ type }) => type)).toEqual(['ready', 'not-ready', 'ready']);
  world.reasons['raft'] = '12 entries are missing';
  await clock.advance(2_000);
  world.reasons['raft'] = '9 entries are missing';
  await clock.advance(5_000);
  world.reasons['raft'] = undefined;
  ready.note();
  ready.stop();
  world.disk = 'it is full';
  await clock.advance(5_000);
  expect(logger.lines).toEqual([
    { level: 'info', event: 'node.ready' },
    { level: 'warn', event: 'node.not-ready', reason: 'raft: 9 entries are missing' },
    { level: 'warn', event: 'node.ready' },
  ]);
  expect(clock.pendingCount).toBe(0);
});

test('a node whose roles take long to open is not called slow', async () => {
  const { ready, clock } = readiness();
  await clock.advance(10_000);
  ready.watch();
  ready.stop();
  expect(ready.warnings()).toEqual([]);
});

test('a start whose roles become ready one after the other logs no warning', async () => {
  const { ready, world, clock, logger } = readiness();
  world.reasons = { swim: 'no seed', raft: 'no group' };
  ready.watch();
  for (const role of ['swim', 'raft']) {
    await clock.advance(10_000);
    world.reasons[role] = undefined;
  }
  await clock.advance(10_000);
  ready.stop();

  expect(logger.lines.at(-2)).toMatchObject({ event: 'node.not-ready', reason: 'raft: no group' });
  expect(logger.lines.at(-1)).toEqual({ level: 'info', event: 'node.ready' });
  expect(logger.lines.filter(({ level }) => level !== 'info')).toEqual([]);
});

test('silent seeds and closed ports are added to a reason that does not end with a command', () => {
  const command = 'grp node set-aside';
  const conflict = {
    ready: () => false,
    notReady: () => ({ code: 'other-group', reason: `run: ${command}`, command }),
  };
  const leaderless = { ready: () => false, notReady: () => ({ code: 'no-leader', reason: 'no leader' }) };
  const ready = new Readiness({
    clock: new ManualClock(),
    logger: recordingLogger(),
    state: () => 'running',
    roles: new Map(Object.entries({ kv: conflict, dfs: leaderless })),
    disk: undefined,
    silentSeeds: () => ['a:1'],
    closedPorts: () => ['b:2'],
    onChange() {},
  });
  expect(ready.missing().map(({ reason }) => reason)).toEqual([
    `run: ${command}`,
    'no leader; its seeds: a:1; it cannot reach b:2',
  ]);
});
