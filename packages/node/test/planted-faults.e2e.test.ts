// Ten faults on real nodes. For each, the first line that an operator reads names the cause, the time and a command.
import { randomBytes } from 'node:crypto';
import { readFile, mkdtemp, open, readdir, rename, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { LastResponses, findingText, summarize, type ClusterOverview } from '@grp/console-server/api';
import { systemClock, systemRandom, type Clock } from '@grp/core';
import { openJobs } from '@grp/jobs';
import type { Kv } from '@grp/kv';
import { freeAddress } from '@grp/testkit/free-ports';
import { injectFaults, nodeAead, openNetwork, resolveSeeds } from '@grp/transport-udp';
import { isLong } from '@grp/testkit/long';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import type { Node } from '../src/node.ts';
import type { NodeOptions } from '../src/options.ts';
import { assembleNode } from './support/assemble.ts';
import { get, post, useKey } from './support/http-client.ts';
import { seedOf } from './support/real-nodes.ts';

const longWait = { timeout: 60_000, interval: 200 };
const time = String.raw`since \d\d:\d\d:\d\d`;

/** The clock of a host that can be set wrong, or be too busy to run timers in time. */
class HostClock implements Clock {
  readonly #real = systemClock();
  aheadMs = 0;
  lateMs = 0;

  now = () => this.#real.now();
  wallMs = () => this.#real.wallMs() + this.aheadMs;
  wakeAt = (at: number, callback: () => void) => this.#real.wakeAt(at + this.lateMs, callback);
}

const started: Node[] = [];
const stopAll = () => Promise.all(started.splice(0).map((node) => node.stop({ leave: false })));
afterAll(stopAll);

async function start(options: NodeOptions, clock: Clock = systemClock()): Promise<Node> {
  const config = { joinRetryMinMs: 20, joinRetryMaxMs: 200, diskCheckMs: 3_000, dfsScrubIntervalMs: 500 };
  const node = await assembleNode(
    { bind: '127.0.0.1:0', http: '127.0.0.1:0', preset: 'local', startCommand: 'start {name}', ...options, config },
    {
      clock,
      random: systemRandom(),
      aead: nodeAead(),
      openNetwork,
      injectFaults,
      resolveSeeds,
    },
  );
  started.push(node);
  await node.start();
  return node;
}

/** What the first line of the console and of `grp top` says, as this node sees the cluster. */
async function firstLine(node: Node): Promise<string> {
  const { findings } = (await get(node, '/v1/cluster/overview')).body as unknown as ClusterOverview;
  const [first] = findings;
  return first === undefined ? '' : findingText(first, (ms) => new Date(ms).toISOString().slice(11, 19));
}

describe('three servers with files and jobs', () => {
  let dir: string;
  let nodes: readonly [Node, Node, Node];
  const clock = new HostClock();

  beforeAll(async () => {
    dir = await mkdtemp(join(tmpdir(), 'grp-faults-'));
    const options = { roles: ['dfs', 'kv'], expect: 3 } as const;
    const a = await start({ ...options, name: 'a', dataDir: join(dir, 'a') });
    const [b, c] = await Promise.all([
      start({ ...options, name: 'b', dataDir: join(dir, 'b'), join: [seedOf(a)] }),
      start({ ...options, name: 'c', dataDir: join(dir, 'c'), join: [seedOf(a)] }, clock),
    ]);
    nodes = [a, b, c];
    const line = 'All 3 nodes work. The cluster tolerates 1 failure.';
    await vi.waitFor(async () => {
      if ((await firstLine(a)) !== line) throw new Error(await firstLine(a));
    }, longWait);
  }, 120_000);
  afterAll(async () => {
    await stopAll();
    await rm(dir, { recursive: true, force: true });
  });

  test('a full disk', async () => {
    const file = join(dir, 'b', 'disk-check');
    // In one step, because the node may create the file at any moment.
    await symlink('/dev/full', `${file}.new`);
    await rename(`${file}.new`, file);
    await expect
      .poll(() => firstLine(nodes[0]))
      .toMatch(
        new RegExp(
          `^b is unable to store data ${time}: .*the disk is full.* On b, find what fills the disk:\n {2}df -h /`,
          'i',
        ),
      );
    await rm(file);
    await expect.poll(() => firstLine(nodes[0])).toMatch(/^All 3/);
  });

  test('a job that fails', async () => {
    const jobs = openJobs(nodes[1].kv as Kv, { host: 'b', onError: () => {} });
    jobs.schedule('invoices', { cron: 'every 1 second' }, () => {
      throw new Error('no paper');
    });
    await expect
      .poll(() => firstLine(nodes[0]))
      .toMatch(
        new RegExp(
          `^The job invoices fails ${time}: no paper on b\\. .*:\n {2}grp job runs invoices --node 127.0.0.1:\\d+$`,
        ),
      );
    await expect
      .poll(async () => (await get(nodes[0], '/v1/cluster/overview')).body['incidents'])
      .toContainEqual(expect.objectContaining({ title: 'The job invoices fails' }));
    await jobs.close();
    await post(nodes[0], '/v1/jobs/invoices', { action: 'remove' });
  });

  test('a clock that is wrong, and an old version', async () => {
    const documents = (await get(nodes[0], '/v1/cluster/nodes')).body as {
      nodes: { name: string; documents: object }[];
    };
    const old = documents.nodes.map((node) => {
      const { 'node.status': status } = node.documents as { 'node.status': object };
      const version = node.name === 'b' ? '0.10.0' : '0.11.0';
      return { ...node, documents: { ...node.documents, 'job.ls': {}, 'node.status': { ...status, version } } };
    });
    const { findings } = summarize(new LastResponses().take({ nodes: old }, Date.now()));
    expect(findings.map((one) => findingText(one, () => '03:04:07'))[0]).toBe(
      'b runs the old version 0.10.0 since 03:04:07: others run 0.11.0. Install 0.11.0 on b, and restart there:\n  start b',
    );
    clock.aheadMs = 5_400_000;
    await expect
      .poll(() => firstLine(nodes[0]))
      .toMatch(new RegExp(`^The clock of c is 90 min ahead of the others ${time}\\. .*:\n {2}sudo timedatectl`));
    clock.aheadMs = 0;
  });

  test.runIf(isLong)('a host that is too slow', async () => {
    clock.lateMs = 500;
    await expect
      .poll(() => firstLine(nodes[0]))
      .toMatch(new RegExp(`^The host of c is too slow ${time}: .* ms late .*:\n {2}top `));
    clock.lateMs = 0;
  });

  test('a file server with corrupt blocks', async () => {
    const body = randomBytes(300_000);
    const stored = await fetch(`${nodes[0].http}/v1/dfs/files/big`, { method: 'PUT', body });
    expect(stored.status).toBeLessThan(300);
    expect(await flip(join(dir, 'c', 'dfs'), body.subarray(1_000, 1_032))).toBe(true);
    await expect
      .poll(() => firstLine(nodes[0]))
      .toMatch(new RegExp(`^c has corrupt files ${time}: 1 replica was corrupt .*:\n {2}sudo dmesg`));
  });

  test('a log without a leader, and a lost majority', async () => {
    const ports = nodes.map((node) => `127.0.0.1:${node.status().ports.raft}`);
    for (const node of nodes) await post(node, '/v1/node/faults', { block: ports });
    const logs = 'No writes to the file store and the key-value store';
    await expect
      .poll(() => firstLine(nodes[0]))
      .toMatch(
        new RegExp(
          `^${logs} ${time}: 3 of 3 servers running\\. Reads fail.* A majority runs, .*:\n {2}grp doctor --peer 1`,
        ),
      );
    for (const node of nodes) await post(node, '/v1/node/faults', { block: [] });
    await expect.poll(() => firstLine(nodes[0])).not.toMatch(/^No writes/);
    await Promise.all([nodes[1], nodes[2]].map((node) => node.stop({ leave: false })));
    await expect
      .poll(() => firstLine(nodes[0]))
      .toMatch(
        new RegExp(`^${logs} ${time}: 1 of 3 servers running\\. Reads fail.* Start one of b and c:\n {2}start b$`),
      );
  });
});

/** Changes a byte of a text in a file of a directory. */
async function flip(folder: string, text: Buffer): Promise<boolean> {
  for (const entry of await readdir(folder, { recursive: true, withFileTypes: true })) {
    if (!entry.isFile()) continue;
    const file = await open(join(entry.parentPath, entry.name), 'r+');
    const at = (await file.readFile()).indexOf(text);
    if (at >= 0) await file.write(Buffer.from([(text[0] as number) ^ 1]), 0, 1, at);
    await file.close();
    if (at >= 0) return true;
  }
  return false;
}

test('a node with another key', async () => {
  const dir = await temporaryFolder();
  const keyFile = async (name: string) => {
    const file = join(dir, name);
    await writeFile(file, randomBytes(32).toString('base64'), { mode: 0o600 });
    return file;
  };
  const [usual, other] = [await keyFile('usual'), await keyFile('other')];
  const a = await start({ roles: ['swim'], name: 'a', keyFile: usual });
  useKey(a, Buffer.from(await readFile(usual, 'utf8'), 'base64'));
  await start({ roles: ['swim'], name: 'b', keyFile: usual, join: [seedOf(a)] });
  const [bind, http] = [await freeAddress(), await freeAddress()];
  const c = await start({ roles: ['swim'], name: 'c', keyFile: usual, join: [seedOf(a)], bind, http });
  await expect.poll(() => firstLine(a)).toMatch(/^All 3/);
  await c.stop({ leave: false });
  await start({ roles: ['swim'], name: 'c', keyFile: other, join: [seedOf(a)], bind, http });
  const line = new RegExp(
    `^c has another cluster key ${time}\\. .* Copy the key file of a to c, and restart there:\n {2}start c$`,
  );
  await expect.poll(() => firstLine(a)).toMatch(line);
});

test.runIf(isLong)('a server whose directory has another group', async () => {
  const dir = await temporaryFolder();
  onTestFinished(async () => void (await stopAll())); // before their directory is removed
  const roles = ['swim', 'raft'] as const;
  const a = await start({ roles, name: 'a', dataDir: join(dir, 'a') });
  const alone = await start({ roles, name: 'd', dataDir: join(dir, 'd') });
  await expect.poll(() => alone.status().ready).toBe(true);
  await alone.stop();
  await start({ roles, name: 'd', dataDir: join(dir, 'd'), join: [seedOf(a)] });
  const advice = `has another Raft group raft than a; .*\\n {2}grp node set-aside --data-dir ${dir}/d --group raft$`;
  await expect.poll(() => firstLine(a)).toMatch(new RegExp(`^d is not ready \\(raft\\) ${time}: \\S+ ${advice}`));
});
