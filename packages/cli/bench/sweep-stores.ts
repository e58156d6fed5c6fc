// The works of the benchmark `sweep` that need a node: commands, the requests of the pages, and the clients.
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { ChatClient } from '@grp/chat';
import type { DfsClient } from '@grp/dfs/node';
import { listJobs, openJobs } from '@grp/jobs';
import { httpTransport } from '@grp/kv/api';
import { connectNode, type NodeFiles } from '@grp/node';
import { manyAtOnce, type LocalCluster } from './local-cluster.ts';

export interface Work {
  /** The name of a command begins with `grp`. */
  readonly name: string;
  /** The name of the work that does the same through the fastest interface. */
  readonly floor?: string;
  readonly prepare?: () => Promise<unknown>;
  readonly run: () => Promise<unknown>;
}

/** Works on one kind of thing. They run in their order, and may build on each other. */
export interface Topic {
  readonly things: string;
  readonly smallCount: number;
  readonly worksFor: (count: number) => readonly Work[];
}

interface Site {
  readonly command: string;
  readonly cluster: LocalCluster;
  readonly folder: string;
  readonly keyFile: string;
  readonly stack: AsyncDisposableStack;
}

const atOnce = 32;
const password = 'password of the bench';

async function toolsOf({ command, cluster, folder, keyFile, stack }: Site) {
  const { http } = cluster;
  const env = {
    ...process.env,
    GRP_NODE: http,
    GRP_KEY_FILE: keyFile,
    XDG_CONFIG_HOME: folder,
    XDG_STATE_HOME: folder,
  };
  const grp = async (line: string, input = ''): Promise<void> => {
    const child = spawn(process.execPath, [command, ...line.split(' ')], { cwd: folder, env, stdio: 'pipe' });
    child.stdin.end(input);
    child.stdout.resume();
    const [errors, [code]] = await Promise.all([child.stderr.toArray(), once(child, 'close')]);
    if (code !== 0) throw new Error(`grp ${line} has exited with ${code}: ${errors.join('')}`);
  };
  const transport = httpTransport({ keyFile, tls: true });
  const get = async (path: string): Promise<string> => {
    const lines = await transport.get(new URL(http).host, path, { signal: new AbortController().signal });
    return text(lines);
  };
  const { ports } = JSON.parse(await get('/v1/node/status')) as { readonly ports: Record<string, number> };
  const chatAt = `127.0.0.1:${ports['chat']}`;
  const chat = stack.adopt(new ChatClient({ servers: [chatAt], keyFile }), (own) => own.close());
  const remote = stack.use(connectNode({ servers: [http], keyFile }));
  const [kv, files] = [stack.use(cluster.connectKv()), stack.use(cluster.connectFiles())];
  /** Returns the work that runs this command line. */
  const line = (name: string, rest: string, floor: string): Work => ({
    name: `grp ${name}`,
    floor,
    run: () => grp(`${name} ${rest}`.trim()),
  });
  return { grp, line, get, kv, files, remote, chat, chatAt, folder };
}

type Tools = Awaited<ReturnType<typeof toolsOf>>;

/** Returns the topics, and a command that does next to nothing. */
export async function storeTopics(site: Site) {
  const tools = await toolsOf(site);
  const { grp, kv, chat, chatAt } = tools;
  await kv.put('one', 'key');
  await chat.register('ann', password);
  await chat.login('ann', password);
  await grp(`chat login ann --password-stdin --servers ${chatAt}`, password);
  const topics: readonly Topic[] = [
    { things: 'files', smallCount: 20, worksFor: (count) => fileWorks(tools, count) },
    { things: 'versions', smallCount: 5, worksFor: (count) => versionWorks(tools, count) },
    { things: 'keys', smallCount: 500, worksFor: (count) => keyWorks(tools, count) },
    { things: 'jobs', smallCount: 5, worksFor: (count) => jobWorks(tools, count) },
    { things: 'chat messages', smallCount: 200, worksFor: (count) => chatWorks(tools, count) },
  ];
  return { topics, start: () => grp('kv get one') };
}

async function listAll(files: NodeFiles, prefix: string): Promise<void> {
  for (let page = await files.list(prefix); page.more;) {
    page = await files.list(prefix, { after: page.files.at(-1)?.name });
  }
}

/** Files of 100 bytes to 40 KB, in 20 directories. */
function fileWorks({ line, grp, get, files, remote, folder }: Tools, count: number): readonly Work[] {
  const top = `tree${count}`;
  const pathOf = (number: number): string => `${top}/dir${number % 20}/file-${number}.bin`;
  const save = async (path: string, content: Uint8Array): Promise<void> => {
    await mkdir(dirname(join(folder, path)), { recursive: true });
    await writeFile(join(folder, path), content);
  };
  const each = (work: (path: string) => Promise<unknown>) => () =>
    manyAtOnce(count, (number) => work(pathOf(number)), atOnce);
  const through = (name: string, client: NodeFiles | DfsClient, floor?: string): readonly Work[] =>
    Object.entries({
      put: each(async (path) => client.put(path, await readFile(join(folder, path)))),
      read: each(async (path) => save(`${name}/${path}`, await client.read(path))),
      list: () => listAll(client, `${top}/`),
      stat: each((path) => client.stat(path)),
      remove: each((path) => client.remove(path, { erase: 0 })),
    }).map(([call, run]) => ({ name: `${name} ${call}`, run, ...(floor && { floor: `${floor} ${call}` }) }));

  const [first, ...rest] = through('DfsClient', files) as [Work, ...Work[]];
  const prepare = () =>
    manyAtOnce(count, (number) => save(pathOf(number), randomBytes(100 + ((number * 7_919) % 40_000))));
  return [
    { ...first, prepare },
    ...rest,
    ...through('connectNode', remote.files, 'DfsClient'),
    line('dfs put', `-r ${top}`, 'DfsClient put'),
    line('dfs ls', `${top}/`, 'DfsClient list'),
    line('dfs store', '', 'DfsClient list'),
    { name: 'the page of files', floor: 'DfsClient list', run: () => get(`/v1/dfs/files?prefix=${top}/`) },
    line('dfs export', `export${count} --prefix ${top}/`, 'DfsClient read'),
    line('dfs setrep', `1 ${top}/`, 'DfsClient list'),
    line('dfs repair', '', 'DfsClient read'),
    line('dfs backup', `${top}.backup`, 'DfsClient read'),
    line('dfs rm', `-r --erase --yes ${top}`, 'DfsClient remove'),
    line('dfs restore', `${top}.backup`, 'DfsClient put'),
    line('backup', `backups${count}`, 'DfsClient read'),
    line('restore', `backups${count} --data-dir restored${count} --name n1`, 'DfsClient put'),
    {
      name: "the console's overview",
      prepare: () => grp(`dfs rm -r --erase --yes ${top}`),
      run: () => get('/v1/cluster/overview'),
    },
  ];
}

function versionWorks({ line, files, remote, folder }: Tools, count: number): readonly Work[] {
  const name = `versioned${count}`;
  const prepare = () => manyAtOnce(count, () => files.put(name, randomBytes(3_000), { keep: count }), atOnce);
  const readAll = async (): Promise<void> => {
    const all = await files.versions(name, { limit: count });
    const copy = async (at: number) =>
      writeFile(join(folder, `${name}-${at}`), await files.read(name, { version: all[at]?.version }));
    await manyAtOnce(count, copy, atOnce);
  };
  return [
    { name: 'DfsClient versions', prepare, run: () => files.versions(name, { limit: count }) },
    { name: 'DfsClient read', run: readAll },
    {
      name: 'connectNode versions',
      floor: 'DfsClient versions',
      run: () => remote.files.versions(name, { limit: count }),
    },
    line('dfs versions', name, 'DfsClient versions'),
    line('dfs get-versions', `${name} ${count} ${name}-saved`, 'DfsClient read'),
  ];
}

function keyWorks({ line, kv }: Tools, count: number): readonly Work[] {
  const prefix = `keys${count}/`;
  const fill = () =>
    manyAtOnce(count, (number) => kv.put(`${prefix}user/${number * 31}`, 'v'.repeat(20 + (number % 200))));
  return [
    { name: 'connectKv put', run: fill },
    { name: 'connectKv list', run: () => kv.list({ prefix }) },
    line('kv ls', prefix, 'connectKv list'),
    line('kv get', `${prefix} --prefix`, 'connectKv list'),
    line('raft verify', '--group kv', 'connectKv list'),
    line('raft backup', `kv${count}.backup --group kv`, 'connectKv list'),
    line('raft restore', `kv${count}.backup --data-dir kv${count} --name n1`, 'connectKv list'),
    { name: 'connectKv delete', run: () => kv.delete({ prefix }) },
    { ...line('kv rm', `${prefix} --prefix`, 'connectKv delete'), prepare: fill },
  ];
}

function jobWorks({ line, get, kv }: Tools, count: number): readonly Work[] {
  const schedule = async (): Promise<void> => {
    await using jobs = openJobs(kv);
    for (let number = 0; number < count; number++) jobs.schedule(`job-${number}`, { cron: '0 0 1 1 *' }, () => {});
    await jobs.ready();
  };
  return [
    { name: 'openJobs schedule', run: schedule },
    { name: 'listJobs', run: () => listJobs(kv) },
    line('job ls', '', 'listJobs'),
    { name: 'the page of jobs', floor: 'listJobs', run: () => get('/v1/jobs') },
  ];
}

function chatWorks({ line, chat, chatAt }: Tools, count: number): readonly Work[] {
  const [room, servers] = [`room${count}`, `--servers ${chatAt}`];
  const send = () =>
    manyAtOnce(count, (number) => chat.send(room, `message ${number} ${'word '.repeat(number % 30)}`), atOnce);
  return [
    { name: 'ChatClient send', prepare: () => chat.join(room), run: send },
    { name: 'ChatClient history', run: () => chat.history(room) },
    { name: 'ChatClient search', run: () => chat.search('message 7') },
    line('chat history', `${room} --limit ${count} ${servers}`, 'ChatClient history'),
    line('chat search', `message 7 ${servers}`, 'ChatClient search'),
    line('chat export', `${room}.jsonl`, 'ChatClient history'),
    line('chat import', `${room}.jsonl --data-dir ${room} --name n1`, 'ChatClient history'),
  ];
}
