// The table "Raft", with three servers of `openRaft`. They have no HTTP API, so only a small write shows that they serve.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readdirSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { systemClock } from '@grp/core';
import { openLog } from '@grp/storage';
import { nodeDisk } from '@grp/storage/node';
import { connectEcho, echoRequest } from '@grp/testkit/echo-raft';
import { until } from '@grp/testkit/until';
import { freeBasePorts } from '../../../src/commands/cluster/up.ts';
import type { Part } from './page.ts';
import { catchError, forEach, type Rig } from './rig.ts';

const small = echoRequest(4, 1);

async function open(rig: Rig) {
  await rig.close();
  const addresses = (await freeBasePorts('127.0.0.1', 3)).map((port) => `127.0.0.1:${port}`);
  const servers = Object.fromEntries(addresses.map((address, index) => [`n${index + 1}`, address]));
  const program = fileURLToPath(import.meta.resolve('@grp/testkit/echo-raft'));
  const start = (id: string) => rig.spawn(id, [program, id, rig.path(id), JSON.stringify(servers)]);
  await Promise.all(
    Object.keys(servers).map((id) => once(start(id), 'message', { signal: AbortSignal.timeout(120_000) })),
  );

  const raft = connectEcho(addresses);
  rig.defer(() => raft.close());
  const write = () => raft.propose(small, { session: 'none' });
  await until(async () => (await catchError(write)) === undefined, 'the group has a leader', 120_000);
  const inSession = (id: number, sequence: number, request = small) =>
    raft.propose(request, { session: { id, sequence, acknowledged: 1 } });
  return { raft, inSession, serves: () => rig.serves(write) };
}

async function command(rig: Rig, bytesMax: number): Promise<void> {
  const { raft, serves } = await open(rig);
  assert.equal((await raft.propose(echoRequest(bytesMax, 7))).length, 7);
  await serves();

  await rig.refuses(
    () => raft.propose(echoRequest(bytesMax + 1, 7)),
    /RAFT_COMMAND_TOO_LONG/,
    new RegExp(`${bytesMax}`),
  );
}

async function query(rig: Rig, bytesAbove: number): Promise<void> {
  const { raft, serves } = await open(rig);
  const bytes = bytesAbove - 64;
  assert.equal((await raft.read(echoRequest(bytes, 7))).length, 7);
  assert.equal((await raft.read(echoRequest(4, bytes))).length, bytes);
  assert.equal((await raft.propose(echoRequest(4, bytes))).length, bytes);
  await serves();

  await rig.refuses(() => raft.read(echoRequest(bytesAbove, 7)), /RAFT_COMMAND_TOO_LONG/);
  await rig.refuses(() => raft.read(echoRequest(4, bytesAbove)), /RAFT_QUERY_FAILED/, /more than/);
  await rig.refuses(() => raft.propose(echoRequest(4, bytesAbove)), /RAFT_ANSWER_LOST/, /more than/);
  await serves();
}

async function inFlight(rig: Rig, countMax: number): Promise<void> {
  const { raft, inSession, serves } = await open(rig);
  const id = await raft.openSession();
  await forEach([1, countMax + 1], countMax, (sequence) => inSession(id, sequence));
  await serves();

  await rig.refuses(() => inSession(id, countMax + 1), /RAFT_SESSION_REFUSED/);
  // In the client's own session, further commands wait.
  await forEach([0, 3 * countMax], 3 * countMax, () => raft.propose(small));
}

async function sessions(rig: Rig, countMax: number, bytesMax: number): Promise<void> {
  const { raft, inSession, serves } = await open(rig);
  const [first, second] = [await raft.openSession(), await raft.openSession()];
  await forEach([2, countMax], 500, () => raft.openSession());
  await inSession(first, 1, echoRequest(4, 0));
  await serves();

  await raft.openSession();
  await rig.refuses(() => inSession(second, 1), /RAFT_SESSION_REFUSED/);

  // One session fills the room, and then another one stores a response. A stored response has one byte more.
  const responseBytes = bytesMax / 64 - 1;
  const [holder, other] = [await raft.openSession(), await raft.openSession()];
  await forEach([1, 65], 1, (sequence) => inSession(holder, sequence, echoRequest(4, responseBytes)));
  assert.equal((await inSession(holder, 1)).length, responseBytes);
  await serves();

  await inSession(other, 1);
  await rig.refuses(() => inSession(holder, 1), /RAFT_SESSION_REFUSED/);
  await serves();
}

async function log(rig: Rig, emptyBytes: number, hardStateBytesMax: number, metadataBytesMax: number): Promise<void> {
  const folder = rig.path('log');
  const disk = nodeDisk(folder);
  const opened = await openLog({ disk, clock: systemClock() });
  rig.defer(() => opened.close().finally(() => (disk.close(), rmSync(folder, { recursive: true }))));
  const ticket = opened.append([{ index: 1, term: 1, payload: small }], new Uint8Array(hardStateBytesMax));
  await new Promise<void>((resolve) => opened.on('durable', (event) => event.ticket >= ticket && resolve()));
  await rig.refuses(() => opened.append([], new Uint8Array(hardStateBytesMax + 1)), /STORAGE_TOO_LONG/);

  const snapshot = (bytes: number) => opened.snapshots.create({ index: 1, term: 1, metadata: new Uint8Array(bytes) });
  await snapshot(metadataBytesMax).commit();
  assert.equal(opened.snapshots.latest?.metadata.length, metadataBytesMax);
  await rig.refuses(() => snapshot(metadataBytesMax + 1), /STORAGE_TOO_LONG/);

  // The log prepares its next segments in the background.
  const readSize = (name: string): number => statSync(join(folder, name), { throwIfNoEntry: false })?.size ?? 0;
  const bytes = () =>
    readdirSync(folder, { recursive: true, encoding: 'utf8' }).reduce((sum, name) => sum + readSize(name), 0);
  await sleep(3_000);
  rig.note({ diskBytes: bytes() });
  assert.ok(bytes() <= 1.02 * emptyBytes, `the log takes ${bytes()} bytes`);
}

export const raftParts: readonly Part[] = [
  { name: 'raft/command', row: 'a command', run: command },
  { name: 'raft/query', row: 'a query or a response', run: query },
  { name: 'raft/in-flight', row: 'commands of one session in flight', run: inFlight },
  { name: 'raft/sessions', row: 'sessions and their stored responses', run: sessions },
  { name: 'raft/log', row: 'write-ahead log', run: log },
];
