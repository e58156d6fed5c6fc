// What a service expects of every handle: async contexts that stay apart, errors that name their caller, calls on the
// tracing channel, a `close` that lets calls finish, results that JSON can hold, and recovery from fake timers.
import { AsyncLocalStorage, createHook, type AsyncHook } from 'node:async_hooks';
import { tracingChannel } from 'node:diagnostics_channel';
import { once } from 'node:events';
import type { Readable } from 'node:stream';
import { setImmediate, setTimeout } from 'node:timers/promises';
import { inspect } from 'node:util';
import { freeAddress } from '@grp/testkit/free-ports';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { ChatClient } from '../../packages/chat/src/index.ts';
import { GrpError } from '../../packages/core/src/index.ts';
import type { DfsClient } from '../../packages/dfs/src/nodejs/index.ts';
import { listJobs, listRuns, openJobs, type Jobs } from '../../packages/jobs/src/index.ts';
import { connectKv, type Kv } from '../../packages/kv/src/index.ts';
import { createNode } from '../../packages/node/src/index.ts';
import { openRaft } from '../../packages/raft/src/nodejs/open-raft.ts';
import { methodArgs, open, outcomeOf, run, type Methods } from './sweep/calls.ts';
import { groupSubject, linksSubject, orderingSubject, swimSubject, udpSubject } from './sweep/groups.ts';
import * as hosts from './sweep/hosts.ts';
import { chatClientSubject } from './sweep/servers.ts';
import { raftClientSubject, raftOptions, raftSubject, trackerClientSubject, trackerSubject } from './sweep/services.ts';
import { bind, bytes, fresh, hasParts, Scene, subject, wait, type Args, type Subject } from './sweep/subject.ts';
import { subjects, titled } from './sweep/subjects.ts';

const request = new AsyncLocalStorage<string>();
const { dfsClientSubject, dfsSubject, hostSubject, kvSubject, nodeSubject } = hosts;
const messengerSubject = subjects.find(({ entry }) => entry.name === 'createMessenger') as Subject;
const stateSubjects = subjects.filter(({ name }) => name?.includes('that a member of a group') === true);
const everySecond = { cron: 'every 1 second' };

const kvClientSubject: Subject = {
  ...kvSubject,
  entry: connectKv,
  async args(scene) {
    const http = await freeAddress();
    const node = scene.own(await createNode({ bind, http, dataDir: scene.folder(), roles: ['swim', 'kv'] }));
    await node.start();
    await node.ready();
    return [{ servers: [http] }];
  },
};

const jobsSubject = subject<Jobs>({
  entry: openJobs,
  args: async (scene) => [scene.own(await open(kvSubject, await kvSubject.args(scene))), {}],
  works: (jobs) => new Promise((resolve) => jobs.schedule(fresh(), everySecond, resolve)),
  event: 'started',
  methods: { ready: [wait] },
});

/** The calls of a subject's table that wait, except those that end its session. */
function waitingMethods({ methods, beforeStart = [] }: Subject): string[] {
  const ending = new Set(['leave', 'logout', 'deleteAccount', ...beforeStart]);
  return Object.entries(typeof methods === 'object' ? methods : {})
    .filter(([name, args]) => !ending.has(name) && (typeof args === 'function' || args.at(-1) === wait))
    .map(([name]) => name);
}

describe('a function of the program has the async context of its registration, or none', () => {
  /** Takes a name for a function and the context that it may have, and returns the function. */
  type Spy = <Work extends (...args: never[]) => unknown>(what: string, work?: Work) => Work;
  type Register = (handle: never, spy: Spy, peer: never) => unknown;

  async function useFiles(files: DfsClient, spy: Spy): Promise<void> {
    const [name, read] = [fresh(), spy('the source of a put')];
    async function* source(): AsyncGenerator<Uint8Array> {
      for (let count = 0; count < 3; count++) {
        read();
        yield Buffer.alloc(300_000);
      }
    }
    await files.put(name, source(), { onProgress: spy('onProgress'), attributes: spy('attributes', () => 'a') });
    const { stream } = files.get(name);
    for (const event of ['data', 'end', 'close']) stream.on(event, spy(`the event ${event} of a get`));
    await once(stream, 'close');
  }

  async function useStore(kv: Kv, spy: Spy): Promise<void> {
    const [key, changed] = [fresh(), spy('the loop of a watch')];
    for await (const _ of kv.watch(key, { fromRevision: await kv.put(key, 'a') })) {
      changed();
      break;
    }
    // `close`, which another request calls, ends these.
    (await kv.lock(fresh())).signal.addEventListener('abort', spy('a listener of a lock'));
    (await kv.lease({ ttlMs: 60_000 })).signal.addEventListener('abort', spy('a listener of a lease'));
  }

  async function useChat(chat: ChatClient, spy: Spy): Promise<void> {
    const [{ sequence }, heard] = [await chat.send('general', 'tea?'), spy('the loop of a watch')];
    for await (const _ of chat.watch('general', { after: sequence - 1 })) return void heard();
  }

  const useJobs = (jobs: Jobs, spy: Spy): Promise<unknown> =>
    new Promise((resolve) => jobs.schedule(fresh(), everySecond, spy('a job', resolve)));
  const listen =
    (method: string): Register =>
    (handle: Methods, spy) =>
      handle[method]?.(spy(method));

  const table: (readonly [Subject, Register?])[] = [
    [udpSubject],
    [linksSubject],
    [swimSubject],
    [groupSubject, listen('onBatch')],
    ...stateSubjects.map((one) => [one] as const),
    [orderingSubject],
    [trackerSubject],
    [trackerClientSubject],
    [messengerSubject],
    [hostSubject],
    [nodeSubject],
    [
      raftSubject,
      (server: Methods) => Promise.all([server['read']?.('count', { isStale: true }), server['verify']?.()]),
    ],
    [raftClientSubject],
    [dfsSubject, useFiles],
    [dfsClientSubject, useFiles],
    [chatClientSubject, useChat],
    [kvSubject, useStore],
    [kvClientSubject, useStore],
    [jobsSubject, useJobs],
  ];

  /** The HTTP agent of Node.js gives a socket the context of each request that uses it, until it closes it as idle. */
  const httpSocket = /TCPWRAP|setStreamTimeout/;

  /** A copy of the arguments of an opener, in which each function is a spy. A codec runs inside each call. */
  function withSpies(value: unknown, spy: Spy, name = ''): unknown {
    if (typeof value === 'function') return spy(`the option ${name}`, value as () => unknown);
    if (!hasParts(value) || name === 'codec' || name === 'crypto') return value;
    if (Array.isArray(value)) return value.map((one) => withSpies(one, spy));
    return Object.fromEntries(Object.entries(value).map(([key, one]) => [key, withSpies(one, spy, key)]));
  }

  test.for(table.map(([one, register]) => [one.name ?? one.entry.name, one, register] as const))(
    '%s',
    async ([, one, register]) => {
      const [wrong, called] = [new Set<string>(), new Set<string>()];
      const spy: Spy = (what, work) => {
        const own = request.getStore();
        return ((...args) => {
          const present = request.getStore();
          called.add(what);
          const needsOwn = /^the option (?:log|onError)$/.test(what);
          if ((needsOwn || present !== undefined) && present !== own) wrong.add(`${what} of ${own} ran as ${present}`);
          return work?.(...args);
        }) as NonNullable<typeof work>;
      };
      const scene = new Scene();
      onTestFinished(() => scene.end());
      const resources = watchResources(one === kvClientSubject ? httpSocket : undefined);

      const args = [...(await one.args(scene))];
      const handle = await request.run('the opener', async () => {
        const isPlain = one === chatClientSubject || stateSubjects.includes(one);
        const at = one === jobsSubject ? 1 : 0;
        if (!isPlain) args[at] = { ...(args[at] as object), logger: { log() {} }, onError() {} };
        return scene.own(await open(one, withSpies(args, spy) as Args)) as Methods;
      });
      const fail = (): never => {
        throw new Error('for onError');
      };
      if (one.event !== undefined) {
        handle['on']?.(one.event, spy('a listener', fail));
        request.run('a listening request', () => handle['on']?.(one.event, spy('a listener')));
      }
      const peer = await request.run('the starter', () => one.start?.(handle, scene));
      for (const name of ['request a', 'request b']) {
        await request.run(name, async () => {
          await register?.(handle as never, spy, peer as never);
          await one.works?.(handle, peer);
        });
      }
      const kept = await resources.kept();
      await request.run('the closer', () => handle['close']?.());

      expect({ wrong: [...wrong], kept }).toEqual({ wrong: [], kept: [] });
      expect(called.size).toBeGreaterThan(0);
    },
  );

  /** Finds the sockets and timers that were created in a request, and still exist. */
  function watchResources(ignored?: RegExp): { kept(): Promise<string[]> } {
    const alive = new Map<number, string>();
    const hook: AsyncHook = createHook({
      init(id, type) {
        const isLasting = /^(?:Timeout|TCPWRAP|TCPSERVERWRAP|UDPWRAP|HTTP2SESSION|WORKER)$/.test(type);
        if (!isLasting || request.getStore() === undefined) return;
        const text = `${request.getStore()}: ${type} ${new Error('from').stack}`;
        if (ignored?.test(text) !== true) alive.set(id, text);
      },
      destroy: (id) => void alive.delete(id),
    }).enable();
    onTestFinished(() => void hook.disable());
    return {
      async kept() {
        await vi.waitUntil(() => alive.size === 0, { timeout: 3_000, interval: 10 }).catch(() => {});
        return [...alive.values()];
      },
    };
  }
});

describe('an error has the function that awaits the call', () => {
  async function checkoutRoute(call: () => unknown): Promise<void> {
    await call();
  }
  const stackOf = (call: () => unknown): Promise<unknown> =>
    checkoutRoute(call).catch((error: unknown) => error instanceof GrpError && error.stack);
  const soon = { timeoutMs: 50 };
  const nobody = async (): Promise<{ servers: string[] }> => ({ servers: [await freeAddress()] });
  const opened = async (one: Subject, options?: object): Promise<Methods> => (await run(one, options, false)).handle;

  const calls: Record<string, () => Promise<() => unknown>> = {
    async 'dfs.put'() {
      const files = await opened(dfsClientSubject, await nobody());
      return () => files['put']?.('a', bytes, soon);
    },
    async 'the stream of dfs.get'() {
      const files = (await opened(dfsClientSubject, await nobody())) as unknown as DfsClient;
      return () => files.get('a', soon).stream.toArray();
    },
    async 'chat.whoAmI'() {
      const chat = await opened(chatClientSubject, await nobody());
      return () => chat['whoAmI']?.(soon);
    },
    async 'chat.watch'() {
      const chat = (await opened(chatClientSubject)) as unknown as ChatClient;
      return () => chat.watch('general').next();
    },
    async 'openRaft.propose'() {
      const server = await opened(raftSubject, { servers: { a: await freeAddress(), b: await freeAddress() } });
      return () => server['propose']?.('add', soon);
    },
    async 'swim.join'() {
      const [swim, { servers }] = [await opened(swimSubject), await nobody()];
      return () => swim['join']?.(servers, soon);
    },
    async 'group.join'() {
      const [group, { servers }] = [await opened(groupSubject), await nobody()];
      return () => group['join']?.(servers, soon);
    },
    async 'tracker.join'() {
      const client = await opened(trackerClientSubject);
      return () => client['join']?.('unknown');
    },
    async 'host.ready'() {
      const host = await opened(hostSubject);
      return () => host['ready']?.(soon);
    },
  };

  test.for(Object.keys(calls))('%s', async (name) => {
    expect(await stackOf(await (calls[name] as () => Promise<() => unknown>)())).toContain('checkoutRoute');
  });
});

const clients = [
  [dfsClientSubject, 'dfs'],
  [chatClientSubject, 'chat'],
  [raftSubject, 'raft'],
  [raftClientSubject, 'raft'],
] as const;

test.for(clients.map(([one, system]) => [one.entry.name, one, system] as const))(
  'each call of %s is published once, with only its name, and JSON can hold its result',
  async ([, one, system]) => {
    const running = await run(one);
    const seen: string[] = [];
    const note = (message: object): void => void (request.getStore() === undefined || seen.push(inspect(message)));
    const subscribers = { asyncEnd: note } as never;
    tracingChannel('grp.call').subscribe(subscribers);
    onTestFinished(() => tracingChannel('grp.call').unsubscribe(subscribers));

    const expected: string[] = [];
    for (const name of waitingMethods(one)) {
      const args = await methodArgs(one, name, running);
      const result = await request.run('traced', async () => {
        const value = (await running.handle[name]?.(...args)) as { readonly stream?: Readable } | undefined;
        if (value?.stream === undefined) return value;
        await once(value.stream.resume(), 'close');
        return setImmediate();
      });
      expect(() => JSON.stringify(result)).not.toThrow();
      expected.push(inspect({ name: `${system}.${name}` }));
    }
    expect(seen).toEqual(expected);
  },
);

test('JSON can hold the results of jobs', async () => {
  const scene = new Scene();
  onTestFinished(() => scene.end());
  const [kv] = (await jobsSubject.args(scene)) as [Kv];
  const jobs = scene.own(openJobs(kv));
  const results: unknown[] = [];
  jobs.on((event) => void results.push(event));
  results.push(await jobs.once('report', everySecond, ({ run: own }) => void results.push(own)));
  results.push(await listJobs(kv), await listRuns(kv, 'report'));

  expect(JSON.parse(JSON.stringify(results))).toEqual(results);
});

describe('close', () => {
  const writes: (readonly [Subject, (handle: Methods) => unknown])[] = [
    [dfsSubject, (files) => files['put']?.('a', Buffer.alloc(300_000))],
    [chatClientSubject, (chat) => chat['send']?.('general', 'tea?')],
    [raftSubject, (server) => Promise.all([server['propose']?.('add'), server['read']?.('count')])],
  ];

  test.for(writes.map(([one, write]) => [one.entry.name, one, write] as const))(
    'of %s lets a begun call finish',
    async ([, one, write]) => {
      const { handle } = await run(one);
      const begun = outcomeOf(() => write(handle));
      await handle['close']?.();

      expect(await begun).toHaveProperty('value');
    },
  );

  test('of a chat client ends a call that no server responds to', async () => {
    const chat = new ChatClient({ servers: [await freeAddress()] });
    const begun = outcomeOf(() => chat.whoAmI({ timeoutMs: 600_000 }));
    chat.close();

    const message = expect.stringContaining('the client was closed') as string;
    expect(await begun).toMatchObject({ error: { code: 'CHAT_UNREACHABLE', message } });
  });

  test('of a file client cancels a put', async () => {
    const files = (await run(dfsClientSubject)).handle as unknown as DfsClient;
    const begun = outcomeOf(() => files.put('a', bytes));
    await files.close();

    expect(await begun).toMatchObject({ error: { code: 'DFS_ABORTED' } });
  });

  test('of a Raft server withdraws a command that waits for an election', async () => {
    const scene = new Scene();
    onTestFinished(() => scene.end());
    const servers = { a: await freeAddress(), b: await freeAddress() };
    const server = await openRaft({ ...(await raftOptions(scene)), servers });
    const begun = outcomeOf(() => server.propose('add', { timeoutMs: 600_000 }));
    const closing = server.close();

    expect(await outcomeOf(() => server.propose('add'))).toMatchObject({ error: { code: 'RAFT_STOPPED' } });
    expect(await begun).toMatchObject({ error: { name: 'GrpError' } });
    await closing;
  });
});

const faked = [
  dfsClientSubject,
  chatClientSubject,
  raftSubject,
  raftClientSubject,
  kvSubject,
  kvClientSubject,
  jobsSubject,
];

test.for(titled([...faked, swimSubject, groupSubject, orderingSubject, trackerClientSubject, messengerSubject]))(
  '%s works after a test with fake timers',
  async ([, one]) => {
    const { handle, peer } = await run(one);
    await one.works?.(handle, peer);
    const pause = setTimeout(200);
    onTestFinished(() => void vi.useRealTimers());
    // As in Jest, which also replaces microtasks.
    vi.useFakeTimers({ toNotFake: ['nextTick'] });
    Promise.resolve(one.works?.(handle, peer)).catch(() => {});
    await pause;
    vi.useRealTimers();

    expect(await outcomeOf(() => one.works?.(handle, peer), 15_000)).toHaveProperty('value');
  },
);
