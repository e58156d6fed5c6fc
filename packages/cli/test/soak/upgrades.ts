// Three nodes with a chat and a file store go between two releases, for each pair of releases: up, with a node that is late,
// down, and with an emptied node. After each step, every node that serves must give every message and byte, and refuse the
// private room to a non-member. From 0.1.0 on, no node may find the replicas of two releases different.
//
//   npm run soak -- upgrades [--pair OLDER,NEWER]… [--checkout NAME=FOLDER]… [--cache FOLDER] [--base-port N] [--key]
//
// The releases are packed from the git history, which takes some minutes the first time. --checkout runs one from its sources.
import assert from 'node:assert/strict';
import { createHash, randomBytes } from 'node:crypto';
import { globSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { ChatClient } from '@grp/chat';
import { eventually } from '@grp/testkit/until';
import { askS3, type S3Key } from '../released/objects.ts';
import { addressOf, ask, Cluster, http, lead, nodes, timeoutMs, values, type Name } from './support/mixed-cluster.ts';
import { compareReplicas } from './support/mixed-replicas.ts';
import { packRelease, releaseIn, releaseLevels, type Release } from './support/releases.ts';

const groups = ['chat', 'dfs-meta'];
const password = 'correct horse battery';
/** A server that was let in has the first entries within this time. */
const keptOutMs = 10_000;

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
      await client.register(name, password, { timeoutMs });
      await client.login(name, password, { timeoutMs });
    }
  }

  async write(text: string): Promise<void> {
    await this.#ann.send('general', text, { timeoutMs });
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
    ]) {
      await eventually(async () => {
        const said = await use().then(() => undefined, String);
        assert.notEqual(said, undefined, 'a feature was used before all servers could read it');
        if (!words.test(said ?? '')) throw new Error(said);
      });
    }
  }

  /** Gives the bucket a quota, which needs level 3. */
  setQuota(): Promise<unknown> {
    return ask('a', '/v1/dfs/bucket', { name: 'photos', quota: '1GB' });
  }

  /** Creates a private room, and an object in parts. */
  async useFeatures(): Promise<void> {
    await eventually(() => this.#ann.createRoom('board'));
    await this.#ann.send('board', 'the salaries', { timeoutMs });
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

async function tryPair(older: Release, newer: Release, today: () => Release): Promise<void> {
  const cluster = new Cluster('chat,dfs', older.name === 'ea23c49');
  const data = new Data();
  const step = async (what: string, names: readonly Name[] = nodes): Promise<void> => {
    await data.write(what);
    await data.check(names);
    process.stdout.write(`${older.name} → ${newer.name}: ${what}\n`);
  };
  const isOlderOut = older.level < Math.min(2, newer.level);
  // From 0.4.0 on, a group begins at a level that has these features, so they need no rise.
  const beginsAtLevelOne = older.level < 6;
  const needsPlaintext = values.key && older.name === 'ea23c49';
  try {
    await cluster.startAll(older);
    await data.begin();
    await step('began with the older release');

    await cluster.roll(['a', 'b'], newer);
    await step('up: two of three nodes', ['c', 'a', 'b']);
    if (needsPlaintext) {
      await cluster.roll(['a', 'b'], newer);
      await step('up: the unencrypted phase has survived a restart', ['c', 'a', 'b']);
    }
    // The question for its level is always encrypted, so the first release cannot even receive it.
    const refusal = needsPlaintext ? /c does not respond: start it with this release/ : /has an older release/;
    if (newer.name === 'today' && isOlderOut) await data.expectRefusal(refusal);
    await cluster.stop('c');
    if (newer.name === 'today' && beginsAtLevelOne) {
      await data.expectRefusal(/c does not respond.*grp raft remove c --group/);
    }
    await data.write('while one node was down');
    await cluster.roll(['c'], older);
    await step('late: the third node returned with the older release');
    await cluster.roll(['c'], newer);
    await step('up: all nodes');

    // A running server never accepts plaintext from one that has proved the key, so all go back at once.
    if (needsPlaintext) await cluster.startAll(older);
    else await cluster.roll(nodes, older);
    await step('down: all nodes, before a new feature was used');
    cluster.acceptsPlaintext = needsPlaintext;
    await cluster.roll(nodes, newer);
    cluster.acceptsPlaintext = false;

    if (newer.level >= 2) await data.useFeatures();
    // Directories that only the last release before 0.1.0 has written do not keep an older release out.
    const guard = isOlderOut && newer.name !== 'today' ? today() : newer;
    if (guard !== newer) await cluster.roll(nodes, guard);
    await step(`up again${newer.level >= 2 ? `; private room and object in use, on ${guard.name}` : ''}`);

    if (isOlderOut) {
      await cluster.expectRefusedFolder('c', older);
      await cluster.roll(['c'], guard);
      await step('down: the older release refused the directory');
    } else {
      // Only at level 2 does a snapshot replace the mark.
      await eventually(async () => {
        const marks = globSync('c/raft/*/log/9999*', { cwd: cluster.folder });
        if (beginsAtLevelOne && marks.length > 0) throw new Error('c still has a mark');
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
      for (const group of groups) {
        assert.equal(
          (await ask('c', `/v1/raft/status?group=${group}`))['lastIndex'],
          0,
          `the older release has ${group}`,
        );
      }
      // The first release calls itself ready without a leader.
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
    await step('a quota waited for all nodes, and then the older release refused the directory');
  } catch (cause) {
    cluster.explain();
    throw cause;
  } finally {
    data.close();
    await cluster.remove();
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
  if (newer === 'today' && release(older).level >= 3) await compareReplicas(release(older), release(newer));
}
