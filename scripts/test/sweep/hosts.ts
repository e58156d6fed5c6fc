// Valid calls of the host, its roles, and the stores that run on it.
import { expect } from 'vitest';
import { freeAddress } from '@grp/testkit/free-ports';
import { chat } from '../../../packages/chat-server/src/index.ts';
import { webConsole } from '../../../packages/console-server/src/index.ts';
import { dfs, openDfs } from '../../../packages/dfs-server/src/index.ts';
import { DfsClient } from '../../../packages/dfs/src/nodejs/index.ts';
import { gms } from '../../../packages/gms-server/src/index.ts';
import { createHost, defineRole } from '../../../packages/host/src/index.ts';
import { httpApi } from '../../../packages/http-server/src/index.ts';
import * as jobs from '../../../packages/jobs/src/index.ts';
import { kv, openKv } from '../../../packages/kv-server/src/index.ts';
import { connectEtcd } from '../../../packages/kv/src/etcd-client/index.ts';
import { connectKv, type Kv, type KvElection, type KvLease, type KvLock } from '../../../packages/kv/src/index.ts';
import * as node from '../../../packages/node/src/index.ts';
import { raftMachine, raftMap } from '../../../packages/raft-server/src/index.ts';
import { swim } from '../../../packages/swim-server/src/index.ts';
import { tracker } from '../../../packages/tracker-server/src/index.ts';
import { webPage } from '../../../packages/web-server/src/index.ts';
import {
  bind,
  bytes,
  fresh,
  nothing,
  opaque,
  plain,
  subject,
  wait,
  without,
  type Args,
  type Opened,
  type Scene,
  type Subject,
} from './subject.ts';

const hostMethods = { start: [wait], ready: [wait], joined: [wait], stop: [{}] };
const closeOfHost = { 'close 0': 'It declares no argument, and only looks for the `leave: false` that `stop` takes.' };
const role = defineRole({ name: 'own', summary: 'A role of a program', open: () => ({ service: 1 }) });

async function stores(client: Kv): Promise<void> {
  const value = fresh();
  await client.put('works', value);
  expect((await client.get('works'))?.value).toBeDefined();
}

const kvMethods: Subject<Kv>['methods'] = {
  get: ['a', wait],
  list: [{ prefix: 'a' }, wait],
  put: ['a', 'b', wait],
  delete: ['a', wait],
  txn: [{ if: [{ key: 'a', revision: 1 }], do: [{ put: 'a', value: 'b' }] }, wait],
  watch: ['a', {}],
  observe: ['a', {}],
  lease: [{ ttlMs: 60_000 }],
  grantLease: [{ ttlMs: 60_000 }],
  renewLease: async (client) => [(await client.grantLease({ ttlMs: 60_000 })).id, wait],
  revokeLease: async (client) => [(await client.grantLease({ ttlMs: 60_000 })).id, wait],
  revision: ['a', wait],
  leases: [wait],
  lock: () => [fresh(), wait],
  semaphore: () => [fresh(), 2, wait],
  barrier: () => [fresh(), 1, wait],
  election: ['boss'],
  members: [wait],
  compact: async (client) => [await client.put('a', 'b'), wait],
  close: [],
};

export const kvSubject = subject<Kv>({
  entry: openKv,
  args: (scene) => [{ bind, dataDir: scene.folder() }],
  works: stores,
  event: 'lost',
  methods: kvMethods,
});

export const kvClientSubject = subject<Kv>({
  entry: connectKv,
  args: async () => [{ servers: [await freeAddress()] }],
  event: 'lost',
  methods: 'As openKv.',
});

export const etcdClientSubject = subject<Kv>({
  entry: connectEtcd,
  args: async () => [{ endpoints: [await freeAddress()] }],
  event: 'lost',
  methods: 'As openKv.',
});

type Files = Pick<DfsClient, 'put' | 'read'>;

async function keepsFiles(files: Files): Promise<void> {
  await files.put('works', bytes);
  expect([...(await files.read('works'))]).toEqual([...bytes]);
}

const fileMethods: Subject<Files>['methods'] & object = {
  put: ['a', bytes, wait],
  get: ['works', wait],
  read: ['works', wait],
  list: ['w', wait],
  versions: ['works', wait],
  stat: ['works', wait],
  async remove(files) {
    await files.put('b', bytes);
    return ['b', wait];
  },
  close: [],
};

const unknownLength = { 'put 2.bytesHint NaN': 'It means that the length is unknown.' };

export const dfsSubject = subject<Files, void>({
  entry: openDfs,
  args: (scene) => [{ bind, dataDir: scene.folder(), replicas: 1 }],
  start: keepsFiles,
  works: keepsFiles,
  event: 'servers',
  methods: fileMethods,
  skipped: unknownLength,
});

export const openedNodeSubject = subject<node.OpenedNode>({
  entry: node.openNode,
  args: (scene) => [{ bind, dataDir: scene.folder(), dfsReplicas: 1 }],
  works: (own) => stores(own.kv),
  methods: { members: [wait], service: [opaque(swim())], close: [] },
});

async function sharedNode(scene: Scene): Promise<Args> {
  const { host } = await scene.shared('node', (own) => node.openNode({ bind, dataDir: own.folder(), dfsReplicas: 1 }));
  return [{ servers: [`127.0.0.1:${host.status().ports['http']}`] }];
}

const connectedNodeSubject = subject<node.ConnectedNode>({
  entry: node.connectNode,
  args: sharedNode,
  works: (own) => stores(own.kv),
  methods: { members: [wait], close: [] },
});

const nodeFilesSubject = subject<Files, void>({
  name: 'the files of connectNode',
  entry(options: node.ConnectNodeOptions) {
    const own = node.connectNode(options);
    return { ...own.files, close: () => own.close(), closed: own.closed };
  },
  args: async (scene) => [opaque((await sharedNode(scene))[0] as object)],
  start: keepsFiles,
  works: keepsFiles,
  methods: fileMethods,
  skipped: unknownLength,
});

export const dfsClientSubject = subject<Files, void>({
  entry: DfsClient,
  async args(scene) {
    const { host } = await scene.shared('dfs', (own) => openDfs({ bind, dataDir: own.folder(), replicas: 1 }));
    return [{ servers: [`127.0.0.1:${host.status().ports['dfs']}`] }];
  },
  start: keepsFiles,
  works: keepsFiles,
  event: 'servers',
  methods: {
    ...fileMethods,
    repairStatus: [wait],
    servers: [wait],
    request: [opaque({ kind: 'versions', name: 'works', limit: 1 }), {}],
    destroy: [new Error('enough')],
  },
  skipped: unknownLength,
  lenient: { 'request 0': 'It answers a wrong request with a refusal.' },
});

export const hostSubject = subject<Opened<typeof createHost>, void>({
  entry: createHost,
  args: (scene) => [{ bind, dataDir: scene.folder(), roles: [opaque(role()), opaque(swim())] }],
  start: (host) => host.start(),
  works: (host) => host.ready(),
  event: 'ready',
  methods: { ...hostMethods, service: [opaque(role())], close: [opaque({})], ...without('status', 'reload') },
  lenient: closeOfHost,
});

export const nodeSubject = subject<Opened<typeof node.createNode>, void>({
  entry: node.createNode,
  args: (scene) => [{ bind, dataDir: scene.folder(), roles: ['swim'] }],
  start: (own) => own.start(),
  works: (own) => own.ready(),
  event: 'ready',
  methods: { ...hostMethods, service: [opaque(swim())], close: [opaque({})], ...without('status', 'reload') },
  lenient: closeOfHost,
});

const sharedStore = async (scene: Scene): Promise<Kv> =>
  opaque(await scene.shared('kv', (own) => openKv({ bind, dataDir: own.folder() })));
const cron = { cron: '0 0 1 1 *' };

async function storeWithJob(scene: Scene): Promise<Kv> {
  const store = await sharedStore(scene);
  await scene.shared('job', async (own) => {
    const all = own.own(jobs.openJobs(store));
    all.schedule('report', cron, nothing);
    await all.ready();
    await all.close();
  });
  return store;
}

function leadOnce(): Args {
  const over = new AbortController();
  return ['ann', async () => over.abort(), opaque({ signal: over.signal })];
}

/** A handle that a method of the store returns. The method itself is swept with the store. */
function partOfStore<Handle>(name: string, make: (client: Kv) => unknown, rest: Partial<Subject<Handle>>): Subject {
  return subject<Handle, unknown>({
    name,
    entry: make,
    args: async (scene) => [await sharedStore(scene)],
    isPart: true,
    ...rest,
  });
}

export const lockSubject = partOfStore<KvLock>('KvLock', (client) => client.lock(fresh()), {
  works: (lock) => lock.setValue('held'),
  event: 'lost',
  methods: { setValue: ['a', wait], ...without('check', 'close', 'release') },
});

export const leaseSubject = partOfStore<KvLease>('KvLease', (client) => client.lease({ ttlMs: 60_000 }), {
  event: 'lost',
  methods: {
    toJSON: 'JSON.stringify calls it, and it reads no argument.',
    keepWhileBlocked: [{ name: 'work', limitMs: 10 }],
    lose: ['enough'],
    ...without('close', 'revoke'),
  },
  lenient: { 'lose 0': 'A reason is any value.' },
});

export const hostSubjects: readonly Subject[] = [
  kvSubject,
  {
    entry: node.openKv,
    args: (scene) => [{ bind, dataDir: scene.folder() }],
    methods: 'As openKv of kv-server.',
    name: 'openKv of node',
  },
  kvClientSubject,
  etcdClientSubject,
  lockSubject,
  leaseSubject,
  partOfStore<KvElection>('KvElection', (client) => client.election(fresh()), {
    methods: { campaign: ['ann', wait], lead: leadOnce, leader: [wait], observe: [{}] },
    skipped: { 'lead 2 missing': 'Without a signal, it leads for ever.' },
  }),
  {
    entry: jobs.openJobs,
    args: async (scene) => [await sharedStore(scene), {}],
    event: 'started',
    methods: {
      schedule: () => [fresh(), cron, nothing],
      once: () => [fresh(), cron, nothing, wait],
      ready: [wait],
      close: [{}],
    },
  },
  { entry: jobs.Jobs, args: async (scene) => [await sharedStore(scene), {}], methods: 'As openJobs.' },
  plain(jobs.listJobs, async (scene) => [await sharedStore(scene), {}]),
  plain(jobs.listRuns, async (scene) => [await storeWithJob(scene), 'report', {}]),
  plain(jobs.changeJob, async (scene) => [await storeWithJob(scene), 'report', 'pause', {}]),
  dfsSubject,
  dfsClientSubject,
  hostSubject,
  nodeSubject,
  openedNodeSubject,
  connectedNodeSubject,
  nodeFilesSubject,
  plain(raftMachine, [{ group: 'own', stateMachine: opaque({ apply: nothing, snapshot: nothing, restore: nothing }) }]),
  {
    entry: defineRole,
    args: () => [{ name: 'own', summary: 'A role of a program', open: () => ({}) }],
    methods: 'It returns a function.',
  },
  ...Object.entries({ swim, gms, tracker, raftMap, kv, chat, dfs, httpApi, webConsole }).map(([name, entry]) => ({
    name: `the role ${name}`,
    ...plain(entry, [{}]),
  })),
  { name: 'the role webPage', ...plain(webPage, (scene) => [{ address: bind, page: scene.folder() }]) },
  {
    entry: node.createLogger,
    args: () => [{ level: 'silent' }],
    methods: { setLevel: ['silent'], reopen: [], droppedLines: [], log: 'It is the port Logger, which grp calls.' },
  },
];
