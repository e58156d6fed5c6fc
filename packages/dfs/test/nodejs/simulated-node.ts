// One node of a file store on a simulated host, connected as the role dfs connects it: the real Raft server with its founding,
// the metadata service, the file server with its registration and record, and the node's own client.
import { silentLogger } from '@grp/core';
import { sleep } from '@grp/core/internal';
import type { Host } from '@grp/sim';
import { simulatedFolder, simulatedServer } from '@grp/testkit/simulated-raft';
import { recoverFolder, servicePorts } from '@grp/testkit/simulated-service';
import { simulatedSystem, type LevelMarks } from '@grp/testkit/simulated-system';
import { createMetaService, DfsMeta } from '../../src/index.ts';
import { DfsClient, fileServerOrders, Peers, transferConfig } from '../../src/nodejs/index.ts';
import { InlineWriter } from '../../src/nodejs/store/inline-writer.ts';
import { withGate } from '../../src/nodejs/net/cluster.ts';
import { NodeGate } from '../../src/nodejs/server/node-gate.ts';
import { UnnamedContent, type SmallFile } from '../../src/nodejs/server/unnamed-content.ts';
import { declareAllDown } from '../../src/meta/meta.ts';
import { openSimulated } from './simulated-folder.ts';
import { startFileServer } from './simulated-server.ts';
import type { LocalClientOptions } from '../../src/nodejs/client/options.ts';

const ports = { raft: 7_950, dfs: 7_952 } as const;
/** The parts of a data directory. */
export const paths = { metadata: 'raft/', content: 'dfs/', mark: 'dfs-names-lost' } as const;

const group = 'dfs-meta';
const metadataPath = `/raft/${group}`;
const transfer = { stallMs: 2_000, dialMs: 500, requestMs: 2_000 };
const master = { graceMs: 1_000, settleMs: 200, copyTimeoutMs: 2_000, retryMs: 200, orphanGraceMs: 2_000 };
/** Few, so that a master soon has old content without a name deleted at once. */
const limits = { tombstonesMax: 16 };
const log = { firstSegmentBytes: 32_768, entryBytesMax: 12_288, batchBytesMax: 4_096 };
/** A node reports its content after each scrub. */
const reportMs = 1_200;
const membershipMs = 250;

/** How a node finds the others. */
export interface Surroundings {
  readonly name: string;
  readonly marks: LevelMarks;
  /** The machines of the running nodes of its deployment, by the name of the node, as the membership knows them. */
  readonly members: () => ReadonlyMap<string, string>;
  /** The machines at the addresses of `--join`. */
  readonly seeds: () => readonly string[];
  readonly addressOf: (machine: string, port: number) => string;
  readonly onFatal: (cause: unknown) => void;
}

export type SimulatedNode = Awaited<ReturnType<typeof startNode>>;

function fileOn(host: Host, path: string): SmallFile {
  const system = simulatedSystem(host, new Map());
  return {
    path,
    read: () => system.readText(path),
    write: (text) => system.replaceFile(path, text),
    remove: () => system.removeFile(path),
  };
}

function recordOn(host: Host): SmallFile {
  return fileOn(host, `${paths.content}grp-store.json`);
}

function machineOf(meta: DfsMeta) {
  return {
    apply: (entry: Uint8Array, index: number) => meta.apply(entry, index),
    snapshot: () => meta.snapshot(),
    restore: (bytes: Uint8Array) => meta.restore(bytes),
  };
}

/** The Raft server of the metadata. @param onChange its role or its readiness may have changed */
function openGroup(host: Host, around: Surroundings, meta: DfsMeta, onChange: () => void) {
  const { name, marks, members, seeds, addressOf, onFatal } = around;
  const contacts = (): readonly string[] =>
    [...new Set([...seeds(), ...members().values()])].flatMap((one) =>
      one === host.name ? [] : addressOf(one, ports.raft),
    );
  return simulatedServer(
    { ...host, name },
    {
      streams: host.streams(ports.raft),
      marks,
      path: metadataPath,
      nodes: () => Array.from(members(), ([node, machine]) => [node, addressOf(machine, ports.raft)] as const),
      founder: { expect: 3, hasSeeds: true },
      ports: {
        surroundings: () => ({ contacts: contacts(), seeds: contacts() }),
        onFatal,
        onEvent: onChange,
        onPoll: onChange,
      },
      server: { group, stateMachine: machineOf(meta), voters: { min: 3, max: 5 }, log },
    },
  );
}

function watchMembers({ clock }: Host, { members }: Surroundings) {
  const up = (): readonly string[] => [...members().keys()];
  function onChange(listener: () => void): () => void {
    const check = (before: string): void => {
      const now = up().join();
      if (now !== before) listener();
      clock.wakeAt(clock.now() + membershipMs, () => check(now));
    };
    check(up().join());
    return () => {};
  }
  return { up, onChange };
}

/** Resolves when the content is read. The log opens in the background. */
export async function startNode(host: Host, around: Surroundings) {
  const { clock, random } = host;
  const { name, members, addressOf, onFatal } = around;
  const store = await openSimulated({ ...host, disk: simulatedSystem(host, new Map()).openDisk('/dfs') });
  const meta = new DfsMeta(limits);
  const raft = openGroup(host, around, meta, () => service.leadershipChanged());
  const { server } = raft;

  function leaderAddress(): string | undefined {
    const leader = server.isServing ? server.status()?.leader : undefined;
    if (leader === undefined) return undefined;
    const node = server.manager.nodeOf(leader);
    const machine = members().get(node);
    return machine === undefined ? meta.state.servers.get(node)?.address : addressOf(machine, ports.dfs);
  }

  const { log: replicated, ownStore, mayBeStranger } = servicePorts(server, clock, leaderAddress);
  const nameFor = () => {
    const lineage = server.identity?.lineage ?? (meta.state.servers.size > 0 ? '' : undefined);
    return { label: '', lineage, isFork: false };
  };
  const gate = new NodeGate(
    { nameFor, storeName: () => server.manager.storeName, ownStore: ownStore.expected },
    silentLogger,
  );
  const streams = withGate(host.streams(ports.dfs), gate);
  const orders = fileServerOrders(new Peers({ streams, config: transferConfig.resolve(transfer), node: name, clock }));
  const membership = watchMembers(host, around);
  const service = createMetaService({ meta, log: replicated, membership, orders, clock, random, onFatal, master });

  const mark = fileOn(host, paths.mark);
  const identity = { storeName: ownStore.name, serverId: () => server.identity?.id };
  const unnamed = new UnnamedContent({ record: recordOn(host), mark, ...identity, store, meta, logger: silentLogger });
  const incarnation = (): number => registration.incarnation;
  const client = new DfsClient({
    servers: [],
    local: (request) => files.answer(request),
    config: { putTimeoutMs: 3_000, getTimeoutMs: 3_000 },
    near: name,
    logger: silentLogger,
    streams,
    store,
    incarnation,
    clock,
    random,
    transfer,
    onFatal,
  } as LocalClientOptions);
  const ask: Parameters<typeof startFileServer>[1]['ask'] & {} = async (request) =>
    mayBeStranger() ? undefined : client.request(request);
  const answer: typeof service.answer = (request) => service.answer(request);
  const started = startFileServer(host, { node: name, meta, store, streams, answer, ask, unnamed, config: transfer });
  const { registration, server: files } = started;
  const inline = new InlineWriter({
    node: name,
    meta,
    store,
    clock,
    incarnation,
    ask,
    mayBeWrongDisk: () => unnamed.isKeeping,
    logger: silentLogger,
  });

  const scrub = async (): Promise<void> => {
    for (;;) await sleep(clock, reportMs).then(() => registration.report());
  };
  raft.start().catch(onFatal);
  scrub().catch(onFatal);
  const stop = (): Promise<unknown> => Promise.all([registration.stop(), inline.close(), raft.stop()]);
  return { server, meta, store, registration, unnamed, mark, client, stop };
}

/** As `grp raft recover` on a stopped node. */
export async function recoverNode(host: Host, marks: LevelMarks): Promise<void> {
  const meta = new DfsMeta(limits);
  await recoverFolder(simulatedFolder(host, group, marks, metadataPath), machineOf(meta), () => declareAllDown(meta));
  await renewRecord(host);
}

/** As the offline commands that give the content to another store. */
export function renewRecord(host: Host): Promise<void> {
  return recordOn(host).remove();
}
