// The effect of each option of the tracker, of raft, and of the clients of the stores.
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer, type AddressInfo } from 'node:net';
import { join } from 'node:path';
import { connect as connectTls } from 'node:tls';
import { expect, onTestFinished, vi } from 'vitest';
import { testCertificate as cert, testKey as key } from '@grp/testkit/certificate';
import { freeAddress } from '@grp/testkit/free-ports';
import { recordingLogger } from '@grp/testkit/recording-logger';
import { keyHolderTls } from '../../../packages/certificates/src/index.ts';
import { jsonCodec, systemClock, systemRandom } from '../../../packages/core/src/index.ts';
import { parseAddress } from '../../../packages/core/src/address.ts';
import { openDfs } from '../../../packages/dfs-server/src/index.ts';
import { PutMachine } from '../../../packages/dfs/src/client/put-machine.ts';
import { clientConfig } from '../../../packages/dfs/src/index.ts';
import { transferConfig, type DfsClient } from '../../../packages/dfs/src/nodejs/index.ts';
import { httpTransport } from '../../../packages/kv/src/http/transport.ts';
import type { Kv } from '../../../packages/kv/src/index.ts';
import { createNode } from '../../../packages/node/src/index.ts';
import { raftConfig, raftPresets } from '../../../packages/raft/src/index.ts';
import { connectRaft } from '../../../packages/raft/src/nodejs/connect-raft.ts';
import { openRaft } from '../../../packages/raft/src/nodejs/open-raft.ts';
import { trackerClientConfig, trackerConfig } from '../../../packages/tracker/src/index.ts';
import { openTracker, openTrackerClient } from '../../../packages/tracker/src/nodejs/open.ts';
import { TrackerMachine } from '../../../packages/tracker/src/server/machine.ts';
import { dialStreams } from '../../../packages/transport-udp/src/streams.ts';
import { blobStore } from '../sweep/disks.ts';
import { dfsClientSubject, etcdClientSubject, kvClientSubject } from '../sweep/hosts.ts';
import * as valid from '../sweep/services.ts';
import { bind, bytes, nothing, type Opened, type Scene, type Subject } from '../sweep/subject.ts';
import {
  anyHost,
  arrives,
  called,
  clock,
  dataDir,
  insecure,
  keyEffects,
  keys,
  lifts,
  random,
  reporting,
  settings,
  shown,
  shownIn,
  signal,
  soon,
  type Effect,
  type Effects,
  type Options,
} from './effect.ts';
import { ofNetwork, reportingOf } from './members.ts';

/** The address of a server that never responds. */
async function silentServer(scene: Scene): Promise<string> {
  const server = scene.own(createServer((socket) => socket.on('error', nothing).resume().unref()));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** It fails long before the default of any `timeoutMs`. */
async function givesUp(call: Promise<unknown>): Promise<void> {
  const startedAt = performance.now();
  await expect(call).rejects.toMatchObject({ kind: expect.not.stringMatching('usage') });
  expect(performance.now() - startedAt).toBeLessThan(4_500);
}

/** The next step of such a machine throws. */
function plantBug({ prototype }: { readonly prototype: { step(...args: never[]): unknown } }): void {
  const spy = vi.spyOn(prototype, 'step').mockImplementationOnce(() => JSON.parse('a bug'));
  onTestFinished(() => spy.mockRestore());
}

type Tracker = Opened<typeof openTracker>;
type TrackerClient = Opened<typeof openTrackerClient>;

const openClient = async (scene: Scene, { address }: Tracker, options = {}): Promise<TrackerClient> =>
  scene.own(await openTrackerClient({ tracker: address, nick: 'bob', ...options }));
const served = async (scene: Scene, options = {}): Promise<Tracker> =>
  scene.own(await openTracker({ bind, ...options }));

const ofTracker: Effects<Tracker> = {
  ...ofNetwork(({ address }) => address),
  dataDir,
  config: settings(trackerConfig),
  tls: async ({ open, scene }) => openClient(scene, await open({ tls: { cert, key } }), { tls: { ca: cert } }),
  insecure,
  ...keyEffects(async ({ open, scene }) => {
    const tracker = await open({ keys });
    await openClient(scene, tracker, { tls: { fingerprints: tracker.fingerprints } });
  }),
  async tlsNames({ open }) {
    const { address } = await open({ keys, tlsNames: ['tea.test'] });
    const { ca } = await keyHolderTls(keys[0] as Uint8Array);
    const socket = connectTls({ ...parseAddress(address), ca, servername: 'tea.test' });
    await once(socket, 'secureConnect').finally(() => socket.destroy());
  },
  motd: async ({ open, scene }) =>
    expect((await openClient(scene, await open({ motd: 'hi' }))).session?.motd).toBe('hi'),
  adminToken: async ({ open, scene }) =>
    (await openClient(scene, await open({ adminToken: 'secret' }))).request('admin', { token: 'secret' }),
  async logger({ work }) {
    const logger = recordingLogger();
    await work({ logger });
    expect(logger.events()).toContain('tracker.hello');
  },
  async onError({ open, scene }) {
    const onError = vi.fn<() => void>();
    const tracker = await open({ onError });
    tracker.on('fault', () => JSON.parse('a mistake'));
    plantBug(TrackerMachine);
    await openClient(scene, tracker, { timeoutMs: 200 }).catch(nothing);
    await soon(() => onError.mock.calls).toContainEqual([expect.objectContaining({ code: 'CALLBACK_FAILED' })]);
  },
};

const seed = new Uint8Array(32).fill(1);

/** A tracker on which `ann` is reserved, with the token. */
async function reserved(scene: Scene, reserve: (tracker: string) => Promise<TrackerClient>) {
  const { address: tracker } = await served(scene);
  const owner = await reserve(tracker);
  await owner.close();
  return { tracker, nickToken: owner.session?.nickToken };
}

export const ofTrackerClient: Effects<TrackerClient> = {
  ...reportingOf(valid.trackerClientSubject),
  signal,
  clock,
  random,
  dataDir,
  config: settings(trackerClientConfig),
  nick: shown('eve', ({ session }) => session?.nick),
  address: shown(
    '127.0.0.9:9',
    async (client) => (await client.join('tea', { create: true })).view.members[0]?.address,
  ),
  codec: async (use) =>
    called<TrackerClient>(
      () => jsonCodec,
      (client) => client.send('tea', client.session?.id ?? '', 'hello'),
    )(use),
  async tracker({ open, scene }) {
    const { address, publicKey } = await served(scene);
    expect((await open({ tracker: address })).session?.trackerKey).toEqual(publicKey);
  },
  tls: async ({ open, scene }) =>
    open({ tracker: (await served(scene, { tls: { cert, key } })).address, tls: { ca: cert } }),
  async insecure(use) {
    const tracker = (await served(use.scene)).address.replace('127.0.0.1', anyHost);
    await lifts('SECRET_UNENCRYPTED', { tracker })(use);
  },
  trackerKey: ({ open }) => expect(open({ trackerKey: seed })).rejects.toThrow('another tracker'),
  timeoutMs: async ({ open, scene }) => givesUp(open({ tracker: await silentServer(scene), timeoutMs: 50 })),
  async reserve({ open, scene }) {
    const { tracker } = await reserved(scene, (address) => open({ tracker: address, reserve: true }));
    await expect(open({ tracker })).rejects.toMatchObject({ code: 'TRACKER_NICK_OWNED' });
  },
  nickToken: async ({ open, scene }) => open(await reserved(scene, (tracker) => open({ tracker, reserve: true }))),
  async seed({ open, scene }) {
    const { tracker } = await reserved(scene, (address) => open({ tracker: address, reserve: true, seed }));
    await open({ tracker, seed });
  },
  async yields({ open, scene }) {
    const same = { tracker: (await served(scene)).address, seed };
    await open(same);
    await expect(open({ ...same, yields: true })).rejects.toMatchObject({ code: 'TRACKER_NICK_TAKEN' });
  },
  async enforcesModeration({ open, scene }) {
    const tracker = await served(scene);
    const owner = await open({ tracker: tracker.address, enforcesModeration: true });
    const listener = await openClient(scene, tracker);
    for (const client of [owner, listener]) await client.join('tea', { create: true });
    await owner.request('policy', { group: 'tea', moderated: true });
    await listener.send('tea', owner.session?.id ?? '', 'received');
  },
  async recreate({ open, scene }) {
    const tracker = await freeAddress();
    const first = await served(scene, { bind: tracker });
    const client = await open({ tracker, recreate: false });
    await client.join('tea', { create: true });
    await first.close();
    const second = await served(scene, { bind: tracker });
    await soon(() => client.groups()).toEqual([]);
    expect(second.groups()).toEqual([]);
  },
};

type RaftServer = Opened<typeof openRaft>;
type RaftClient = Opened<typeof connectRaft>;

const addressOf = ({ raft }: RaftServer): string => raft.status().configuration.addresses['a'] ?? '';
const longWait = { timeoutMs: 20_000 };

/** A client with the same value is served. */
function servesClient(value: unknown): Effect<RaftServer> {
  return async ({ name, open, scene }) => {
    const servers = [addressOf(await open({ [name]: value }))];
    await scene.own(connectRaft({ servers, [name]: value })).propose('add', longWait);
  };
}

const ofRaft: Effects<RaftServer> = {
  ...reportingOf(valid.raftSubject),
  signal,
  dataDir,
  codec: called(() => jsonCodec),
  stateMachine: called(valid.counter),
  config: settings(raftConfig),
  preset: arrives(raftConfig, { preset: 'wan' }, raftPresets.wan),
  memory: ({ open }) =>
    open({ memory: { usedBytes: () => Number.MAX_SAFE_INTEGER, grows: () => true } }).then((server) =>
      expect(server.propose('add', longWait)).rejects.toMatchObject({ code: 'RAFT_FULL' }),
    ),
  group: servesClient('tea'),
  ...keyEffects(servesClient(keys)),
  insecure: lifts('PORT_UNPROTECTED', { bind: `${anyHost}:0` }),
  autopilot: shownIn('raft/test/operations.e2e.test.ts', { autopilot: true }),
  onFault: shownIn('raft/test/options.e2e.test.ts', { onFault: nothing }),
  id: async ({ open }) =>
    expect((await open({ id: 'b', servers: { b: await freeAddress() } })).raft.status().id).toBe('b'),
  async servers({ open }) {
    const a = await freeAddress();
    expect(addressOf(await open({ servers: { a } }))).toBe(a);
  },
  async bind({ open, scene }) {
    const address = await freeAddress();
    await open({ bind: address });
    await expect(openTracker({ bind: address }).then((one) => scene.own(one))).rejects.toMatchObject({
      code: 'NETWORK_PORT_IN_USE',
    });
  },
  async timeoutMs({ open }) {
    const stateMachine = { ...valid.counter(), query: () => new Promise(nothing) };
    await givesUp((await open({ stateMachine, timeoutMs: 50 })).read('count'));
  },
  // Otherwise, the highest id leads.
  async priority({ open }) {
    const shared = { servers: { a: await freeAddress(), b: await freeAddress() }, config: { takeoverStableMs: 100 } };
    const [a] = await Promise.all([open({ ...shared, priority: 1 }), open({ ...shared, id: 'b' })]);
    await soon(() => a.raft.status().role).toBe('leader');
  },
};

/** The client is served by a server that needs the option. */
function reaches(value: unknown, ofServer?: Options): Effect<RaftClient> {
  return async ({ name, open, scene }) => {
    const server = scene.own(
      await openRaft({ ...(await valid.raftOptions(scene)), ...(ofServer ?? { [name]: value }) }),
    );
    await (await open({ servers: [addressOf(server)], [name]: value })).propose('add', longWait);
  };
}

const ofRaftClient: Effects<RaftClient> = {
  ...reportingOf(valid.raftClientSubject),
  signal,
  codec: called(() => jsonCodec),
  servers: async (use) => reaches(undefined, {})({ ...use, name: 'group' }),
  group: reaches('tea'),
  ...keyEffects(reaches(keys)),
  timeoutMs: async ({ open, scene }) =>
    givesUp((await open({ servers: [await silentServer(scene)], timeoutMs: 50 })).propose('add')),
  async label({ open, scene }) {
    const node = await runningNode(scene, { label: 'tea' });
    const store = { servers: [`127.0.0.1:${node.status().ports.raft}`], group: 'kv' };
    await (await open({ ...store, label: 'tea' })).openSession(longWait);
    await expect((await open({ ...store, label: 'milk' })).openSession({ timeoutMs: 200 })).rejects.toThrow(/./);
  },
};

async function runningNode(scene: Scene, options: object): Promise<Opened<typeof createNode>> {
  const node = await createNode({ bind, dataDir: scene.folder(), roles: ['kv'], ...options });
  scene.own({ close: () => node.stop({ leave: false }) });
  await node.start();
  await soon(() => node.status().ready).toBe(true);
  return node;
}

export const token = 'abcdefghijklmnop';

export function fileWith(scene: Scene, content: string): string {
  const file = join(scene.folder(), 'file');
  writeFileSync(file, content, { mode: 0o600 });
  return file;
}

export const keyFileIn = (scene: Scene): string =>
  fileWith(scene, Buffer.from(keys[0] as Uint8Array).toString('base64'));

/** @param list the option with the servers */
function ofKvClient(list: string, port: (node: Opened<typeof createNode>) => unknown, login: Options): Effects<Kv> {
  const server = async (scene: Scene, options = {}): Promise<Options> => ({
    [list]: [`127.0.0.1:${String(port(await runningNode(scene, options)))}`],
  });
  const withServer =
    (effect: Effect<Kv>): Effect<Kv> =>
    async (use) => {
      const given = await server(use.scene);
      const open = (options: Options): Promise<Kv> => use.open({ ...given, ...options });
      const work = async (options: Options): Promise<Kv> => {
        const store = await open(options);
        await store.put('a', 'b');
        return store;
      };
      return effect({ ...use, open, work });
    };
  const logsIn: Effect<Kv> = async ({ open, scene }) =>
    (await open({ ...(await server(scene, { tokenFile: fileWith(scene, token) })), ...login })).put('a', 'b');
  const { onError, logger } = reporting<Kv>('lost', async (store) =>
    (await store.lease({ ttlMs: 5_000 })).lose('enough'),
  );
  return {
    ...Object.fromEntries(Object.keys(login).map((name) => [name, logsIn])),
    signal,
    onError: withServer(onError as Effect<Kv>),
    logger: withServer(logger as Effect<Kv>),
    clock: withServer(called(systemClock)),
    random: withServer(called(systemRandom)),
    [list]: withServer(({ work }) => work({})),
    timeoutMs: async ({ open, scene }) =>
      givesUp((await open({ [list]: [await silentServer(scene)], timeoutMs: 50 })).get('a')),
    async tls({ open, scene }) {
      const files = { tlsCert: fileWith(scene, cert), tlsKey: fileWith(scene, key) };
      await (await open({ ...(await server(scene, files)), tls: { ca: cert } })).put('a', 'b');
    },
    async insecure(use) {
      const node = await runningNode(use.scene, { tokenFile: fileWith(use.scene, token) });
      const options = { [list]: [`${anyHost}:${String(port(node))}`], ...login };
      await lifts<Kv>('SECRET_UNENCRYPTED', options, (store) => store.put('a', 'b'))(use);
    },
    ...(list === 'servers' && {
      async keyFile({ open, scene }) {
        const keyFile = keyFileIn(scene);
        await (await open({ ...(await server(scene, { keyFile })), keyFile })).put('a', 'b');
      },
      transport: withServer(called(httpTransport)),
      async tokenFile({ open, scene }) {
        const tokenFile = fileWith(scene, token);
        await (await open({ ...(await server(scene, { tokenFile })), tokenFile })).put('a', 'b');
      },
    }),
  };
}

/** The first opening starts the server, which has machines with the same tables. */
const besideServer =
  (effect: Effect<unknown>): Effect<unknown> =>
  (use) =>
    use.open({}).then(() => effect(use));

const asParts = 'dfs/test/nodejs/client.e2e.test.ts';

const ofDfsClient: Effects<DfsClient> = {
  ...reporting<DfsClient>('servers', (client) => client.put('a', new Uint8Array(20_000))),
  signal,
  clock,
  random,
  config: besideServer(settings(clientConfig)),
  transfer: besideServer(settings(transferConfig)),
  servers: async ({ open, scene }) =>
    givesUp((await open({ servers: [await silentServer(scene)] })).stat('a', { timeoutMs: 50 })),
  ...keyEffects(async ({ open, scene }) => {
    const { host } = scene.own(await openDfs({ bind, dataDir: scene.folder(), replicas: 1, keys }));
    await (await open({ servers: [`127.0.0.1:${host.status().ports['dfs']}`], keys })).put('a', bytes);
  }),
  async streams({ work, scene }) {
    const streams = scene.own(dialStreams());
    const dial = vi.spyOn(streams, 'dial');
    await work({ streams });
    expect(dial).toHaveBeenCalled();
  },
  async local({ open }) {
    const reply = { kind: 'failed', code: 'DFS_NOT_FOUND', message: 'from here' };
    const local = vi.fn<() => Promise<object>>(async () => reply);
    await (await open({ local })).stat('a', { timeoutMs: 50 }).catch(nothing);
    expect(local).toHaveBeenCalled();
  },
  anyNames: async ({ open }) => (await open({ anyNames: true })).put('photos/../a', bytes),
  // The only server cannot keep a majority of three copies.
  replicas: async ({ open }) =>
    expect((await open({ replicas: 3 })).put('a', new Uint8Array(20_000), { timeoutMs: 300 })).rejects.toThrow(/./),
  near: shownIn(asParts, { near: 'a' }),
  store: async (use) => shownIn(asParts, { store: await blobStore(use.scene) })(use),
  incarnation: shownIn(asParts, { incarnation: () => 1 }),
  async onFatal({ open }) {
    const onFatal = vi.fn<() => void>();
    const client = await open({ onFatal });
    plantBug(PutMachine);
    await client.put('a', new Uint8Array(20_000)).catch(nothing);
    expect(onFatal).toHaveBeenCalled();
  },
};

export const serviceEffects: readonly (readonly [Subject, Effects<never>])[] = [
  [valid.trackerSubject, ofTracker],
  [valid.trackerClientSubject, ofTrackerClient],
  [valid.raftSubject, ofRaft],
  [valid.raftClientSubject, ofRaftClient],
  [kvClientSubject, ofKvClient('servers', ({ http }) => new URL(http).port, { token })],
  [etcdClientSubject, ofKvClient('endpoints', (node) => node.status().ports.kv, { user: 'ann', password: token })],
  [dfsClientSubject, ofDfsClient],
] as never;
