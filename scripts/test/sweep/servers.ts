// Valid calls of the parts from which the roles are built: the servers of S3, gRPC, the chat and the file store.
import { equal } from 'node:assert/strict';
import { once } from 'node:events';
import { connect } from 'node:net';
import { cert, key } from '@grp/testkit/certificate';
import { keyHolderTls } from '../../../packages/certificates/src/index.ts';
import * as chat from '../../../packages/chat/src/index.ts';
import { LocalLog } from '../../../packages/chat/test/local-log.ts';
import { schema } from '../../../packages/chat/src/gen/schema.ts';
import { systemClock, systemRandom, type Address } from '../../../packages/core/src/index.ts';
import { createMetaService, DfsMeta } from '../../../packages/dfs/src/index.ts';
import { createFileServer, fileServerOrders, Peers } from '../../../packages/dfs/src/nodejs/index.ts';
import { GrpcServer, Health, reflection } from '../../../packages/grpc/src/index.ts';
import { Kv } from '../../../packages/kv/src/index.ts';
import { memoryKv } from '../../../packages/kv/src/testing.ts';
import { localService } from '../../../packages/kv/test/local-log.ts';
import { Access, S3Server } from '../../../packages/s3/src/index.ts';
import { MemoryStore } from '../../../packages/s3/test/memory-store.ts';
import { blobStore } from './disks.ts';
import { network } from './groups.ts';
import { restoring } from './services.ts';
import {
  bind,
  bytes,
  each,
  fresh,
  nothing,
  opaque,
  part,
  plain,
  subject,
  wait,
  without,
  type Args,
  type Scene,
  type Subject,
} from './subject.ts';

const clock = opaque(systemClock());
const tls = opaque({ cert, key });
const perRequest = 'grp calls it for each request, with values that it has checked.';
const startedOnce = 'The sweep starts it, and it has no arguments.';

async function statusAt(port: number, path: string, init?: RequestInit): Promise<number> {
  const response = await fetch(`http://127.0.0.1:${port}${path}`, init);
  await response.arrayBuffer();
  return response.status;
}

const freshBucket = (): string => `bucket-${fresh()}`;

async function newBucket(access: Access): Promise<string> {
  const name = freshBucket();
  await access.createBucket({ name, owner: 'ann' }, false);
  return name;
}

const ofS3 = 'The error is the one that S3 clients get.';

const s3Subjects: readonly Subject[] = [
  subject<S3Server, number>({
    entry: S3Server,
    args: () => [{ store: new MemoryStore() }],
    start: (server) => server.listen('127.0.0.1', 0),
    works: async (_, port) => equal(await statusAt(port, '/photos/a'), 404),
    event: 'request',
    beforeStart: ['listen'],
    methods: { listen: ['127.0.0.1', 0], setTls: [tls], status: [], close: [0] },
    skipped: { 'listen 0 missing': 'It would listen on all addresses.' },
  }),
  subject<Access, string>({
    entry: Access,
    args: () => [new MemoryStore(), clock],
    start: newBucket,
    works: async (access, name) => equal((await access.bucket(name))?.name, name),
    methods: {
      createKey: ['ann', {}],
      removeKey: async (access) => [(await access.createKey('ann')).id],
      key: ['GRP1'],
      ...each('bucket space', (_: Access, name: string) => [name]),
      allows: (_, name) => ['bob', `${name}/a`, 'read', 1],
      createBucket: () => [{ name: freshBucket(), owner: 'ann' }, false],
      changeBucket: (_, name) => [name, () => ({})],
      withinQuota: [opaque({ name: 'photos', owner: 'ann', quota: 100 }), { bytes: 1 }, async () => {}],
      removeBucket: async (access) => [await newBucket(access), {}],
      isEmpty: (_, name) => [name, true],
      ...without('keys', 'buckets'),
    },
    skipped: { 'withinQuota 1 missing': ofS3, 'withinQuota 1.bytes missing': ofS3 },
  }),
];

const kvSubjects: readonly Subject[] = [
  {
    entry: Kv,
    args: (scene) => [scene.own(localService().service), {}],
    methods: 'As openKv.',
    lenient: { '1.ended': 'It is a promise.' },
  },
  { entry: memoryKv, args: () => [{ clock }], methods: 'As openKv.' },
  // The other methods of the store and of its client are those of `openKv`.
  part('MemoryKv', (scene) => ({ connect: scene.own(memoryKv()).connect }), { methods: { connect: [{}] } }),
  part(
    'MemoryKvClient',
    (scene) => {
      const { cut, heal, crash } = scene.own(memoryKv()).connect();
      return { cut, heal, crash };
    },
    { methods: { cut: ['responses'], ...without('heal', 'crash') } },
  ),
];

const grpcSubjects: readonly Subject[] = [
  subject<GrpcServer, number>({
    entry: GrpcServer,
    args: () => [{ clock, requestBytesMax: 100, methods: new Map(), errorOf: () => ({ code: 13, details: '' }) }],
    start: async (server) => (await server.start(bind as Address)).port,
    async works(_, port) {
      const socket = connect(port, '127.0.0.1');
      await once(socket, 'connect').finally(() => socket.destroy());
    },
    beforeStart: ['start'],
    methods: {
      start: [bind],
      setTls: [tls],
      calls: [],
      close: [0],
      isKeyHolder: 'It runs for each request, with the object that the server has passed to `http1`.',
    },
  }),
  plain(keyHolderTls, [new Uint8Array(32).fill(1)]),
  { entry: Health, args: () => [['example.Echo']], methods: { set: [true] } },
  { entry: reflection, args: () => [[opaque(schema)]], methods: 'It returns a Map.' },
];

const password = 'a long password';
/** The real one takes a tenth of a second. */
const hasher = opaque({
  hash: async (text: string) => `hash of ${text}`,
  verify: async (text: string, hash?: string) => hash === `hash of ${text}`,
});

export function chatOptions(): chat.ChatServerOptions {
  const machine = new chat.ChatMachine();
  machine.raiseLevel(4);
  const log = new LocalLog(machine);
  return { bind: bind as Address, machine, log, clock, hasher };
}

async function signedUp(client: chat.ChatClient, name = fresh()): Promise<string> {
  await client.register(name, password);
  await client.login(name, password);
  return name;
}

async function ownRoom(client: chat.ChatClient): Promise<string> {
  const room = fresh();
  await client.createRoom(room);
  return room;
}

const later = (): number => Date.now() + 60_000;
const never = (): AbortSignal => new AbortController().signal;

/** Gives the client an account of its own, because the call changes or ends it. */
const withAccount = (args: Args) => async (client: chat.ChatClient) => {
  await signedUp(client);
  return args;
};

export const chatClientSubject = subject<chat.ChatClient, string>({
  entry: chat.ChatClient,
  async args(scene) {
    const { port } = await scene.shared('chat', (own) => own.own(chat.createChatServer(chatOptions())).start());
    return [{ servers: [`127.0.0.1:${port}`] }, undefined];
  },
  async start(client) {
    const other = await signedUp(client);
    await signedUp(client);
    return other;
  },
  async works(client) {
    await client.whoAmI().catch(() => signedUp(client));
    await client.send('general', 'tea?');
  },
  methods: {
    as: ['token', { address: '192.0.2.1' }],
    register: () => [fresh(), password, wait],
    login: async (client) => [await client.whoAmI(), password, wait],
    changePassword: withAccount([password, password, wait]),
    deleteAccount: withAccount([password, wait]),
    ...each('logout rooms unread servers webPage whoAmI', [wait]),
    users: ['*', wait],
    ...each('join history lastRead', ['general', wait]),
    createRoom: () => [fresh(), wait],
    ...each('deleteRoom describeRoom members leave', async (client: chat.ChatClient) => [await ownRoom(client), wait]),
    ...each('addMember removeMember', async (client: chat.ChatClient, other: string) => [
      await ownRoom(client),
      other,
      wait,
    ]),
    invite: async (client) => [await ownRoom(client), later(), wait],
    findInvitation: async (client) => [await client.invite(await ownRoom(client), later()), wait],
    uninvite: async (client) => [
      (await client.findInvitation(await client.invite(await ownRoom(client), later()))).id,
      wait,
    ],
    search: ['tea', wait],
    send: ['general', 'tea?', wait],
    ...each('deleteMessage markRead', async (client: chat.ChatClient) => [
      'general',
      (await client.send('general', 'milk?')).sequence,
      wait,
    ]),
    watch: ['general', {}],
    fingerprints: [wait],
    close: [],
  },
});

const chatSubjects: readonly Subject[] = [
  subject<chat.ChatServer, chat.ChatClient>({
    entry: chat.createChatServer,
    args: () => [chatOptions()],
    start: async (server, scene) =>
      scene.own(new chat.ChatClient({ servers: [`127.0.0.1:${(await server.start()).port}`] })),
    works: (_, client) => client.servers(),
    methods: {
      createAccount: () => [fresh(), password, never()],
      resetPassword: async (_, client) => [await signedUp(client), password, never()],
      closeAccount: async (_, client) => [await signedUp(client), never()],
      deleteRoom: async (_, client) => [await signedUp(client).then(() => ownRoom(client)), never()],
      setRetention: [{ ageMs: 0 }, never()],
      start: startedOnce,
      admit: [bytes],
      noteServing: [],
      setTls: [tls],
      close: [0],
    },
  }),
  chatClientSubject,
  {
    entry: chat.ChatMachine,
    args: () => [{}],
    methods: {
      apply: (machine) => [bytes, (machine as chat.ChatMachine).view.appliedIndex + 1],
      raiseLevel: [1],
      setLimits: [{}],
      snapshot: [],
      restore: restoring,
      follow: ['general', nothing],
      ...each('onMessage onRestored', [nothing]),
    },
  },
];

const peersOptions = async (scene: Scene) => ({ streams: (await network(scene)).streams, config: opaque({}) });
const peers = async (scene: Scene): Promise<Peers> => scene.own(new Peers((await peersOptions(scene)) as never));
const refusesInReply = { 'answer 0': 'It answers a wrong request with a refusal.' };
const status = opaque({ kind: 'repair-status' });

const dfsSubjects: readonly Subject[] = [
  subject<ReturnType<typeof createMetaService>>({
    entry: createMetaService,
    async args(scene) {
      const meta = new DfsMeta();
      let index = 0;
      const log = opaque({
        propose: async (command: Uint8Array) => meta.apply(command, ++index),
        readBarrier: async () => {},
        leader: nothing,
        leading: true,
        serving: true,
      });
      const membership = opaque({ up: () => [], onChange: () => nothing });
      const orders = opaque(fileServerOrders(await peers(scene)));
      return [{ log, meta, membership, orders, clock, random: opaque(systemRandom()) }];
    },
    works: (own) => own.answer({ kind: 'repair-status' }),
    methods: { answer: [status], ...without('leadershipChanged', 'close') },
    lenient: refusesInReply,
    skipped: {
      '0.defer rejects': 'It is the scheduler, without which nothing runs.',
      '0.defer stays pending': 'The same.',
    },
  }),
  {
    entry: DfsMeta,
    args: () => [{}, opaque({})],
    methods: {
      apply: [bytes, 1],
      setLimits: [{}],
      restore: () => [new DfsMeta().snapshot()],
      restorePiece: restoring,
      onApplied: [nothing],
      ...without('snapshot', 'snapshotPieces'),
    },
  },
  {
    entry: createFileServer,
    async args(scene) {
      const [store, { streams }] = [await blobStore(scene), await network(scene)];
      const respond = async () => ({ kind: 'failed', code: 'DFS_META_UNREACHABLE', message: 'alone' });
      return [{ node: 'a', store, streams, incarnation: () => 1, answer: respond }];
    },
    event: 'damaged',
    methods: { answer: [status], ...without('status', 'close') },
    lenient: refusesInReply,
  },
  { entry: Peers, args: async (scene) => [await peersOptions(scene)], methods: { at: ['127.0.0.1:1'], close: [] } },
  { entry: fileServerOrders, args: async (scene) => [await peers(scene)], methods: perRequest },
];

export const serverSubjects: readonly Subject[] = [
  ...s3Subjects,
  ...kvSubjects,
  ...grpcSubjects,
  ...chatSubjects,
  ...dfsSubjects,
];
