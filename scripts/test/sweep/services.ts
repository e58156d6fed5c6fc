// Valid calls of the packages with servers and clients: tracker, messenger, raft and storage.
import { join } from 'node:path';
import { expect, vi } from 'vitest';
import { freeAddress } from '@grp/testkit/free-ports';
import { jsonCodec, silentLogger, systemClock } from '../../../packages/core/src/index.ts';
import { createMessenger, openMessenger } from '../../../packages/messenger/src/index.ts';
import * as raft from '../../../packages/raft/src/index.ts';
import { connectRaft } from '../../../packages/raft/src/nodejs/connect-raft.ts';
import { openRaft } from '../../../packages/raft/src/nodejs/open-raft.ts';
import { recoverRaft, restoreRaft } from '../../../packages/raft/src/nodejs/program-recovery.ts';
import { checkStateMachine } from '../../../packages/raft/src/nodejs/testing/index.ts';
import { openLog } from '../../../packages/storage/src/index.ts';
import { nodeDisk } from '../../../packages/storage/src/nodejs/index.ts';
import { createTracker, createTrackerClient, verifyTicket } from '../../../packages/tracker/src/index.ts';
import * as tracker from '../../../packages/tracker/src/nodejs/main.ts';
import { codec, network, restOfNetwork } from './groups.ts';
import {
  bind,
  bytes,
  fresh,
  next,
  opaque,
  plain,
  subject,
  wait,
  without,
  type Opened,
  type Scene,
  type Subject,
} from './subject.ts';

type Client = Opened<typeof tracker.openTrackerClient>;

const clock = opaque(systemClock());
const crypto = opaque(tracker.nodeCrypto());
const fromPeer = 'A ticket comes from a peer. The result says what is wrong with it.';
const own = 'It is an object of the program, which may have further members.';
const ownName = 'Without isDatabase, the program may use this name as it likes.';
const noRates = { joinsBurst: 10_000, changesBurst: 10_000, readsBurst: 10_000, linesBurst: 100_000 };
export const trackerAddress = async (scene: Scene): Promise<string> =>
  scene.own(await tracker.openTracker({ bind, config: noRates })).address;
const disk = (scene: Scene): object => opaque(scene.own(nodeDisk(scene.folder())));
const ownId = (client: Client): unknown => client.group('tea')?.view.members[0]?.id;

export const trackerSubject = subject<Opened<typeof tracker.openTracker>, Client>({
  entry: tracker.openTracker,
  args: () => [{ bind, config: opaque(noRates) }],
  start: async ({ address }, scene) => scene.own(await tracker.openTrackerClient({ tracker: address, nick: 'ann' })),
  works: (_, client) => client.request('groups', {}),
  event: 'fault',
  methods: { execute: [opaque({ do: 'groups' }), wait], ...without('close', 'metrics', 'groups') },
});

export const trackerClientSubject = subject<Client, void>({
  entry: tracker.openTrackerClient,
  args: async (scene) => [{ tracker: await trackerAddress(scene), nick: 'ann', address: '127.0.0.1:1' }],
  start: async (client) => void (await client.join('tea', { create: true })),
  async works(client) {
    const group = fresh();
    await client.join(group, { create: true });
    await client.request('leave', { group });
  },
  event: 'view',
  beforeStart: ['join'],
  methods: {
    join: ['milk', { create: true }],
    request: ['groups', {}, wait],
    send: (client) => ['tea', ownId(client), 'hello', wait],
    relay: (client) => ['tea', ownId(client), bytes, wait],
    group: ['tea'],
    verifyTicket: ['tea', 'a.b'],
    adopt: [opaque({ group: 'tea', removed: [], signatures: [] })],
    start: 'openTrackerClient has called it, and a second call fails.',
    close: [{}],
    ...without('groups', 'rttMs', 'trackerWallMs'),
  },
  lenient: { 'verifyTicket 1': fromPeer },
});

export function counter(): object {
  let count = 0;
  return {
    apply: () => ++count,
    query: () => count,
    snapshot: () => count,
    restore: (saved: number) => void (count = saved),
  };
}

/** The default of `onFault` ends the process. */
const onFault = (error: Error): void => process.emitWarning(error.message);

export async function raftOptions(scene: Scene): Promise<Parameters<typeof openRaft>[0]> {
  const servers = { a: await freeAddress() };
  return { id: 'a', servers, dataDir: scene.folder(), stateMachine: counter() as never, codec, onFault };
}

async function counts(server: Pick<Opened<typeof openRaft>, 'propose' | 'read'>): Promise<void> {
  const count = await server.propose('add', { timeoutMs: 20_000 });
  expect(await server.read('count', { timeoutMs: 20_000 })).toBeGreaterThanOrEqual(count as number);
}

export const raftSubject = subject<Opened<typeof openRaft>, string>({
  entry: openRaft,
  args: async (scene) => [{ ...(await raftOptions(scene)), memory: { usedBytes: () => 0, grows: () => true } }],
  async works(server) {
    await counts(server);
    server.raft.snapshot();
  },
  event: 'applied',
  start: (_server, scene) => join(scene.folder(), 'backup'),
  methods: {
    propose: ['add', wait],
    read: ['count', wait],
    verify: [wait],
    notReady: [],
    ready: [wait],
    metrics: [],
    change: [[{ type: 'promote', id: 'a' }], wait],
    backup: (_server, file) => [file, wait],
    clearAlarm: [],
    close: [],
  },
  lenient: { '0.stateMachine.appliedIndex': ownName },
});

/** The options of a server that has run and is stopped, and its backup. */
async function stoppedRaft(scene: Scene) {
  const [options, file] = [await raftOptions(scene), join(scene.folder(), 'backup')];
  await using server = await openRaft(options);
  await server.propose('add', { timeoutMs: 20_000 });
  await server.backup(file);
  return { options, file };
}

export const raftClientSubject = subject<Opened<typeof connectRaft>>({
  entry: connectRaft,
  async args(scene) {
    const options = await raftOptions(scene);
    scene.own(await openRaft(options));
    return [{ servers: Object.values(options.servers), codec }];
  },
  works: counts,
  event: 'connected',
  methods: { propose: ['add', wait], read: ['count', wait], openSession: [wait], close: [] },
});

const command = jsonCodec.encode('add');
const mapCommand = raft.encodeMapCommand({ type: 'get', key: 'a' });

/** The arguments of `restore`: the first piece of a snapshot, so that no call changes the state. */
export const restoring = [new Uint8Array(0), opaque({ isFirst: true, isLast: false })];

export const serviceSubjects: readonly Subject[] = [
  trackerSubject,
  trackerClientSubject,
  {
    entry: createTracker,
    args: async (scene) => [{ streams: (await network(scene)).streams, crypto }, {}],
    methods: 'As openTracker.',
  },
  {
    entry: createTrackerClient,
    async args(scene) {
      const [{ streams }, signer] = [await network(scene), opaque(crypto.signer(new Uint8Array(32)))];
      return [{ streams, tracker: await trackerAddress(scene), nick: 'ann', address: '127.0.0.1:1', signer, crypto }];
    },
    methods: 'As openTrackerClient.',
  },
  {
    lenient: { 0: fromPeer },
    ...plain(verifyTicket, [
      'a.b',
      { crypto, trackerKey: new Uint8Array(32), group: 'tea', wallMs: 1, view: opaque({ number: 1, members: [] }) },
    ]),
  },
  {
    entry: openMessenger,
    args: async (scene) => [{ tracker: await trackerAddress(scene), nick: 'ann', bind }],
    event: 'message',
    methods: { close: [{}] },
  },
  subject<Opened<typeof createMessenger>, void>({
    entry: createMessenger,
    args: async (scene) => [{ ...(await network(scene)), tracker: await trackerAddress(scene), nick: 'ann', crypto }],
    async start(messenger) {
      await messenger.start();
      await messenger.join('tea');
    },
    async works(messenger) {
      // A `leave` with a mistake that only gives a warning takes effect.
      if (messenger.groups().every(({ group }) => group !== 'tea')) await messenger.join('tea');
      const heard = next(messenger, 'message');
      messenger.send('tea', 'milk?');
      await heard;
    },
    event: 'message',
    beforeStart: ['start'],
    lenient: restOfNetwork('meter', 'self', 'bound', 'close'),
    methods: {
      start: [wait],
      join: () => [fresh(), {}],
      leave: ['tea', 'bye', wait],
      send: ['tea', 'milk?'],
      group: ['tea'],
      ignore: ['bob', true],
      close: [{}],
      ...without('groups', 'metrics'),
    },
  }),
  raftSubject,
  raftClientSubject,
  // Their first argument has the checks of `openRaft`.
  plain(restoreRaft, async (scene) => [
    opaque(await raftOptions(scene)),
    { file: (await scene.shared('raft', stoppedRaft)).file },
  ]),
  plain(recoverRaft, async (scene) => [
    opaque({ ...(await scene.shared('raft', stoppedRaft)).options, stateMachine: counter() }),
    { acceptDataLoss: false },
  ]),
  subject<Opened<typeof raft.createRaft>, void>({
    entry: raft.createRaft,
    async args(scene) {
      const log = opaque(scene.own(await openLog({ disk: disk(scene) as never, clock })));
      const { streams } = await network(scene);
      const ports = { log, network: scene.own(new raft.RaftNetwork({ streams, clock, logger: silentLogger })) };
      const stateMachine = opaque(raft.typedStateMachine(counter() as never, jsonCodec));
      return [ports, { id: 'a', stateMachine, bootstrap: opaque({ voters: ['a'], addresses: { a: streams.self } }) }];
    },
    async start(server) {
      await server.start();
      await vi.waitUntil(() => server.status().role === 'leader', { timeout: 20_000, interval: 5 });
    },
    skipped: {
      '0.defer rejects': 'It is the scheduler, without which nothing runs.',
      '0.defer stays pending': 'The same.',
      '1.bootstrap missing': 'Such a server waits until a leader adds it.',
    },
    works: (server) => server.propose(command, { timeoutMs: 20_000 }),
    event: 'applied',
    methods: {
      propose: [command, wait],
      openSession: [wait],
      read: [() => 1, wait],
      async change(server) {
        await server.propose(command); // a new leader first commits an entry
        return [[{ type: 'add-learner', id: fresh(), address: await freeAddress() }], wait];
      },
      transfer: ['a', wait],
      ...without('start', 'close', 'isLeased', 'snapshot', 'status'),
    },
  }),
  {
    entry: raft.RaftClient,
    args: async (scene) => [{ streams: (await network(scene)).streams, clock }, { servers: [await freeAddress()] }],
    methods: 'As connectRaft.',
  },
  {
    entry: raft.RaftNetwork,
    args: async (scene) => [{ streams: (await network(scene)).streams, clock, logger: opaque(silentLogger) }],
    methods: { learn: ['raft', 'a', []], addressOf: ['raft', 'a'], close: [], join: 'Only createRaft calls it.' },
  },
  {
    entry: raft.typedStateMachine,
    args: () => [counter(), codec],
    lenient: { 0: own, 1: own, '0.appliedIndex': ownName },
    methods: 'Only createRaft calls it.',
  },
  subject<raft.MapStateMachine>({
    entry: raft.MapStateMachine,
    args: () => [],
    works: (map) => map.apply(mapCommand),
    methods: { apply: [mapCommand], query: [mapCommand], get: ['a'], snapshot: [], restore: restoring },
    lenient: { 'get 0': 'It finds nothing, as a Map would.' },
  }),
  plain(checkStateMachine, [{ machine: counter, previous: counter, commands: () => 'add', runs: 1, commandsMax: 2 }]),
];
