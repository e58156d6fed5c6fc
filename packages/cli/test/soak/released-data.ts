// Writes the data that a release leaves on the disk, for the tests of later releases: three nodes with all roles that store
// something, run by the code of a given checkout.
//
//   npm run soak -- released-data --from CHECKOUT --name NAME [--objects] [--base-port N]
//
// CHECKOUT is a clone at the released commit in which `npm run grp -- --version` has run. The results are in
// packages/cli/test/released:
//
//   NAME.tar.br           the data directories
//   NAME.json.br          what that release reports about them
//   backups/NAME.tar.br   what its `grp backup` makes of them
//
// With --objects, the name is NAME-objects, and the data is that of S3 clients: a local cluster with a tracker has no port
// for them. A result that exists already is left alone.
import { spawn, type ChildProcess, type ChildProcessByStdio } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, globSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import type { Readable, Writable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { parseArgs } from 'node:util';
import { ChatClient } from '@grp/chat';
import { httpOffset } from '@grp/node/internal';
import { killClusterNow } from '../../src/commands/cluster/control.ts';
import { portStep } from '../../src/commands/cluster/up.ts';
import { waitFor } from '../../src/frame/wait.ts';
import { packFolder, packJson, unpackFolder } from '../released/archive.ts';
import { readFields } from '../released/fields.ts';
import { writeObjects } from '../released/objects.ts';
import { logIn, ask, fetchS3Url, type Document, type ReadRequest, type Recorded } from '../released/requests.ts';

/** Those of `ann`, `bob` and `eve` stay. */
const accounts = [
  { name: 'ann', password: 'correct horse battery staple' },
  { name: 'bob.o-neil_2', password: 'пароль из нескольких слов' },
  { name: 'eve', password: '密码 パスワード 🔑' },
];
const chatOffset = 5;
/** Writes, and is deleted at the end. */
const gone = { name: 'gone', password: 'of somebody who leaves' };

/** Who says what in which room, in order. */
const messages: readonly (readonly [from: string, room: string, text: string])[] = [
  ['ann', 'general', 'Hello, world'],
  ['ann', 'general', 'Grüße aus Köln, déjà vu, Ærøskøbing, łódź'],
  ['ann', 'general', `two forms of one letter: \u00e9 and e\u0301`],
  ['ann', 'general', 'Привет, мир! Γειά σου Κόσμε. Բարեւ աշխարհ'],
  ['ann', 'general', 'שלום עולם, مرحبا بالعالم, سلام دنیا'],
  ['bob.o-neil_2', '@ann', 'psst'],
  ['bob.o-neil_2', '@ann', 'नमस्ते दुनिया, ওহে বিশ্ব, வணக்கம் உலகம்'],
  ['gone', 'general', 'written by an account that is deleted'],
  ['eve', 'tea_room.2-b', 'สวัสดีชาวโลก ສະບາຍດີ မင်္ဂလာပါ'],
  ['eve', 'tea_room.2-b', '你好，世界 ／ こんにちは世界 ／ 안녕하세요 세계'],
  ['ann', '@bob.o-neil_2', '👩‍👩‍👧‍👦 🏳️‍🌈 🇺🇳 👍🏽'],
  ['ann', '@bob.o-neil_2', 'one line\nanother line\n\n\tand one with a tab'],
  ['ann', '@bob.o-neil_2', ' spaces around '],
  ['ann', '@bob.o-neil_2', '$HOME `id` "quoted" \\n <b>'],
  ['bob.o-neil_2', 'general', 'long: '.padEnd(4_000, 'ab cd ')],
  ['bob.o-neil_2', 'general', 'the last one'],
];

/** Changes of the map that the role raft keeps. */
const mapChanges: readonly { readonly type: 'put' | 'delete'; readonly key: string; readonly value?: string }[] = [
  { type: 'put', key: 'colour', value: 'red' },
  { type: 'put', key: 'gone', value: 'soon' },
  { type: 'put', key: 'ключ 🔑', value: '値' },
  { type: 'put', key: 'colour', value: 'green' },
  { type: 'delete', key: 'gone' },
  { type: 'put', key: 'empty', value: '' },
];

/** Longer than any test runs: after a restart, the servers give a lease its whole time again. */
const lasting = { seconds: '31536000', duration: '576h' };
const transaction = {
  if: [{ key: 'colour', value: 'green' }],
  do: [
    { put: 'colour', value: 'blue' },
    { put: 'both', value: '1' },
  ],
};

/** Changes of the key-value store, as command lines. `LEASE` stands for the lease that the first of them grants. */
const keyChanges: readonly (readonly string[])[] = [
  ['lease', 'grant', lasting.seconds],
  ['put', 'colour', 'red'],
  ['put', 'gone', 'soon'],
  ['put', 'ключ 🔑', '値'],
  ['put', 'host/a', '10.0.0.1', '--lease', 'LEASE'],
  ['put', 'colour', 'green'],
  ['put', 'host/b', '10.0.0.2', '--lease', 'LEASE'],
  ['del', 'gone'],
  ['put', 'empty', ''],
  ['txn', JSON.stringify(transaction)],
];

/** Changes of the file store; without content the file is removed. */
const fileChanges: readonly (readonly [name: string, content?: string | Buffer])[] = [
  ['notes/first.txt', 'first version\n'],
  ['notes/first.txt', 'second version\n'],
  ['notes/removed.txt', 'removed later\n'],
  ['notes/back.txt', 'before it was removed\n'],
  ['empty', ''],
  // Up to 16 KiB, up to 64 KiB, up to 4 MiB and more are stored in four ways.
  ['inline.bin', patterned(16_384, 'inline')],
  ['packed.bin', patterned(16_385, 'packed')],
  ['medium.bin', patterned(300_001, 'medium')],
  ['large.bin', patterned(9_000_001, 'large')],
  ['notes/removed.txt'],
  ['notes/back.txt'],
  ['notes/back.txt', 'after it was removed\n'],
  ['notes/first.txt', 'third version\n'],
  ['Фото/日本 🗻.txt', 'a name in several scripts\n'],
  // One name for a reader, two for the released store.
  ['caf\u00e9.txt', 'composed\n'],
  ['cafe\u0301.txt', 'decomposed\n'],
];

/** Written just before all nodes are killed: their content is only in the log. */
const lastFiles: readonly (readonly [name: string, content: string | Buffer])[] = [
  ['last/short.txt', 'written at the last moment\n'],
  ['last/inline.bin', patterned(16_384, 'last')],
];

/** Bytes that compress well and have no two equal blocks. */
function patterned(length: number, seed: string): Buffer {
  const block = createHash('sha512').update(seed).digest();
  const bytes = Buffer.alloc(length, block);
  for (let offset = 0; offset + 4 <= length; offset += 4_096) bytes.writeUInt32LE(offset, offset);
  return bytes;
}

const { values } = parseArgs({
  options: {
    from: { type: 'string' },
    name: { type: 'string' },
    objects: { type: 'boolean', default: false },
    'base-port': { type: 'string', default: '21400' },
  },
});
if (values.from === undefined || values.name === undefined) {
  process.stderr.write(
    'usage: npm run soak -- released-data --from CHECKOUT --name NAME [--objects] [--base-port N]\n',
  );
  process.exit(2);
}
const checkout = resolve(values.from);
const recording = `${values.name}${values.objects ? '-objects' : ''}`;
const targets = {
  data: `packages/cli/test/released/${recording}.tar.br`,
  responses: `packages/cli/test/released/${recording}.json.br`,
  backup: `packages/cli/test/released/backups/${recording}.tar.br`,
};
const basePort = Number(values['base-port']);
/** All roles that store something, and those that they need. */
const roles: readonly string[] = values.objects
  ? ['swim', 'dfs']
  : ['swim', 'gms', 'raft', 'chat', 'dfs', 'tracker', 'kv'];
const nodes = ['n1', 'n2', 'n3'];
const urls = nodes.map((_, index) => `http://127.0.0.1:${basePort + index * portStep(roles) + httpOffset}`);
const [http = ''] = urls;
const work = mkdtempSync(join(tmpdir(), 'grp-released-'));
const folder = join(work, 'cluster');
const cluster = { http, scratch: join(work, 'scratch'), grp };
const others: ChildProcess[] = [];

try {
  if (!existsSync(targets.responses)) await recordData();
  if (!existsSync(targets.backup)) await recordBackup();
  process.stdout.write(`${JSON.stringify(targets)}\n`);
} finally {
  for (const child of others) child.kill('SIGKILL');
  await grp(['cluster', 'down']).catch(() => {}); // it is down, or was never up
  rmSync(work, { recursive: true, force: true });
}

async function recordData(): Promise<void> {
  await start();
  const snapshot = () => takeSnapshots('dfs-meta');
  const aboutObjects =
    values.objects && (await writeObjects({ endpoint: await fetchS3Url(http), grp, snapshot, patterned }));
  if (!values.objects) await writeAll();
  killClusterNow(folder);
  await grp(['cluster', 'down']);
  // The locks name processes of this machine.
  for (const name of globSync(['logs', 'chat-login*.json', 'nodes/*/data/lock*'], { cwd: folder })) {
    rmSync(join(folder, name), { recursive: true });
  }
  await packFolder(folder, targets.data);
  await start();
  const recorded: Recorded[] = [];
  for (const request of aboutObjects ? [...aboutObjects, { argv: ['dfs', 'keys'] }] : await readRequests()) {
    recorded.push({ ...request, answer: await ask(cluster, request, accounts) });
  }
  const fields = await readFields(http);
  packJson({ roles, accounts, recorded, fields }, targets.responses);
  await grp(['cluster', 'down']);
  rmSync(folder, { recursive: true });
}

/** Starts from the archive, because the recorded requests have changed the data: they mark messages as read. */
async function recordBackup(): Promise<void> {
  await unpackFolder(targets.data, folder);
  await start();
  await grp(['backup', 'backups']);
  await packFolder(join(work, 'backups'), targets.backup);
}

async function start(): Promise<void> {
  const size = ['-n', String(nodes.length), '--base-port', String(basePort)];
  await grp(['cluster', 'up', ...size, '--role', roles.join(','), '--detach']);
}

function run(argv: readonly string[]): ChildProcessByStdio<Writable, Readable, null> {
  const sources = ['--conditions=@grp/source', '--disable-warning=ExperimentalWarning', 'packages/cli/bin/dev.ts'];
  const args = [...sources.slice(0, 2), join(checkout, sources[2] as string), ...argv];
  return spawn(join(checkout, 'node_modules/.bin/node'), args, {
    cwd: work,
    env: { ...process.env, GRP_DIR: folder, GRP_JSON: '1' },
    stdio: ['pipe', 'pipe', 'inherit'],
  });
}

/** Runs one command line of the checkout; gives the document that it prints last. */
async function grp(argv: readonly string[], input: string | Buffer = ''): Promise<Document> {
  process.stderr.write(`grp ${argv.join(' ')}\n`);
  const child = run(argv);
  child.stdin.end(input);
  const [output, [code]] = await Promise.all([buffer(child.stdout), once(child, 'close')]);
  const text = output.toString('utf8').trimEnd();
  if (code !== 0) throw new Error(`grp ${argv.join(' ')} ended with ${String(code)}: ${text}`);
  return JSON.parse(text.split('\n').at(-1) ?? '') as Document;
}

/** Starts a command that stays until the end. Resolves when it has printed this. */
async function stay(argv: readonly string[], input: string, printed: string): Promise<ChildProcess> {
  const child = run(argv);
  others.push(child);
  child.stdin.write(input);
  for await (const chunk of child.stdout.iterator({ destroyOnReturn: false })) {
    if ((chunk as Buffer).includes(printed)) return child;
  }
  throw new Error(`grp ${argv.join(' ')} ended too early`);
}

/** The first half is in a snapshot, the second in the log behind it. */
async function inHalves<Item>(
  group: string,
  items: readonly Item[],
  write: (item: Item) => Promise<unknown>,
): Promise<void> {
  for (const [index, item] of items.entries()) {
    if (index === Math.floor(items.length / 2)) await takeSnapshots(group);
    await write(item);
  }
}

function takeSnapshots(group: string): Promise<unknown> {
  return Promise.all(nodes.map((node) => grp(['raft', 'snapshot', '--group', group, '--node', node])));
}

/** A room of ann for invited people: bob is added, eve comes with an invitation and is removed again. */
async function writePrivateRoom(room: string): Promise<void> {
  const servers = [`127.0.0.1:${basePort + chatOffset}`];
  const clients = accounts.map(() => new ChatClient({ servers }));
  const [ann, bob, eve] = clients as [ChatClient, ChatClient, ChatClient];
  for (const [index, { name, password }] of accounts.entries()) await clients[index]?.login(name, password);
  await ann.createRoom(room);
  await ann.addMember(room, await bob.whoAmI());
  await eve.join(room, { invitation: await ann.invite(room, Date.now() + 86_400_000) });
  await eve.send(room, 'thank you for the invitation');
  await ann.removeMember(room, 'eve');
  await bob.send(room, 'the salaries');
  for (const client of clients) client.close();
}

/** One run of a job, which ends with this exit code. */
async function runJob(name: string, code: number): Promise<void> {
  const command = ['sh', '-c', `echo output of ${name}; exit ${code}`];
  const child = run(['job', 'once', name, '--cron', '0 2 * * *', '--', ...command]);
  child.stdin.end();
  child.stdout.resume();
  const [ended] = (await once(child, 'close')) as [number];
  if (ended !== code) throw new Error(`the job ${name} ended with ${ended}`);
}

async function writeAll(): Promise<void> {
  await inHalves('raft', mapChanges, async (change) => {
    const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(change) };
    // Only the leader takes a change; the others refuse, and do nothing.
    const give = async (): Promise<boolean> => {
      const responses = await Promise.all(urls.map((url) => fetch(`${url}/v1/raft/map`, request)));
      return responses.some(({ ok }) => ok);
    };
    if (!(await waitFor(give, { timeoutMs: 30_000 }))) throw new Error(`no node took ${request.body}`);
  });
  const everybody = [...accounts, gone];
  for (const { name, password } of everybody) await grp(['chat', 'register', name, '--password-stdin'], password);
  await writePrivateRoom('in-snapshot');
  await inHalves('chat', messages, async ([from, room, text]) => {
    await logIn(cluster, from, everybody);
    if (!room.startsWith('@')) await grp(['chat', 'join', room]);
    await grp(['chat', 'send', room, text]);
  });
  await writePrivateRoom('in-log');
  await logIn(cluster, gone.name, everybody);
  await grp(['chat', 'delete-account', '--password-stdin'], gone.password);
  await inHalves('dfs-meta', fileChanges, async ([name, content]) => {
    await (content === undefined ? grp(['dfs', 'rm', name]) : grp(['dfs', 'put', '-', name], content));
    // Format level 5, once in each half.
    if (['medium.bin', 'large.bin'].includes(name)) await grp(['dfs', 'setrep', '2', name, '--lower']);
  });
  let lease = '';
  await runJob('fine', 0);
  await inHalves('kv', keyChanges, async (change) => {
    const { id } = await grp(['kv', ...change.map((word) => (word === 'LEASE' ? lease : word))]);
    if (change[0] === 'lease') lease = String(id);
  });
  await runJob('failing', 3);
  await grp(['job', 'pause', 'failing']);
  // Somebody who dies while he holds a lock.
  const holder = ['kv', 'lock', 'nightly', '--ttl', lasting.duration, '--', 'sh', '-c', 'echo held; cat'];
  const held = await stay(holder, '', 'held');
  held.kill('SIGKILL');
  held.stdin?.end(); // which ends `cat`
  // Somebody who stays in the group longer than the tracker runs: an empty group is forgotten.
  const talker = ['--tracker', `127.0.0.1:${basePort + 3}`, '--nick', 'ann', '--order', 'total', '--group', 'tea'];
  await stay(['messenger', ...talker], 'hello\n!t Чай и 茶\n', '"code":"topic"');
  await grp(['tracker', 'policy', 'tea', '--access', 'invite', '--moderated']);
  await grp(['tracker', 'invite', 'tea', 'eve']);
  await grp(['tracker', 'ban', 'tea', 'mallory']);
  await Promise.all(lastFiles.map(([name, content]) => grp(['dfs', 'put', '-', name], content)));
}

/** The tracker first: it forgets a group some time after its last member is lost. */
async function readRequests(): Promise<readonly ReadRequest[]> {
  const contents: ReadRequest[] = [];
  for (const name of new Set([...fileChanges, ...lastFiles].map(([one]) => one))) {
    const { versions } = (await grp(['dfs', 'versions', name])) as {
      readonly versions: readonly { readonly version: number; readonly deleted?: boolean }[];
    };
    // The versions of a removed file are kept for an hour, but the tests run for years.
    if (versions[0]?.deleted === true) continue;
    contents.push({ argv: ['dfs', 'versions', name] });
    for (const { version, deleted } of versions) {
      if (deleted !== true) contents.push({ argv: ['dfs', 'get', name, '--version', String(version)] });
    }
  }
  const rooms = new Map(messages.map(([from, room]) => [`${from} ${room}`, { from, room }]));
  return [
    { argv: ['tracker', 'groups'] },
    { argv: ['tracker', 'policy', 'tea'] },
    ...[...new Set(mapChanges.map(({ key }) => key))].map((mapKey) => ({ mapKey })),
    { argv: ['kv', 'get', '', '--prefix'] },
    { argv: ['kv', 'lease', 'list'] },
    { argv: ['kv', 'elect', 'nightly', '--show'] },
    { argv: ['job', 'ls'] },
    ...['fine', 'failing'].map((name) => ({ argv: ['job', 'runs', name] })),
    { argv: ['chat', 'users'], account: 'ann' },
    // Before a room is looked at, which marks its messages as read.
    ...accounts.flatMap(({ name: account }) => [
      { argv: ['chat', 'rooms'], account },
      { argv: ['chat', 'unread'], account },
    ]),
    ...[...rooms.values()].map(({ from, room }) => {
      return { argv: ['chat', 'history', room], account: from === gone.name ? 'eve' : from };
    }),
    ...['in-snapshot', 'in-log'].flatMap((room) =>
      accounts.map(({ name: account }) => ({ argv: ['chat', 'history', room], account, mustFail: account === 'eve' })),
    ),
    { argv: ['dfs', 'ls'] },
    ...contents,
  ];
}
