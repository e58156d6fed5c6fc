// The effect of each option of a host and of its roles, apart from their tables of settings.
/* oxlint-disable vitest/no-standalone-expect -- a test calls each effect */
import { existsSync, writeFileSync } from 'node:fs';
import { get as getPlain } from 'node:http';
import { get as getSecure, type RequestOptions } from 'node:https';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { expect, vi } from 'vitest';
import { testCertificate as cert, testKey as key } from '@grp/testkit/certificate';
import { freeAddress } from '@grp/testkit/free-ports';
import { keyHolderTls } from '../../../packages/certificates/src/index.ts';
import { chat } from '../../../packages/chat-server/src/index.ts';
import { webConsole } from '../../../packages/console-server/src/index.ts';
import { jsonCodec, Keyring, systemRandom } from '../../../packages/core/src/index.ts';
import { dfs } from '../../../packages/dfs-server/src/index.ts';
import { gms } from '../../../packages/gms-server/src/index.ts';
import type { LocalGroup } from '../../../packages/gms/src/index.ts';
import { createHost, defineRole, type Host } from '../../../packages/host/src/index.ts';
import type { InternalRoleContext } from '../../../packages/host/src/internal.ts';
import { httpApi } from '../../../packages/http-server/src/index.ts';
import { kv } from '../../../packages/kv-server/src/index.ts';
import { keyFingerprint } from '../../../packages/host/src/options/secrets.ts';
import { raftMap } from '../../../packages/raft-server/src/index.ts';
import { raftConfig, raftPresets } from '../../../packages/raft/src/index.ts';
import { swim } from '../../../packages/swim-server/src/index.ts';
import { createSwim, swimConfig, swimPresets } from '../../../packages/swim/src/index.ts';
import { tracker } from '../../../packages/tracker-server/src/index.ts';
import { nodeAead } from '../../../packages/transport-udp/src/index.ts';
import { webPage } from '../../../packages/web-server/src/index.ts';
import { bind, bytes, subject, type Scene } from '../sweep/subject.ts';
import {
  anyHost,
  arrives,
  dataDir,
  keys,
  poke,
  reporting,
  shown,
  shownIn,
  signal,
  soon,
  type Effect,
  type Effects,
  type Options,
} from './effect.ts';
import { fileWith, token } from './services.ts';

/** Its service is what a role gets from its host. */
const insider = defineRole<{}, InternalRoleContext>({
  name: 'insider',
  summary: 'Shows its context',
  port: { offset: 9 },
  open: (context: InternalRoleContext) => ({ service: context }),
});

const contextOf = (host: Host): InternalRoleContext => host.service(insider) as InternalRoleContext;
const groupOf = (host: Host) => contextOf(host).host.groups()[0];
const urlOf = (host: Host): string => host.service(httpApi)?.url ?? '';
const memberOf = (host: Host) => host.service(swim)?.self;

async function ready(host: Host): Promise<Host> {
  await host.start();
  await soon(() => host.status().notReady).toEqual([]);
  return host;
}

/** A host with the given roles and `insider`. It stops like a crash, which is quick. */
export const hostWithInsider = subject<Host, Host>({
  name: 'createHost',
  async entry({ roles, ...options }: Parameters<typeof createHost>[0]) {
    const host = await createHost({ ...options, roles: [...roles, insider()] });
    return { ...host, close: () => host.stop({ leave: false }) };
  },
  args: (scene) => [{ bind, dataDir: scene.folder(), roles: [swim()] }],
  start: ready,
});

function fetchText(url: string, options: RequestOptions = {}): Promise<string> {
  return new Promise((resolve, reject) => {
    const get = url.startsWith('https:') ? getSecure : getPlain;
    get(url, { agent: false, ...options }, (response) =>
      resolve(text(response).then((body) => `${response.statusCode} ${body}`)),
    ).on('error', reject);
  });
}

const base64 = Buffer.from(keys[0] as Uint8Array).toString('base64');
const encrypts =
  (make: (scene: Scene) => unknown): Effect<Host> =>
  (use) =>
    shown<Host>(make(use.scene), (host) => host.status().key, keyFingerprint(base64))(use);
const fault =
  (value: number): Effect<Host> =>
  (use) =>
    shown<Host>(value, (host) => ({ ...host.status().faults })[use.name as 'loss'])(use);
const withTls = (scene: Scene): Options => ({
  roles: [httpApi()],
  tlsCert: fileWith(scene, cert),
  tlsKey: fileWith(scene, key),
});

const servesTls: Effect<Host> = async ({ open, scene }) =>
  expect(await fetchText(`${urlOf(await open(withTls(scene)))}/livez`, { ca: cert })).toMatch(/^200/);

const asksForCertificate: Effect<Host> = async ({ name, open, scene }) => {
  const url = `${urlOf(await open({ ...withTls(scene), [name]: fileWith(scene, cert) }))}/v1/node/status`;
  expect(await fetchText(url, { ca: cert, cert, key })).toMatch(/^200/);
  expect(await fetchText(url, { ca: cert }).catch(String)).not.toMatch(/^200/);
};

/** By default, a node without seeds founds its group alone. */
const foundsNothing =
  (value: unknown): Effect<Host> =>
  async ({ name, open }) => {
    const host = await open({ roles: [raftMap()], [name]: value });
    await host.start();
    await soon(() => groupOf(host)?.raft.status().configuration.voters).toEqual([]);
  };

/** The nodes `a` and `b` of a cluster file. Only `a` gets the options. */
async function pair({ open, scene }: Parameters<Effect<Host>>[0], options: Options): Promise<Host> {
  const entry = async () => ({ client: await freeAddress(), peer: await freeAddress() });
  const clusterConfig = fileWith(scene, JSON.stringify({ servers: { a: await entry(), b: await entry() } }));
  const shared = { roles: [raftMap()], clusterConfig, bind: undefined, http: bind, raft: { takeoverStableMs: 100 } };
  const [a, b] = [await open({ ...shared, ...options, name: 'a' }), await open({ ...shared, name: 'b' })];
  await Promise.all([ready(a), ready(b)]);
  return a;
}

export const hostEffects: Effects<Host> = {
  ...reporting<Host>('ready', ready),
  signal,
  dataDir,
  name: shown('eve', (host) => memberOf(host)?.name),
  roles: shown([tracker()], (host) => host.status().roles.includes('tracker'), true),
  startCommand: shown('run {name}', (host) => host.status().startCommand),
  bind: shown('127.0.0.9:0', (host) => memberOf(host)?.address.split(':')[0], '127.0.0.9'),
  advertise: shown('127.0.0.9', (host) => memberOf(host)?.address.split(':')[0], '127.0.0.9'),
  keys: encrypts(() => keys),
  keyFile: encrypts((scene) => fileWith(scene, base64)),
  keyring: encrypts(() => new Keyring({ aead: nodeAead(), random: systemRandom(), keys })),
  async insecure({ open }) {
    const exposed = { bind: `${anyHost}:0`, advertise: '127.0.0.1' };
    await expect(createHost({ ...exposed, roles: [swim()] })).rejects.toMatchObject({ code: 'PORT_UNPROTECTED' });
    expect((await open({ ...exposed, insecure: true })).status().insecure).toBe(true);
  },
  async tlsNames({ open }) {
    const url = urlOf(await open({ keys, tlsNames: ['tea.test'], roles: [httpApi()] })).replace('http:', 'https:');
    const { ca } = await keyHolderTls(keys[0] as Uint8Array);
    expect(await fetchText(`${url}/livez`, { ca, servername: 'tea.test' })).toMatch(/^200/);
    await expect(fetchText(`${url}/livez`, { ca, servername: 'milk.test' })).rejects.toThrow('altnames');
  },
  loss: fault(0.25),
  delayMs: fault(2),
  duplicate: fault(0.25),
  tlsCert: servesTls,
  tlsKey: servesTls,
  tlsClientCa: asksForCertificate,
  tlsTrust: (use) => shown<Host>(fileWith(use.scene, cert), (host) => String(contextOf(host).options.trust), cert)(use),
  bootstrap: foundsNothing(false),
  neverVote: foundsNothing(true),
  clusterConfig: async (use) =>
    expect(groupOf(await pair(use, {}))?.raft.status().configuration.voters).toEqual(['a', 'b']),
  // Otherwise, the highest id leads.
  async priority(use) {
    const a = await pair(use, { priority: 1 });
    await soon(() => groupOf(a)?.raft.status().role).toBe('leader');
  },
  async preset(use) {
    await arrives(swimConfig, { preset: 'wan' }, swimPresets.wan)(use);
    const started = { ...use, open: async (options: Options) => ready(await use.open(options)) };
    await arrives(raftConfig, { preset: 'wan', roles: [raftMap()] }, raftPresets.wan)(started);
  },
  async label({ open }) {
    const create = vi.fn<typeof createSwim>(createSwim);
    const host = await open({ label: 'tea', roles: [swim({ create }), raftMap()] });
    expect([create.mock.calls[0]?.[1]?.label, groupOf(host)?.label]).toEqual(['tea', 'tea']);
  },
  async join({ work }) {
    const seed = memberOf(await work({}))?.address;
    expect((await work({ join: [seed] })).service(swim)?.members()).toHaveLength(2);
  },
  async expect({ open }) {
    const host = await open({ expect: 7, roles: [swim(), raftMap()] });
    await host.start();
    await soon(() => JSON.stringify(host.status().notReady)).toMatch(/ 7 /);
  },
  async http({ open }) {
    const http = await freeAddress();
    expect(urlOf(await open({ http, roles: [httpApi()] }))).toBe(`http://${http}`);
  },
  async tokenFile({ open, scene }) {
    const url = `${urlOf(await open({ tokenFile: fileWith(scene, token), roles: [httpApi()] }))}/v1/node/status`;
    expect(await fetchText(url)).toMatch(/^401/);
    expect(await fetchText(url, { headers: { authorization: `Bearer ${token}` } })).toMatch(/^200/);
  },
  async allow({ open }) {
    const { self, meter } = contextOf(await open({ allow: ['127.0.0.9/32'] })).network();
    void poke(self);
    await soon(() => meter.droppedCount('receive.not-allowed')).toBe(1);
  },
  allowClients: shownIn('node/test/access.e2e.test.ts', { allowClients: ['10.0.0.0/8'] }),
  async seed({ open }) {
    const losses = async (): Promise<readonly number[]> => {
      const { self, transport, meter } = contextOf(await open({ seed: 1, name: 'ann', loss: 0.5 })).network();
      return Array.from({ length: 64 }, () => (transport.send(self, bytes), meter.droppedCount('fault.loss')));
    };
    expect(await losses()).toEqual(await losses());
  },
  async record({ open, scene }) {
    const record = join(scene.folder(), 'recording');
    await (await open({ record })).close();
    expect(existsSync(record)).toBe(true);
  },
};

const viewShows =
  (value: string): Effect<Host> =>
  async ({ name, work }) =>
    expect(await fetchText(`${urlOf(await work({ [name]: value }))}/v1/gms/view`)).toContain(`"${value}"`);

export function pageFolder(scene: Scene): string {
  const folder = scene.folder();
  for (const file of ['index.html', 'web.html']) writeFileSync(join(folder, file), 'the page');
  return folder;
}

const servesPage: Effect<Host> = async ({ work, scene }) => {
  const address = await freeAddress();
  await work({ address, page: pageFolder(scene) });
  expect(await fetchText(`http://${address}/`)).toContain('the page');
};

const ofWebPage =
  (word: string): Effect<Host> =>
  (use) =>
    shownIn('node/test/web.e2e.test.ts', { address: bind, page: pageFolder(use.scene), [use.name]: true }, word)(use);

/** The options of a role go to its function. The option `host` has those of its host, which also serves the HTTP API. */
export const roleEffects: readonly (readonly [typeof swim, Effects<Host>])[] = Array.from<[unknown, Effects<Host>]>([
  [tracker, {}],
  [
    chat,
    {
      invitedOnly: shownIn('node/test/access.e2e.test.ts', { invitedOnly: true }),
      openRegistration: shownIn('chat-server/test/protection.e2e.test.ts', { openRegistration: true }),
    },
  ],
  [raftMap, {}],
  [httpApi, {}],
  [
    swim,
    {
      tags: shown({ zone: 'a' }, (host) => memberOf(host)?.tags['zone'], 'a'),
      async create({ open }) {
        const create = vi.fn<typeof createSwim>(createSwim);
        expect((await open({ create })).service(swim)).toBe(create.mock.results[0]?.value);
      },
    },
  ],
  [
    gms,
    {
      group: viewShows('tea'),
      delivery: viewShows('safe'),
      async onMessage({ work }) {
        const onMessage = vi.fn<() => void>();
        await (await work({ onMessage })).service(gms)?.multicast(bytes);
        expect(onMessage).toHaveBeenCalledOnce();
      },
      async codec({ work }) {
        const onMessage = vi.fn<() => void>();
        await (await work({ codec: jsonCodec, onMessage })).service(gms)?.multicast('text' as never);
        expect(onMessage).toHaveBeenCalledWith(expect.objectContaining({ payload: 'text' }));
      },
      async state({ work }) {
        const state = { capture: vi.fn<() => Uint8Array[]>(() => [bytes]), restore: async () => {} };
        await ((await work({ state, onMessage() {} })).service(gms) as LocalGroup).verify();
        expect(state.capture).toHaveBeenCalled();
      },
      async quorum({ work }) {
        const options = { quorum: 'none', heartbeat: { intervalMs: 50, hintMs: 200, suspectMs: 500 } };
        const first = await work(options);
        const second = await work({
          ...options,
          host: { join: [`127.0.0.1:${Number(first.status().ports['gms']) - 1}`] },
        });
        await first.close();
        await soon(() => second.service(gms)?.view?.members).toHaveLength(1);
      },
    },
  ],
  [
    kv,
    {
      clockRevisions: async ({ work }) =>
        expect(await (await work({ clockRevisions: true })).service(kv)?.put('a', 'b')).toBeGreaterThan(1e15),
    },
  ],
  [
    dfs,
    {
      replicas: async ({ work }) => (await work({ replicas: 1 })).service(dfs)?.put('a', bytes, { timeoutMs: 20_000 }),
      async voters({ open }) {
        const host = await open({ voters: ['bob'], host: { name: 'ann' } });
        await host.start();
        await soon(() => groupOf(host)?.raft.status().configuration.voters).toEqual([]);
      },
      async reads({ work }) {
        const host = await work({ reads: 'majority' });
        const read = vi.spyOn(groupOf(host)?.raft as unknown as { read(): unknown }, 'read');
        await host.service(dfs)?.stat('a').catch(String);
        expect(read).toHaveBeenCalled();
      },
      async s3({ work }) {
        const s3 = await freeAddress();
        await work({ s3 });
        expect(await fetchText(`http://${s3}/photos/a`)).toContain('NoSuchBucket');
      },
      async s3Domains({ work }) {
        const s3 = await freeAddress();
        await work({ s3, s3Domains: ['s3.test'] });
        expect(await fetchText(`http://${s3}/`, { headers: { host: 'photos.s3.test' } })).toContain('NoSuchBucket');
      },
    },
  ],
  [
    webPage,
    {
      address: servesPage,
      page: servesPage,
      files: ofWebPage('webFiles'),
      behindProxy: ofWebPage('webBehindProxy'),
      proxies: (use) =>
        shownIn('web-server/test/role.e2e.test.ts', {
          address: bind,
          page: pageFolder(use.scene),
          behindProxy: true,
          proxies: ['10.0.0.5'],
        })(use),
    },
  ],
  [
    webConsole,
    {
      page: async ({ work, scene }) =>
        expect(await fetchText(`${urlOf(await work({ page: pageFolder(scene) }))}/`)).toContain('the page'),
      dfsReplicas: async ({ work }) =>
        expect(await fetchText(`${urlOf(await work({ dfsReplicas: 7 }))}/v1/cluster/nodes`)).toContain(
          '"dfsReplicas":7',
        ),
    },
  ],
]) as never;
