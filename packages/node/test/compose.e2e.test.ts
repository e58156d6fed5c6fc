// A program that runs its own multicast group and its own state machine in the node of `openNode`.
import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { jsonCodec, valueState } from '@grp/gms';
import { connectRaft, openRaft } from '@grp/raft';
import { freePorts } from '@grp/testkit/free-ports';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, onTestFinished, test } from 'vitest';
import { gms, openNode, raftMachine, swim, type OpenNodeOptions } from '../src/index.ts';
import { restoreGroup } from '../src/recovery.ts';

const logger = { log() {} };

function counter() {
  let total = 0;
  return {
    apply(add: number): number {
      if (add < 0) throw new Error('it only grows');
      return (total += add);
    },
    query: (_query: null) => total,
    snapshot: () => total,
    restore: (saved: number) => void (total = saved),
  };
}

async function open(options: Partial<OpenNodeOptions>) {
  const { dataDir = await temporaryFolder() } = options;
  const node = await openNode({ bind: '127.0.0.1:0', roles: [], logger, ...options, dataDir });
  onTestFinished(() => node.close());
  return node;
}

async function openApp(options: Partial<OpenNodeOptions>) {
  const app = { lines: [] as string[] };
  const state = valueState<string[]>({ capture: () => app.lines, restore: (lines) => (app.lines = lines) });
  const drawing = gms<string>({ codec: jsonCodec, state, onMessage: ({ payload }) => app.lines.push(payload) });
  const total = raftMachine({ group: 'total', stateMachine: counter() });
  const node = await open({ ...options, extraRoles: [drawing, total] });
  return Object.assign(app, { node, group: node.service(drawing), total: node.service(total) });
}

test('three nodes share a group and a state machine, and one that returns catches up with both', async () => {
  const seeds = (await freePorts(3, 10)).map((port) => `127.0.0.1:${port}`);
  const cluster = { join: seeds, expect: 3, keys: [randomBytes(32)] };
  const root = await temporaryFolder();
  const at = (index: number) => ({ ...cluster, bind: seeds[index], dataDir: join(root, String(index)) });
  const [a, b, c] = await Promise.all([openApp(at(0)), openApp(at(1)), openApp(at(2))]);
  expect(a.node.service(swim).members()).toHaveLength(3);
  await a.group.multicast('one');
  expect(await b.total.propose(2)).toBe(2);
  await expect(c.total.propose(-1)).rejects.toMatchObject({ code: 'RAFT_COMMAND_REFUSED' });

  const inFlight = c.total.propose(3);
  await c.node.close();
  expect(await inFlight).toBe(5);
  await expect(c.total.read(null)).rejects.toMatchObject({ code: 'NODE_STOPPED' });
  await b.group.multicast('two');
  const back = await openApp(at(2));
  await back.group.multicast('three');
  expect(back.lines).toEqual(['one', 'two', 'three']);
  expect(await back.total.read(null)).toBe(5);

  const servers = [`127.0.0.1:${a.node.host.status().ports['raft']}`];
  await using client = connectRaft({ servers, group: 'total', keys: cluster.keys, logger });
  expect(await client.propose(1)).toBe(6);
}, 90_000);

test("the API shows a program's group and its messages, but neither sends to it nor keeps them", async () => {
  const { node, group, lines } = await openApp({});
  const events: string[] = [];
  node.host.on('published', ({ event }) => events.push(event.type));
  const api = `http://127.0.0.1:${node.host.status().ports['http']}/v1/gms`;
  const live = (await fetch(api.replace('gms', 'events?kinds=message'))).body?.pipeThrough(new TextDecoderStream());
  await group.multicast('secret');
  for await (const text of live ?? []) if (text.includes('secret')) break;
  const headers = { 'content-type': 'application/json' };
  const sent = await fetch(`${api}/mcast`, { method: 'POST', headers, body: '{"payload":"hello"}' });
  expect(await sent.json()).toMatchObject({ error: { code: 'GMS_GROUP_OF_PROGRAM' } });
  expect(await (await fetch(`${api}/view`)).json()).toMatchObject({ group: 'app', delivered: { sequence: 1 } });
  expect(await (await fetch(`${api}/workers`)).json()).toMatchObject({
    colour: expect.stringMatching(/^#[\da-f]{6}$/),
  });
  expect([lines, events.includes('message')]).toEqual([['secret'], false]);
}, 60_000);

test("a state that uses `this` is the program's own object", () => {
  const state = { capture: () => [], restore: async () => {} };
  expect((gms({ state, onMessage() {} }).options as { state: unknown }).state).toBe(state);
});

test('options that would lose messages or data are refused', async () => {
  await expect(open({ extraRoles: [gms({ codec: jsonCodec })] })).rejects.toThrow('codec and state need it');
  await expect(openApp({ roles: ['kv'], share: true })).rejects.toThrow('only one of the processes');
  await expect(openApp({ roles: ['kv'], thread: true })).rejects.toThrow('cannot cross to the thread');
  expect(() => raftMachine({ group: 'raft', stateMachine: counter() })).toThrow("one of grp's own groups");

  const options = { extraRoles: [raftMachine({ group: 'total', stateMachine: counter() })] };
  const node = await open(options);
  expect(() => node.service(gms)).toThrow('no role gms');
  await node.close();
  await expect(open(options)).rejects.toThrow('create a new one for each start');
}, 60_000);

test('the backup of openRaft moves into a role of another name', async () => {
  const [file, dataDir] = [join(await temporaryFolder(), 'backup'), await temporaryFolder()];
  const servers = { a: '127.0.0.1:0' };
  await using server = await openRaft({ id: 'a', servers, dataDir: await temporaryFolder(), stateMachine: counter() });
  await server.propose(7);
  await server.backup(file);

  await expect(restoreGroup({ file, dataDir, name: 'n1', group: 'kv' })).rejects.toThrow('your own role');
  await expect(restoreGroup({ file, dataDir, name: 'n1', group: '../x' })).rejects.toThrow('your own role');
  await restoreGroup({ file, dataDir, name: 'n1', group: 'total' });
  expect(await (await openApp({ dataDir })).total.propose(1)).toBe(8);
}, 60_000);

test("a rotation through the node reaches the program's other openers with the same key file", async () => {
  const [old, next, keyFile] = [randomBytes(32), randomBytes(32), join(await temporaryFolder(), 'cluster.key')];
  writeFileSync(keyFile, old.toString('base64'), { mode: 0o600 });
  const servers = { a: `127.0.0.1:${(await freePorts(1, 10))[0]}` };
  const { keys } = (await open({ keyFile })).service(swim);
  await using _ = await openRaft({
    id: 'a',
    servers,
    dataDir: await temporaryFolder(),
    keyFile,
    stateMachine: counter(),
  });
  const proposeWith = async (key: Buffer, timeoutMs: number) => {
    await using client = connectRaft({ servers: [servers.a], keys: [key], logger });
    return await client.propose(1, { timeoutMs });
  };
  expect(await proposeWith(old, 10_000)).toBe(1);

  await keys.install(next);
  await keys.use(next);
  writeFileSync(keyFile, next.toString('base64'));
  expect(await keys.remove(old)).toMatchObject({ errors: {} });
  await expect(proposeWith(old, 500)).rejects.toBeInstanceOf(Error);
  expect(await proposeWith(next, 10_000)).toBe(2);
}, 60_000);

test('close with leave: false stops the host as stop does', async () => {
  const leaves: unknown[] = [];
  const log = (_: string, event: string, fields?: object) => void (event === 'node.stopping' && leaves.push(fields));
  const { host } = await open({ logger: { log } });
  await (host.close as (how: object) => Promise<void>)({ leave: false });
  expect(leaves).toEqual([{ leave: false }]);
}, 60_000);
