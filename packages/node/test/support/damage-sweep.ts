// Real nodes in this process. The files of the first one are corrupt, one in each case.
import { cp, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, join, relative } from 'node:path';
import { GrpError } from '@grp/core';
import { causeText } from '@grp/core/internal';
import { freePorts } from '@grp/testkit/free-ports';
import { until } from '@grp/testkit/until';
import { createNode, type Node } from '../../src/node.ts';
import { ask, dfsOptions, storedData, type StoredData, type StoringRole } from './damaged-roles.ts';

/** `refused`: the node has not started. `unreadable`: it runs, but refuses the stored files that nobody else has. */
export type Outcome = 'whole' | 'refused' | 'unreadable' | { readonly wrong: string };

export interface Harm {
  /** Below the data directory. */
  readonly file: string;
  readonly what: string;
  /** Undefined: the file is removed. */
  readonly bytes: Uint8Array | undefined;
}

const itemCount = 12;
/** Small segments, so that there are several, and a directory is quickly copied. */
const raftLog = { segmentBytes: 32_768, firstSegmentBytes: 32_768, entryBytesMax: 12_288, batchBytesMax: 4_096 };

/** Polls until the result is true, also after errors. If it never is, returns the last problem. */
async function lastingProblem(holds: () => Promise<boolean>): Promise<string | undefined> {
  let last: boolean | string = false;
  const poll = async (): Promise<boolean> => (last = await holds().catch(causeText)) === true;
  return until(poll).then(
    () => undefined,
    () => String(last || 'no error'),
  );
}

export class DamagedCluster {
  readonly #role: StoringRole;
  readonly #data: StoredData;
  readonly #root: string;
  readonly #ports: readonly number[];
  nodes: Node[] = [];
  #written = 0;

  constructor(role: StoringRole, root: string, ports: readonly number[]) {
    this.#role = role;
    this.#data = storedData[role]();
    this.#root = root;
    this.#ports = ports;
  }

  /** Running nodes with a snapshot, and entries after it. */
  static async open(role: StoringRole, count: 1 | 3): Promise<DamagedCluster> {
    const cluster = new DamagedCluster(role, await mkdtemp(join(tmpdir(), 'grp-damage-')), await freePorts(count, 10));
    await cluster.start();
    await cluster.write(itemCount / 2);
    if (role !== 'tracker') for (const node of cluster.nodes) await ask(node, '/v1/raft/snapshot', {});
    await cluster.write(itemCount / 2);
    return cluster;
  }

  /** The data directory of the first node. */
  get folder(): string {
    return join(this.#root, 'now', 'n0');
  }

  async start(): Promise<void> {
    const [role, addresses] = [this.#role, this.#ports.map((port) => `127.0.0.1:${port}`)];
    for (const [at, bind] of addresses.entries()) {
      const node = await createNode({
        roles: [role],
        name: `n${at}`,
        dataDir: join(this.#root, 'now', `n${at}`),
        bind,
        http: '127.0.0.1:0',
        preset: 'local',
        config: { joinRetryMinMs: 20, joinRetryMaxMs: 200 },
        onError: () => {},
        ...(role !== 'tracker' && { raftLog }),
        ...(addresses.length > 1 && { join: addresses, expect: addresses.length }),
        ...(role === 'dfs' && { roleOptions: { dfs: dfsOptions } }),
      });
      this.nodes.push(node);
    }
    await Promise.all(this.nodes.map((node) => node.start()));
    const ended = this.nodes.map(async (node) => Promise.reject(await node.closed));
    // A lone file server waits for its lost copies, but responds meanwhile.
    const serves = async (node: Node): Promise<boolean> =>
      node.status().ready ||
      (role === 'dfs' && this.#isAlone && (await ask(node, '/v1/dfs/store'))['incarnation'] !== 0);
    const ready = lastingProblem(async () => (await Promise.all(this.nodes.map(serves))).every(Boolean));
    if ((await Promise.race([ready, ...ended])) === undefined) return;
    throw new Error(`not ready: ${JSON.stringify(this.nodes.map((node) => node.status().notReady))}`);
  }

  async stop(): Promise<void> {
    await Promise.allSettled(this.nodes.splice(0).map((node) => node.stop({ leave: false })));
  }

  async write(count: number): Promise<void> {
    for (const end = this.#written + count; this.#written < end; this.#written++) {
      const problem = await lastingProblem(() => this.#data.write(this.nodes, this.#written).then(() => true));
      if (problem !== undefined) throw new Error(`${this.#role} stores nothing: ${problem}`);
    }
  }

  /** Stops the nodes and keeps their directories. Returns each file of the first one with flipped bits, zeros up to its end, cut short, and removed. */
  async harms(): Promise<readonly Harm[]> {
    // Outside the log of raft, damage in the last write looks like a power cut, so nobody asks for it.
    await this.write(1);
    this.#written--;
    await this.stop();
    await cp(join(this.#root, 'now'), join(this.#root, 'whole'), { recursive: true });
    const harms: Harm[] = [];
    for (const file of await this.files()) {
      const bytes = await readFile(join(this.folder, file));
      const used = bytes.findLastIndex((byte) => byte !== 0) + 1;
      const places = [3, 43, 83, ...[0.2, 0.4, 0.6, 0.8].map((share) => Math.floor(share * used)), used - 2];
      for (const at of new Set(places.filter((one) => one >= 0 && one < used))) {
        harms.push({ file, what: `flipped at ${at}`, bytes: bytes.with(at, (bytes[at] as number) ^ 1) });
      }
      for (const at of new Set(used === 0 ? [] : [0, used >> 1])) {
        harms.push({ file, what: `zeros from ${at}`, bytes: Uint8Array.from(bytes).fill(0, at) });
      }
      for (const size of new Set(bytes.length === 0 ? [] : [0, used >> 1])) {
        harms.push({ file, what: `cut to ${size}`, bytes: bytes.subarray(0, size) });
      }
      harms.push({ file, what: 'removed', bytes: undefined });
    }
    return harms;
  }

  /** The files of the first node. */
  async files(): Promise<readonly string[]> {
    const entries = await readdir(this.folder, { recursive: true, withFileTypes: true });
    return entries.flatMap((one) => (one.isFile() ? relative(this.folder, join(one.parentPath, one.name)) : []));
  }

  /** Starts all nodes from the kept directories, with this damage. */
  async outcomeOf({ file, bytes }: Harm): Promise<Outcome> {
    await rm(join(this.#root, 'now'), { recursive: true });
    await cp(join(this.#root, 'whole'), join(this.#root, 'now'), { recursive: true });
    const path = join(this.folder, file);
    await (bytes === undefined ? rm(path, { recursive: true }) : writeFile(path, bytes));
    try {
      await this.start();
      return await this.outcome();
    } catch (cause) {
      const name = bytes === undefined ? basename(file).replace(/^[\d-]+\.snapshot/, '*.snapshot') : basename(file);
      return cause instanceof GrpError && cause.message.includes(name) ? 'refused' : { wrong: causeText(cause) };
    } finally {
      await this.stop();
    }
  }

  /** Whether the first node has everything that was written. */
  async outcome(): Promise<Outcome> {
    let isRefused = false;
    for (let item = 0; item < this.#written; item++) {
      const problem = await lastingProblem(async () => {
        const found = await this.#data.read(this.nodes[0] as Node, item, this.#isAlone);
        isRefused ||= found === 'refused' && this.#isAlone;
        return found === 'whole' || (found === 'refused' && this.#isAlone);
      });
      if (problem !== undefined) return { wrong: `it is ready without item ${item}: ${problem}` };
    }
    return isRefused ? 'unreadable' : 'whole';
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
    await rm(this.#root, { recursive: true, force: true });
  }

  get #isAlone(): boolean {
    return this.#ports.length === 1;
  }
}
