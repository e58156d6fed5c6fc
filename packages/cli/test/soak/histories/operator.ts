// A process that watches what `grp top` says, and tries whether it is true: `operator.ts {"task","urls","token",…}`. Prints one
// JSON document as its last line.
import { setTimeout as sleep } from 'node:timers/promises';
import { ChatClient } from '@grp/chat';
import { LastResponses, findingText, summarize } from '@grp/node/api';
import { progressMs, type Pause, type Progress, type Said } from './judge.ts';

export type OperatorTask =
  /** Waits until the `top` of some node has said for ten seconds that all is well, and then uses each role on each node. */
  | { readonly task: 'watch'; readonly withinMs: number }
  /** Uses each role through each node, again and again. Prints an empty line when it begins to count. */
  | { readonly task: 'progress'; readonly forMs: number; readonly warmsUp: boolean }
  /** Lets the leader of the file store lead all Raft groups. */
  | { readonly task: 'gather-leaders' }
  /** Puts files that are too long for the log. */
  | { readonly task: 'put' }
  /** Multicasts a message of several datagrams through each node. */
  | { readonly task: 'send-long' }
  /** Reads each version of each file. */
  | { readonly task: 'read' };

export interface OperatorReport {
  /** What `top` has said last, or for the ten seconds. */
  readonly said?: string;
  readonly wasWell?: boolean;
  readonly progress?: Progress;
  readonly leader?: string;
  readonly problems: readonly string[];
}

const order = JSON.parse(process.argv[2] ?? '{}') as OperatorTask & {
  urls: readonly string[];
  token: string;
  keyFile: string;
};
const { urls, token, keyFile } = order;
const wellMs = 10_000;
/** Long, so that a busy machine is no fault. */
const waitMs = 15_000;
const content = 'x'.repeat(20_000);

async function ask(url: string, path: string, body?: object | string, timeoutMs = waitMs): Promise<string> {
  const json = typeof body === 'object' && { 'content-type': 'application/json' };
  const response = await fetch(`${url}${path}`, {
    method: body === undefined ? 'GET' : json ? 'POST' : 'PUT',
    headers: { authorization: `Bearer ${token}`, ...json },
    body: typeof body === 'object' ? JSON.stringify(body) : (body ?? null),
    signal: AbortSignal.timeout(timeoutMs),
  });
  const text = await response.text();
  if (!response.ok) throw new Error(`${response.status} ${text}`);
  return text;
}

/** Repeats an attempt while a new leader may be elected. */
async function retrying<Result>(attempt: () => Promise<Result>): Promise<Result> {
  for (const endsAt = performance.now() + waitMs; ; await sleep(200)) {
    try {
      return await attempt();
    } catch (cause) {
      if (performance.now() > endsAt) throw cause;
    }
  }
}

function check(isTrue: boolean, problem: string): void {
  if (!isTrue) throw new Error(problem);
}

/** For each role, one write and one read through a node. */
const probes: Readonly<Record<string, (url: string, text: string) => Promise<void>>> = {
  async kv(url, text) {
    const [key, value] = [btoa(`probe ${url}`), btoa(text)];
    await ask(url, '/v1/kv/put', { key, value });
    check((await ask(url, '/v1/kv/range', { key })).includes(value), 'it reads another value');
  },
  async dfs(url, text) {
    const path = `/v1/dfs/files/probe${urls.indexOf(url)}`;
    await ask(url, path, `${text}${content}`);
    check((await ask(url, path)).startsWith(text), 'it reads other content');
  },
  async gms(url, payload) {
    const { sequence } = JSON.parse(await ask(url, '/v1/gms/mcast', { payload }));
    for (const other of urls) {
      await retrying(async () => {
        const { delivered } = JSON.parse(await ask(other, '/v1/gms/view'));
        check(delivered.sequence >= sequence, `${other} does not deliver the message`);
      });
    }
  },
  async chat(url, text) {
    const [client, room] = [await chatAt(url), `probe${urls.indexOf(url)}`];
    await client.join(room, { timeoutMs: waitMs });
    await client.send(room, text, { timeoutMs: waitMs });
    const messages = await client.history(room);
    check(messages.at(-1)?.text === text, 'it reads another message');
  },
};

/** By URL. A login takes much CPU time, so each client has one. */
const chats = new Map<string, ChatClient>();

async function chatAt(url: string): Promise<ChatClient> {
  const { hostname, port } = new URL(url);
  const client = chats.get(url) ?? new ChatClient({ servers: [`${hostname}:${Number(port) - 2}`], keyFile });
  chats.set(url, client);
  if (client.token !== undefined) return client;

  const account = ['operator', 'password of the operator'] as const;
  await client.register(...account).catch(() => {}); // an earlier probe has done it
  await client.login(...account);
  return client;
}

function textOf(finding: Parameters<typeof findingText>[0]): string {
  return findingText(finding, (ms) => new Date(ms).toISOString());
}

/** The `grp top` of one node. */
function topOf(url: string) {
  const responses = new LastResponses();
  const top = {
    said: '',
    problems: [] as readonly Said[],
    wellSince: Infinity,
    async poll(): Promise<void> {
      const nodes = await ask(url, '/v1/cluster/nodes', undefined, 3_000).catch(() => '{}');
      const { findings } = summarize(responses.take(JSON.parse(nodes), Date.now()));
      top.said = findings.map(textOf).join('\n');
      top.problems = findings
        .filter(({ level }) => level !== 'well')
        .map((one) => ({ text: textOf(one), commands: one.commands ?? [] }));
      top.wellSince = findings[0]?.level === 'well' ? Math.min(top.wellSince, performance.now()) : Infinity;
    },
  };
  return top;
}

async function watch(withinMs: number): Promise<OperatorReport> {
  const tops = urls.map(topOf);
  const poll = (): Promise<unknown> => Promise.all([...tops.map((top) => top.poll()), sleep(500)]);
  for (const endsAt = performance.now() + withinMs; performance.now() < endsAt; await poll()) {
    const well = tops.find(({ wellSince }) => performance.now() - wellSince >= wellMs);
    if (well === undefined) continue;
    const { said, wellSince } = well;
    const problems: string[] = [];
    for (const [role, probe] of Object.entries(probes)) {
      for (const url of urls) {
        await probe(url, `probe ${Math.random()}`).catch((cause) =>
          problems.push(`${role} fails through ${url} (${cause})`),
        );
      }
    }
    // On a busy machine, something can fail by itself. That is no fault of top if it says so.
    if (problems.length > 0) await well.poll();
    if (problems.length > 0 && well.wellSince !== wellSince) continue;
    return { said, wasWell: true, problems: problems.map((problem) => `top says "${said}", but ${problem}`) };
  }
  return { said: tops.map(({ said }) => said).join('\n'), wasWell: false, problems: [] };
}

/** One user of a role on a node, who tries again after an error. */
function userOf(role: string, url: string) {
  const user = {
    workedAt: performance.now(),
    error: undefined as string | undefined,
    longest: { role, url, ms: 0 } as Pause,
    async request(): Promise<void> {
      await probes[role]?.(url, `probe ${Math.random()}`);
      user.poll();
      [user.workedAt, user.error] = [performance.now(), undefined];
    },
    /** Returns the length of the current pause. */
    poll(): number {
      const ms = Math.round(performance.now() - user.workedAt);
      if (ms > user.longest.ms) user.longest = { role, url, ms, error: user.error };
      return ms;
    },
    async work(): Promise<never> {
      for (; ; await sleep(200)) await user.request().catch((cause) => (user.error = String(cause).slice(0, 300)));
    },
  };
  return user;
}

async function progress(forMs: number, warmsUp: boolean): Promise<OperatorReport> {
  const users = urls.flatMap((url) => Object.keys(probes).map((role) => userOf(role, url)));
  const tops = urls.map(topOf);
  // A slow start of this program is no pause. If the nodes do not work, the count shows that.
  if (warmsUp) await Promise.all(users.map((user) => retrying(() => user.request()).catch(() => {})));
  for (const user of users) {
    [user.workedAt, user.longest] = [performance.now(), { ...user.longest, ms: 0 }];
    void user.work();
  }
  process.stdout.write('\n');

  const saidInPause = new Map<string, Said>();
  const problems = (): readonly Said[] => tops.flatMap((top) => top.problems);
  const pauseMs = (): number => Math.max(...users.map((user) => user.poll()));
  // A pause that begins late is followed until it is over, or too long.
  const endsAt = performance.now() + forMs;
  const isUndecided = (): boolean =>
    users.some(({ workedAt }) => workedAt < endsAt && performance.now() - workedAt < progressMs + 2_000);
  while (performance.now() < endsAt || isUndecided()) {
    await Promise.all([...tops.map((top) => top.poll()), sleep(500)]);
    // A look takes some time, so the one just before the limit counts, too.
    if (pauseMs() > progressMs - 1_000) for (const said of problems()) saidInPause.set(said.text, said);
  }

  const pauses = users.map(({ longest }) => longest);
  return { progress: { pauses, saidInPause: [...saidInPause.values()], saidLast: problems() }, problems: [] };
}

async function gatherLeaders(): Promise<OperatorReport> {
  const findLeader = async (group: string): Promise<string> =>
    JSON.parse(await ask(urls[0] ?? '', `/v1/raft/status?group=${group}`)).leader;
  const urlOf = (name: string): string => urls[Number(/^n(\d)/.exec(name)?.[1]) - 1] ?? '';
  return retrying(async () => {
    const leader = await findLeader('dfs-meta');
    for (const group of ['kv', 'chat']) {
      const now = await findLeader(group);
      const { id } = JSON.parse(await ask(urlOf(leader), `/v1/raft/status?group=${group}`));
      if (now !== id) await ask(urlOf(now), '/v1/raft/transfer', { group, id });
    }
    return { leader: leader.slice(0, 2), problems: [] };
  });
}

async function readAll(): Promise<OperatorReport> {
  const [url = ''] = urls;
  const problems: string[] = [];
  const list = async (path: string) => JSON.parse(await retrying(() => ask(url, path)));
  for (const { name } of (await list('/v1/dfs/ls')).files) {
    // Clients replace the other files meanwhile, so their older versions go.
    const versions: readonly { version?: number }[] = name.startsWith('early')
      ? (await list(`/v1/dfs/versions?name=${name}`)).versions
      : [{}];
    for (const { version } of versions) {
      await retrying(() =>
        ask(url, `/v1/dfs/files/${name}${version === undefined ? '' : `?version=${version}`}`),
      ).catch((cause) => problems.push(`${name} cannot be read (${cause})`));
    }
  }
  return { problems };
}

async function run(): Promise<OperatorReport> {
  if (order.task === 'watch') return watch(order.withinMs);
  if (order.task === 'progress') return progress(order.forMs, order.warmsUp);
  if (order.task === 'gather-leaders') return gatherLeaders();
  if (order.task === 'read') return readAll();
  for (const url of urls) {
    if (order.task === 'send-long') {
      await ask(url, '/v1/gms/mcast', { payload: `${Math.random()}`.padEnd(2_000) }, 1_000).catch(() => {});
    } else for (const name of [1, 1, 2, 3]) await retrying(() => ask(url, `/v1/dfs/files/early${name}`, content));
  }
  return { problems: [] };
}

// Requests and connections may still be open.
process.stdout.write(`${JSON.stringify(await run())}\n`, () => process.exit());
