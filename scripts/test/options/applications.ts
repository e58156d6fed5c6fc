// The effect of each option of the messenger, of the jobs, and of the client of the chat.
import { expect, vi } from 'vitest';
import { cert, key } from '@grp/testkit/certificate';
import { freeAddress } from '@grp/testkit/free-ports';
import { recordingLogger } from '@grp/testkit/recording-logger';
import { keyHolderTls } from '../../../packages/certificates/src/index.ts';
import { clientConfig, createChatServer, type ChatClient } from '../../../packages/chat/src/index.ts';
import { jsonCodec } from '../../../packages/core/src/index.ts';
import { changeJob, listRuns, openJobs, type Jobs, type JobsOptions } from '../../../packages/jobs/src/index.ts';
import { openKv } from '../../../packages/kv-server/src/index.ts';
import type { Kv } from '../../../packages/kv/src/index.ts';
import { messengerConfig, openMessenger, type OpenedMessenger } from '../../../packages/messenger/src/index.ts';
import { createNode } from '../../../packages/node/src/index.ts';
import { trackerClientConfig, type TrackerClient } from '../../../packages/tracker/src/index.ts';
import { chatClientSubject, chatOptions } from '../sweep/servers.ts';
import { trackerAddress } from '../sweep/services.ts';
import { bind, next, nothing, subject, type Scene, type Subject } from '../sweep/subject.ts';
import {
  anyHost,
  called,
  clock,
  dataDir,
  keyEffects,
  keys,
  lifts,
  random,
  settings,
  shown,
  signal,
  soon,
  through,
  type Effect,
  type Effects,
  type Options,
  type Use,
} from './effect.ts';
import { reportingOf, sealedBy } from './members.ts';
import { keyFileIn, ofTrackerClient } from './services.ts';

const messengerSubject = subject<OpenedMessenger, void>({
  entry: openMessenger,
  args: async (scene) => [{ tracker: await trackerAddress(scene), nick: 'ann', bind }],
  async start({ messenger }) {
    await messenger.start();
    await messenger.join('tea');
  },
  async works({ messenger }) {
    const heard = next(messenger, 'message');
    messenger.send('tea', 'milk?');
    await heard;
  },
  event: 'message',
});

const ownAddress: Effect<OpenedMessenger> = async (use) =>
  shown<OpenedMessenger>(await freeAddress(), ({ address }) => address)(use);

const ofMessenger: Effects<OpenedMessenger> = {
  ...reportingOf(messengerSubject),
  ...through(
    async ({ messenger }: OpenedMessenger) => messenger.start().then(() => messenger.tracker),
    ofTrackerClient as Effects<TrackerClient>,
    ['tracker', 'nick', 'tls', 'trackerKey', 'reserve', 'nickToken', 'seed', 'yields', 'recreate'],
  ),
  signal,
  clock,
  random,
  dataDir,
  bind: ownAddress,
  advertise: ownAddress,
  ...keyEffects(sealedBy(({ address }) => address)),
  async insecure(use) {
    const tracker = (await trackerAddress(use.scene)).replace('127.0.0.1', anyHost);
    await lifts('MESSENGER_KEY_NEEDED', { tracker })(use);
  },
  codec: called(() => jsonCodec),
  config: settings(messengerConfig),
  trackerConfig: settings(trackerClientConfig),
};

const openStore = (scene: Scene): Promise<Kv> => scene.shared('kv', (own) => openKv({ bind, dataDir: own.folder() }));

/** Runs a job once. Its store is that of `openStore`. */
async function runJob(jobs: Jobs, scene: Scene, work: () => unknown = nothing, on = {}): Promise<void> {
  const ended = next(jobs, 'ended');
  jobs.schedule('report', { cron: '0 0 1 1 *', on }, work);
  await jobs.ready();
  await changeJob(await openStore(scene), 'report', 'run');
  await ended;
}

const jobsSubject = subject<Jobs, void>({
  name: 'openJobs',
  entry: ({ store, ...options }: JobsOptions & { readonly store: Kv }) => openJobs(store, options),
  args: async (scene) => [{ store: await openStore(scene) }],
  start: (jobs, scene) => runJob(jobs, scene),
});

/** The jobs ask their store for a lease of 7 s. */
const ttlMs: Effect<Jobs> = async ({ work, scene }) => {
  const lease = vi.spyOn(await openStore(scene), 'lease');
  await work({ ttlMs: 7_000, blockLimitMs: 0 });
  expect(await lease.mock.results[0]?.value).toMatchObject({ ttlMs: 7_000 });
};

/** While a job runs, its lease is kept for 7 s of a blocked event loop. */
const blockLimitMs: Effect<Jobs> = async ({ work, scene }) => {
  const store = await openStore(scene);
  const lease = await store.lease({ ttlMs: 60_000 });
  const keep = vi.spyOn(lease, 'keepWhileBlocked').mockResolvedValue(nothing);
  vi.spyOn(store, 'lease').mockResolvedValueOnce(lease);
  await work({ blockLimitMs: 7_000 });
  expect(keep).toHaveBeenCalledWith(expect.objectContaining({ limitMs: 7_000 }));
};

/** The function hears of a job that fails. */
function hearsOfFailure(first: object): Effect<Jobs> {
  return async ({ name, open, scene }) => {
    const reported = vi.fn<(first: unknown) => void>();
    await runJob(await open({ onError: nothing, [name]: reported }), scene, () =>
      Promise.reject(new Error('no paper')),
    );
    await soon(() => reported.mock.calls[0]?.[0]).toMatchObject(first);
  };
}

const ofJobs: Effects<Jobs> = {
  signal,
  clock,
  ttlMs,
  blockLimitMs,
  onError: hearsOfFailure({ message: 'no paper' }),
  onChange: hearsOfFailure({ name: 'report', state: 'failing' }),
  tags: async ({ open, scene }) => runJob(await open({ tags: { disk: 'large' } }), scene, nothing, { disk: 'large' }),
  async host({ work, scene }) {
    await work({ host: 'eve' });
    await soon(async () => listRuns(await openStore(scene), 'report')).toMatchObject([{ host: 'eve' }]);
  },
  async logger({ work }) {
    const logger = recordingLogger();
    await work({ logger });
    expect(logger.events()).toContain('job.started');
  },
};

/** A client of a server of its own registers there. */
async function registers({ open, scene }: Use<ChatClient>, ofServer: Options, options: Options): Promise<void> {
  const given = { ...chatOptions(), ...ofServer };
  const { port } = await scene.own(createChatServer(given)).start();
  await (await open({ servers: [`localhost:${port}`], ...options })).register('eve', 'a long password');
  expect(given.machine.view.account('eve')).toBeDefined();
}

/** On a node that requires invitations, only a holder of its key can register without one. */
async function registersAsKeyHolder({ open, scene }: Use<ChatClient>, options: Options): Promise<void> {
  const roleOptions = { chat: { invitedOnly: true } };
  const node = await createNode({ bind, dataDir: scene.folder(), roles: ['chat'], keys, roleOptions });
  scene.own({ close: () => node.stop({ leave: false }) });
  await node.start();
  const client = await open({ servers: [`127.0.0.1:${node.status().ports.chat}`], ...options });
  await client.register('eve', 'a long password', { timeoutMs: 20_000 });
}

const ofChatClient: Effects<ChatClient> = {
  clock,
  random,
  config: settings(clientConfig),
  servers: (use) => registers(use, {}, {}),
  tls: (use) => registers(use, { tls: { cert, key } }, { tls: { ca: cert } }),
  keyFile: (use) => registersAsKeyHolder(use, { keyFile: keyFileIn(use.scene) }),
  keyHolders: (use) =>
    registersAsKeyHolder(use, { keyHolders: () => Promise.all(keys.map((one) => keyHolderTls(one))) }),
  async store({ open }) {
    expect((await open({ store: { id: 'a+', servers: [] } })).storeId).toBe('a+');
  },
  async insecure(use) {
    const { port } = await use.scene.own(createChatServer(chatOptions())).start();
    const register = (client: ChatClient) => client.register('eve', 'a long password');
    await lifts('SECRET_UNENCRYPTED', { servers: [`${anyHost}:${port}`] }, register)(use);
  },
  async local({ open, scene }) {
    const given = chatOptions();
    const { local } = scene.own(createChatServer(given)); // it does not listen
    await (await open({ local })).register('eve', 'a long password');
    expect(given.machine.view.account('eve')).toBeDefined();
  },
  async logger({ open }) {
    const logger = recordingLogger();
    const client = await open({ servers: [await freeAddress()], logger });
    await expect(client.whoAmI({ timeoutMs: 1_000 })).rejects.toMatchObject({ code: 'CHAT_UNREACHABLE' });
    expect(logger.events()).toContain('chat.client-retry');
  },
  async token({ open, work }) {
    const first = await work({});
    expect(await (await open({ token: first.token })).whoAmI()).toBe(await first.whoAmI());
  },
};

export const applicationEffects: readonly (readonly [Subject, Effects<never>])[] = [
  [messengerSubject, ofMessenger],
  [jobsSubject, ofJobs],
  [chatClientSubject, ofChatClient],
] as never;
