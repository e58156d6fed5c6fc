// A cluster is saved while its clients work, destroyed, and restored on one node and on three.
import { execFile, spawnSync } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { dfsApi, s3Api } from '@grp/node/api';
import { seededRandom } from '@grp/sim/internal';
import { isLong } from '@grp/testkit/long';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, test, vi } from 'vitest';
import {
  bucketStore,
  chatStore,
  fileStore,
  itemOf,
  kvStore,
  startCluster,
  type Cluster,
  type State,
  type Store,
} from './support/drill.ts';

const newClusters = [['x'], ['x', 'y', 'z']];
const drillMs = 600_000;

/** Writes, renames and deletes, and yields the store's state after each request. A rename is a copy and a deletion. */
async function* work(store: Store, seed: string, mayOverwrite: boolean): AsyncGenerator<State, never> {
  const random = seededRandom(seed);
  const contents = new Map<string, string>();
  const items = new Map<string, string>();
  const put = async (name: string, content: string): Promise<State> => {
    contents.set(name, content);
    return Object.fromEntries(items.set(name, itemOf(await store.put(name, content), content)));
  };

  for (let step = 0; ; step++) {
    // Small files are stored in the log, and the others beside it.
    const content = `${seed} ${step} `.padEnd(random.nextU32() % 3 === 0 ? 100 : 20_000, '.');
    const old = [...items.keys()][random.nextU32() % items.size] ?? '';
    const action = items.size < 5 ? 'write' : ['overwrite', 'rename', 'rename', 'delete'][random.nextU32() % 4];
    if (action === 'write' || action === 'overwrite') {
      yield await put(action === 'overwrite' && mayOverwrite ? old : `item-${step}`, content);
      continue;
    }

    if (action === 'rename') yield await put(`item-${step}`, contents.get(old) ?? '');
    await store.remove(old);
    items.delete(old);
    yield Object.fromEntries(items);
  }
}

/** Runs the clients during a backup. Returns, for each, the states that its store has had between the start and the end. */
async function statesDuring<Value>(
  clients: readonly AsyncGenerator<Value, never>[],
  stepsBefore: number,
  backUp: () => Promise<unknown>,
): Promise<readonly Value[][]> {
  const warmUp = async (client: (typeof clients)[number]) => {
    for (let step = 1; step < stepsBefore; step++) await client.next();
    return { client, states: [(await client.next()).value] };
  };
  const histories = await Promise.all(clients.map(warmUp));

  const over = new AbortController();
  const working = histories.map(async ({ client, states }) => {
    while (!over.signal.aborted) states.push((await client.next()).value);
  });
  await Promise.all([backUp().finally(() => over.abort()), ...working]);
  return histories.map(({ states }) => states);
}

async function newAccount({ chat, web }: Cluster) {
  const [name, password] = ['ann', 'a long password'];
  await chat.register(name, password);
  const token = await chat.login(name, password);
  await chat.join('general');
  const login = {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ name, password }),
  };
  const { headers } = await fetch(`${web}/api/session`, login);
  return { token, cookie: headers.get('set-cookie')?.split(';')[0] ?? '' };
}

test.each(isLong ? [1, 2, 3] : [1])(
  'each restored store has one of its states from the time of the backup (seed %i)',
  async (seed) => {
    const backups = await temporaryFolder();
    const original = await startCluster(['a', 'b', 'c']);
    const session = await newAccount(original);
    const key = await original.http.ask(s3Api.key, { user: 'ann' });
    await original.http.ask(s3Api.bucket, { name: 'plain', owner: 'ann' });
    await original.http.ask(s3Api.bucket, { name: 'versioned', owner: 'ann', versions: 'on' });
    await vi.waitFor(() => original.run('raft', 'map', 'put', 'colour', 'blue'), 60_000); // an election may refuse it
    const storesOf = (cluster: Cluster) =>
      Object.entries({
        kv: kvStore(cluster),
        chat: chatStore(cluster, session),
        files: fileStore(cluster),
        'plain bucket': bucketStore(cluster, key, 'plain'),
        'versioned bucket': bucketStore(cluster, key, 'versioned'),
      });

    const clients = storesOf(original).map(([name, store]) => work(store, `${name} ${seed}`, name !== 'chat'));
    const states = await statesDuring(clients, 12, async () => {
      expect(await original.run('backup', backups)).toMatch(/Left out the tracker: .*\n.* is complete/);
    });
    expect(await original.run('restore', backups, '--check')).toContain('is intact');
    await original.destroy();

    for (const names of newClusters) {
      const restored = await startCluster(names, backups);
      for (const [at, [name, store]] of storesOf(restored).entries()) {
        const state = await store.read();
        expect.soft(states[at], `${name} on ${names.length} nodes`).toContainEqual(state);
        const later = itemOf(await store.put('later', 'text'), 'text');
        expect(await store.read()).toEqual({ ...state, later });
      }
      expect(await restored.run('raft', 'map', 'get', 'colour')).toBe('blue\n');
      await restored.destroy();
    }
  },
  drillMs,
);

const hasRestic = (): boolean => spawnSync('restic', ['version']).status === 0;

test.runIf(isLong && hasRestic())(
  'a repository of restic that is saved while restic writes and prunes is intact after the restore',
  async () => {
    const [backups, source] = await Promise.all([temporaryFolder(), temporaryFolder()]);
    const original = await startCluster(['a', 'b', 'c']);
    const { id, secret } = await original.http.ask(s3Api.key, { user: 'ann' });
    const env = {
      PATH: process.env['PATH'],
      AWS_ACCESS_KEY_ID: id,
      AWS_SECRET_ACCESS_KEY: secret,
      RESTIC_PASSWORD: 'x',
    };
    const restic = async ({ s3Port }: Cluster, words: string): Promise<string> => {
      const all = ['-q', '--no-cache', '-r', `s3:http://127.0.0.1:${s3Port}/restic`, ...words.split(' ')];
      return (await promisify(execFile)('restic', all, { env, cwd: source })).stdout;
    };
    await restic(original, 'init');

    const random = seededRandom('restic');
    const save = async (round: number): Promise<void> => {
      await writeFile(
        join(source, `data-${round % 3}`),
        Uint32Array.from({ length: 500_000 }, () => random.nextU32()),
      );
      await writeFile(join(source, 'round'), String(round));
      await restic(original, 'backup .');
    };
    const client = (async function* (): AsyncGenerator<string, never> {
      for (let round = 0; ; round++) {
        await save(round);
        yield String(round);
        // This copies the packs that are partly used, and deletes the old ones.
        await restic(original, 'forget --keep-last 1 --prune --max-unused 0');
      }
    })();
    // restic first derives its key, which can take longer than the backup. So this waits until it has locked the repository.
    const isLocked = async () => (await original.http.ask(dfsApi.ls, { prefix: 'restic/locks/' })).files.length > 0;
    const [rounds] = await statesDuring([client], 4, async () => {
      await expect.poll(isLocked, { interval: 10, timeout: 120_000 }).toBe(true);
      await original.run('backup', backups);
    });
    await original.destroy();

    for (const names of newClusters) {
      const restored = await startCluster(names, backups);
      await restic(restored, 'unlock --remove-all');
      await restic(restored, 'check --read-data');
      expect(rounds).toContain(await restic(restored, 'dump latest round'));
      await restored.destroy();
    }
  },
  drillMs,
);
