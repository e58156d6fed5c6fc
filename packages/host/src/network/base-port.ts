// The base ports of several servers of one cluster file on one host.
//
// Their usual ones are 8 apart, so kv (+8) of one server meets swim (+0) of the next. The file names no roles, so only a start
// shows this. Invariant: a server leaves its usual ports only if they collide, and then keeps its spare ones. Example: a runs
// kv at 7954. So b takes 7994, and does so again if it starts before a the next time.
import { join } from 'node:path';
import { parseAddress, parseRecord, problemOf, type HostPort } from '@grp/core';
import type { ClusterServer } from '@grp/core/cluster-file';
import { readOwnText, writeAtomically, type DataDir } from '../data/data-dir.ts';
import type { ResolvedOptions } from '../options/options.ts';
import { defaultPort } from '../roles/membership.ts';

const usualStep = 8;
const spareStep = 16;
const fileName = 'base-port.json';
const schema = 'grp.node.base-port/1';

/** The place of a server among those of its host. */
interface Place {
  readonly own: ClusterServer;
  /** With the server itself, in the order of the file. */
  readonly neighbours: readonly ClusterServer[];
  readonly usual: HostPort;
}

/** The ports that the roles of a server need. */
export interface PortNeeds {
  /** Of the roles whose ports the file does not name. */
  readonly offsets: readonly number[];
  /** The addresses of the file at which its roles listen. */
  readonly listed: readonly ('peer' | 'client')[];
  readonly isFree: (host: string, port: number) => Promise<boolean>;
}

/** Undefined: the file does not name this server. */
export function placeOf(cluster: readonly ClusterServer[], name: string | undefined): Place | undefined {
  const own = cluster.find(({ id }) => id === name);
  if (own === undefined) return undefined;

  const { host } = parseAddress(own.peer);
  const neighbours = cluster.filter(({ peer }) => parseAddress(peer).host === host);
  return { own, neighbours, usual: { host, port: defaultPort + neighbours.indexOf(own) * usualStep } };
}

/** The usual base address of a server, or its spare one, which lies above the usual ports of all. */
export async function chooseBase(place: Place, needs: PortNeeds, dataDir: string | undefined): Promise<HostPort> {
  const { own, neighbours, usual } = place;
  const { host } = usual;
  const stored = await storedPort(dataDir, usual);
  if (stored !== undefined) return { host, port: stored };

  const listed = neighbours.flatMap((server) => needs.listed.map((kind) => parseAddress(server[kind])));
  const meetsFile = (base: number): boolean =>
    listed.some((address) => address.host === host && needs.offsets.includes(address.port - base));
  if (!meetsFile(usual.port) && !(await meetsNeighbour(place, needs))) return usual;

  let port = defaultPort + (neighbours.length + 1) * usualStep + neighbours.indexOf(own) * spareStep;
  while (meetsFile(port)) port += neighbours.length * spareStep;
  return { host, port };
}

/** Whether a port is in use that the server before or after this one may claim, too. */
async function meetsNeighbour({ own, neighbours, usual }: Place, { offsets, isFree }: PortNeeds): Promise<boolean> {
  const shared = offsets.filter((offset) =>
    offset < usualStep ? offset === 0 && own !== neighbours[0] : own !== neighbours.at(-1),
  );
  const areFree = await Promise.all(shared.map((offset) => isFree(usual.host, usual.port + offset)));
  return areFree.includes(false);
}

/** It counts only while the server has the same place in the file. */
async function storedPort(dataDir: string | undefined, usual: HostPort): Promise<number | undefined> {
  if (dataDir === undefined) return undefined;
  const text = await readOwnText(join(dataDir, fileName), 4_096).catch(() => ''); // the start reports the directory
  const { schema: found, insteadOf, port } = parseRecord(text ?? '') ?? {};
  const isPort = typeof port === 'number' && Number.isInteger(port) && port > 0 && port <= 65_535;
  return found === schema && insteadOf === usual.port && isPort ? port : undefined;
}

/** Stores the base port if it is a spare one. */
export async function keepSpareBase(
  { given, cluster, base, logger }: Pick<ResolvedOptions, 'given' | 'cluster' | 'base' | 'logger'>,
  dataDir: DataDir,
): Promise<void> {
  const usual = given.bind === undefined ? placeOf(cluster, given.name)?.usual : undefined;
  if (usual === undefined || [0, usual.port, await storedPort(dataDir.folder, usual)].includes(base.port)) return;

  const file = dataDir.file(fileName);
  const ports = { port: base.port, insteadOf: usual.port };
  const hint = await writeAtomically(file, `${JSON.stringify({ schema, ...ports })}\n`).then(
    () => `It keeps this port until you give --bind or delete ${file}.`,
    (cause: unknown) => `To keep this port, give --bind. ${file} cannot be written: ${problemOf(cause)}.`,
  );
  logger.log('warn', 'node.base-port-moved', { ...ports, hint });
}
