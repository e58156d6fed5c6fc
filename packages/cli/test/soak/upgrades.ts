// Three nodes with a chat and a file store go between two releases, for each pair of releases: up, with a node that is late,
// down, and with an emptied node. After each step, every node that serves must give every message and byte, and refuse the
// private room to a stranger.
//
//   npm run soak -- upgrades [--pair OLDER,NEWER]… [--checkout NAME=FOLDER]… [--cache FOLDER] [--base-port N]
//
// The releases are packed from the git history, which takes some minutes the first time. --checkout runs one from its sources.
import assert from 'node:assert/strict';
import { spawn, type ChildProcess } from 'node:child_process';
import { createHash, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { closeSync, globSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { ChatClient } from '@grp/chat';
import { askS3, type S3Key } from '../released/objects.ts';
import { packRelease, releaseIn, releaseLevels, type Release } from './support/releases.ts';

const { values } = parseArgs({
  options: {
    pair: { type: 'string', multiple: true },
    checkout: { type: 'string', multiple: true, default: [] },
    cache: { type: 'string', default: join(tmpdir(), 'grp-releases') },
    'base-port': { type: 'string', default: '21600' },
  },
});
const nodes = ['a', 'b', 'c'] as const;
type Name = (typeof nodes)[number];
const offsets = { base: 0, raft: 4, chat: 5, http: 7, s3: 9 };
const groups = ['chat', 'dfs-meta'];
const password = 'correct horse battery';
const patienceMs = 120_000;
/** A server that was let in has the first entries within this time. */
const keptOutMs = 10_000;

function addressOf(name: Name, port: keyof typeof offsets): string {
  return `127.0.0.1:${Number(values['base-port']) + 10 * nodes.indexOf(name) + offsets[port]}`;
}

/** Repeats `attempt` until it succeeds. A failed assertion is a wrong answer, and ends the run at once. */
async function eventually<Value>(attempt: () => Promise<Value>): Promise<Value> {
  for (const deadline = Date.now() + patienceMs; ; await sleep(250))
    try {
      return await attempt();
    } catch (cause) {
      if (cause instanceof assert.AssertionError || Date.now() > deadline) throw cause;
    }
}

/** @throws Error with the text of the answer, unless it has succeeded */
async function http(name: Name, path: string, init: RequestInit = {}): Promise<Response> {
  const response = await fetch(`http://${addressOf(name, 'http')}${path}`, {
    ...init,
    signal: AbortSignal.timeout(60_000),
  });
  if (!response.ok) throw new Error(`${name} ${path}: ${response.status} ${await response.text()}`);
  return response;
}

async function ask(name: Name, path: string, body?: object): Promise<Record<string, unknown>> {
  const post = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) };
  return (await (await http(name, path, body && post)).json()) as Record<string, unknown>;
}

/** The processes. */
class Cluster {
  readonly folder = mkdtempSync(join(tmpdir(), 'grp-upgrades-'));
  readonly #children = new Map<Name, ChildProcess>();
  readonly #levels = new Map<Name, number>();
  /** Commit ea23c49 needs a cluster file to create a group. */
  readonly #founding: readonly string[] = ['--expect', '3'];

  constructor(needsFile: boolean) {
    if (!needsFile) return;
    const servers = nodes.map((name) => [name, { client: addressOf(name, 'chat'), peer: addressOf(name, 'raft') }]);
    const file = join(this.folder, 'cluster.json');
    writeFileSync(file, JSON.stringify({ servers: Object.fromEntries(servers) as object }));
    this.#founding = ['--cluster-config', file];
  }

  launch(name: Name, { command: [program, ...first], level }: Release): ChildProcess {
    const seeds = nodes.map((one) => addressOf(one, 'base')).join(',');
    const place = ['--name', name, '--bind', addressOf(name, 'base'), '--data-dir', join(this.folder, name)];
    const s3 = level >= 2 ? ['--s3', addressOf(name, 's3')] : [];
    const args = [...first, 'node', 'start', '--role', 'chat,dfs', '--join', seeds, ...place, ...this.#founding, ...s3];
    const log = openSync(join(this.folder, `${name}.log`), 'a');
    const child = spawn(program, args, { cwd: this.folder, stdio: ['ignore', log, log] });
    closeSync(log);
    this.#children.set(name, child);
    this.#levels.set(name, level);
    return child;
  }

  async ready(name: Name): Promise<void> {
    await eventually(() => {
      assert.equal(this.#children.get(name)?.exitCode, null, `${name} has ended:\n${this.logOf(name).slice(-2_000)}`);
      return http(name, '/readyz');
    });
  }

  async stop(name: Name, signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
    const child = this.#children.get(name);
    if (child === undefined || child.exitCode !== null || child.signalCode !== null) return;
    child.kill(signal);
    await once(child, 'exit');
  }

  /** Starts these nodes again with a release, one after the other. */
  async roll(names: readonly Name[], release: Release): Promise<void> {
    for (const name of names) {
      await this.#untilMayStop(name);
      await this.stop(name);
      this.launch(name, release);
      await this.ready(name);
    }
  }

  /** Every node must allow the stop, whichever release it has. Previews cannot be asked. */
  async #untilMayStop(name: Name): Promise<void> {
    if (this.#children.get(name)?.exitCode !== null || Math.min(...this.#levels.values()) < 3) return;
    for (const asked of nodes)
      await eventually(async () => {
        const { mayStop, obstacles } = await ask(asked, `/v1/node/check-stop?name=${name}`);
        if (mayStop !== true) throw new Error(`${asked} forbids to stop ${name}: ${JSON.stringify(obstacles)}`);
      });
  }

  /** Starts a node with a release that must refuse its folder. */
  async expectRefusedFolder(name: Name, release: Release): Promise<void> {
    await this.stop(name);
    const child = this.launch(name, release);
    await eventually(async () => {
      assert.equal(await http(name, '/readyz').catch(() => undefined), undefined, 'the older release is ready');
      if (child.exitCode === null) throw new Error('the older release still runs');
    });
    assert.match(this.logOf(name).slice(-1_000), /newer release|snapshot of/);
  }

  logOf(name: Name): string {
    return readFileSync(join(this.folder, `${name}.log`), 'utf8');
  }
}

/** What was acknowledged. */
class Data {
  readonly #servers = nodes.map((name) => addressOf(name, 'chat'));
  readonly #ann = new ChatClient({ servers: this.#servers });
  readonly #eve = new ChatClient({ servers: this.#servers });
  readonly #messages: string[] = [];
  readonly #files = new Map<string, Buffer>();
  #hasFeatures = false;

  async begin(): Promise<void> {
    for (const [name, client] of Object.entries({ ann: this.#ann, eve: this.#eve })) {
      await client.register(name, password, { timeoutMs: patienceMs });
      await client.login(name, password, { timeoutMs: patienceMs });
    }
  }

  async write(text: string): Promise<void> {
    await this.#ann.send('general', text, { timeoutMs: patienceMs });
    this.#messages.push(text);
    const [name, body] = [`file-${this.#messages.length}`, randomBytes(100_000)];
    await eventually(() => http('a', `/v1/dfs/files/${name}`, { method: 'PUT', body }));
    this.#files.set(name, body);
  }

  /** Both features of level 2 are refused, with these words. */
  async expectRefusal(words: RegExp): Promise<void> {
    for (const use of [
      () => this.#ann.createRoom('board', { timeoutMs: 3_000 }),
      () => ask('a', '/v1/dfs/key', { user: 'ann' }),
    ])
      await eventually(async () => {
        const said = await use().then(() => undefined, String);
        assert.notEqual(said, undefined, 'a feature was used before all servers could read it');
        if (!words.test(said ?? '')) throw new Error(said);
      });
  }

  /** Gives the bucket a quota, which needs level 3. */
  setQuota(): Promise<unknown> {
    return ask('a', '/v1/dfs/bucket', { name: 'photos', quota: '1GB' });
  }

  /** Creates a private room, and an object in parts. */
  async useFeatures(): Promise<void> {
    await eventually(() => this.#ann.createRoom('board'));
    await this.#ann.send('board', 'the salaries', { timeoutMs: patienceMs });
    const key = (await eventually(() => ask('a', '/v1/dfs/key', { user: 'ann' }))) as unknown as S3Key;
    const s3 = (what: string, input: object) => askS3(`http://${addressOf('a', 's3')}`, { s3: what, input, key });
    const [object, Body] = [{ Bucket: 'photos', Key: 'film' }, randomBytes(300_000)];
    await s3('CreateBucket', object);
    const { UploadId } = await s3('CreateMultipartUpload', object);
    const { ETag } = await s3('UploadPart', { ...object, UploadId, PartNumber: 1, Body });
    await s3('CompleteMultipartUpload', { ...object, UploadId, MultipartUpload: { Parts: [{ PartNumber: 1, ETag }] } });
    this.#files.set('photos/film', Body);
    this.#hasFeatures = true;
  }

  /** Reads everything through each of these nodes, while the last one leads. */
  async check(names: readonly Name[] = nodes): Promise<void> {
    for (const group of groups) await eventually(() => lead(names.at(-1) ?? 'a', group));
    const digest = (bytes: Uint8Array): string => createHash('sha256').update(bytes).digest('hex');
    for (const name of names) {
      for (const [file, content] of this.#files) {
        const found = await eventually(async () => (await http(name, `/v1/dfs/files/${file}`)).arrayBuffer());
        assert.equal(digest(new Uint8Array(found)), digest(content), `${file} through ${name}`);
      }
      const eve = new ChatClient({ servers: [addressOf(name, 'chat')], token: this.#eve.token });
      try {
        const messages = await eventually(() => eve.history('general'));
        assert.deepEqual(
          messages.map(({ text }) => text),
          this.#messages,
          `messages through ${name}`,
        );
        if (this.#hasFeatures) await assert.rejects(eve.history('board'), { code: 'CHAT_ROOM_DENIED' });
      } finally {
        eve.close();
      }
    }
  }

  /** A node that is kept out gives neither the private room nor the object. */
  async expectNothingFrom(name: Name): Promise<void> {
    const eve = new ChatClient({ servers: [addressOf(name, 'chat')], token: this.#eve.token });
    await assert.rejects(eve.history('board', { timeoutMs: 3_000 }).finally(() => eve.close()));
    await assert.rejects(http(name, '/v1/dfs/files/photos/film'));
  }

  close(): void {
    this.#ann.close();
    this.#eve.close();
  }
}

/** @throws Error unless the node leads the group already */
async function lead(name: Name, group: string): Promise<void> {
  const { id, role, leader } = await ask(name, `/v1/raft/status?group=${group}`);
  if (role === 'leader') return;
  await ask(String(leader).charAt(0) as Name, '/v1/raft/transfer', { group, id });
  throw new Error(`${name} does not lead ${group}`);
}

async function tryPair(older: Release, newer: Release, today: () => Release): Promise<void> {
  const cluster = new Cluster(older.name === 'ea23c49');
  const data = new Data();
  const step = async (what: string, names: readonly Name[] = nodes): Promise<void> => {
    await data.write(what);
    await data.check(names);
    process.stdout.write(`${older.name} → ${newer.name}: ${what}\n`);
  };
  const isOlderOut = older.level < Math.min(2, newer.level);
  try {
    for (const name of nodes) cluster.launch(name, older);
    for (const name of nodes) await cluster.ready(name);
    await data.begin();
    await step('began with the older release');

    await cluster.roll(['a', 'b'], newer);
    await step('up: two of three nodes', ['c', 'a', 'b']);
    if (newer.name === 'today' && isOlderOut) await data.expectRefusal(/has an older release/);
    await cluster.stop('c');
    if (newer.name === 'today') await data.expectRefusal(/c does not answer.*grp raft remove c --group/);
    await data.write('while one node was down');
    await cluster.roll(['c'], older);
    await step('late: the third node returned with the older release');
    await cluster.roll(['c'], newer);
    await step('up: all nodes');

    await cluster.roll(nodes, older);
    await step('down: all nodes, before a new feature was used');
    await cluster.roll(nodes, newer);

    if (newer.level >= 2) await data.useFeatures();
    // Folders that only commit 508310f0 has written do not keep an older release out.
    const guard = isOlderOut && newer.name !== 'today' ? today() : newer;
    if (guard !== newer) await cluster.roll(nodes, guard);
    await step(`up again${newer.level >= 2 ? `; private room and object in use, on ${guard.name}` : ''}`);

    if (isOlderOut) {
      await cluster.expectRefusedFolder('c', older);
      await cluster.roll(['c'], guard);
      await step('down: the older release refused the folder');
    } else {
      await eventually(async () => {
        if (globSync('c/raft/*/log/9999*', { cwd: cluster.folder }).length > 0) throw new Error('c still has a mark');
      });
      await cluster.roll(['c'], older);
      await step('down: one node');
    }

    // With a cluster file, an emptied server of the chat returns only by `grp raft remove` and `grp raft add`.
    if (!isOlderOut && older.name === 'ea23c49') return;
    await cluster.stop('c');
    rmSync(join(cluster.folder, 'c'), { recursive: true });
    cluster.launch('c', older);
    if (isOlderOut) {
      for (const group of groups) await eventually(() => ask('c', `/v1/raft/status?group=${group}`));
      await sleep(keptOutMs);
      for (const group of groups)
        assert.equal(
          (await ask('c', `/v1/raft/status?group=${group}`))['lastIndex'],
          0,
          `the older release has ${group}`,
        );
      // Commit ea23c49 calls itself ready without a leader.
      if (older.name !== 'ea23c49') await assert.rejects(http('c', '/readyz'));
      await data.expectNothingFrom('c');
      await step('emptied: the older release was kept out', ['a', 'b']);
      await cluster.roll(['c'], guard);
    }
    await cluster.ready('c');
    await step(`emptied: the node has caught up with ${isOlderOut ? guard.name : older.name}`, ['c', 'a', 'b']);

    if (older.level !== 2) return;
    await eventually(() => lead('c', 'dfs-meta'));
    await assert.rejects(data.setQuota(), /has an older release/);
    await cluster.roll(['c'], newer);
    await eventually(() => data.setQuota());
    await cluster.expectRefusedFolder('c', older);
    await cluster.roll(['c'], newer);
    await step('a quota waited for all nodes, and then the older release refused the folder');
  } catch (cause) {
    for (const name of nodes) process.stderr.write(`--- ${name}\n${cluster.logOf(name).slice(-3_000)}\n`);
    throw cause;
  } finally {
    data.close();
    for (const name of nodes) await cluster.stop(name, 'SIGKILL');
    rmSync(cluster.folder, { recursive: true, force: true });
  }
}

const checkouts = new Map(values.checkout.map((text) => text.split('=') as [string, string]));
const releases = new Map<string, Release>();
function release(name: string): Release {
  assert.ok(name in releaseLevels, `${name} is no release; there are ${Object.keys(releaseLevels).join(', ')}`);
  const checkout = checkouts.get(name);
  const found =
    releases.get(name) ?? (checkout === undefined ? packRelease(name, values.cache) : releaseIn(name, checkout));
  releases.set(name, found);
  return found;
}

const names = Object.keys(releaseLevels);
const all = names.flatMap((older, index) => names.slice(index + 1).map((newer) => `${older},${newer}`));
for (const pair of values.pair ?? all) {
  const [older = '', newer = ''] = pair.split(',');
  await tryPair(release(older), release(newer), () => release('today'));
}
