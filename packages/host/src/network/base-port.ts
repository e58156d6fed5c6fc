// Chooses the base port of a server when the cluster file puts several servers on the same host (its "neighbours").
//
// Their "usual" base ports are 8 apart, in the order of the file: 7946, 7954, 7962 and so on. But the offsets of the
// roles go up to 8, so the kv port (+8) of one server is the swim port (+0) of the next. The file does not say which
// roles a server runs, so this collision shows only when the servers start. A server whose usual ports collide moves to
// a "spare" base port, and records that in its data directory, so that its address stays the same after a restart.
//
// For example, take the servers a, b and c. If a runs kv on 7954, b moves to 7994. It uses 7994 again next time, even
// if it then starts before a.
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

/** The position of a server among the servers on its host. */
interface Place {
  readonly own: ClusterServer;
  /** All servers on this host, including `own`, in the order of the file. */
  readonly neighbours: readonly ClusterServer[];
  /** The base address that follows from this position. */
  readonly usual: HostPort;
}

/** The ports that the roles of a server need. */
export interface PortNeeds {
  /** The port offsets of the roles that get no address from the cluster file. */
  readonly offsets: readonly number[];
  /** Which of the two addresses in its entry of the cluster file the server listens on. */
  readonly listed: readonly ('peer' | 'client')[];
  readonly isFree: (host: string, port: number) => Promise<boolean>;
}

/** Finds the position of the server with this name. Returns undefined if the cluster file does not list it. */
export function placeOf(cluster: readonly ClusterServer[], name: string | undefined): Place | undefined {
  const own = cluster.find(({ id }) => id === name);
  if (own === undefined) return undefined;

  const { host } = parseAddress(own.peer);
  const neighbours = cluster.filter(({ peer }) => parseAddress(peer).host === host);
  return { own, neighbours, usual: { host, port: defaultPort + neighbours.indexOf(own) * usualStep } };
}

/**
 * Returns the usual base address of a server, or a spare one if it has stored one or its usual ports collide. The spare
 * ports lie above the usual ports of all neighbours.
 */
export async function chooseBase(place: Place, needs: PortNeeds, dataDir: string | undefined): Promise<HostPort> {
  const { own, neighbours, usual } = place;
  const { host } = usual;
  const stored = await storedPort(dataDir, usual);
  if (stored !== undefined) return { host, port: stored };

  const listed = neighbours.flatMap((server) => needs.listed.map((kind) => parseAddress(server[kind])));
  const collidesWithFile = (base: number): boolean =>
    listed.some((address) => address.host === host && needs.offsets.includes(address.port - base));
  if (!collidesWithFile(usual.port) && !(await collidesWithNeighbour(place, needs))) return usual;

  let port = defaultPort + (neighbours.length + 1) * usualStep + neighbours.indexOf(own) * spareStep;
  while (collidesWithFile(port)) port += neighbours.length * spareStep;
  return { host, port };
}

/**
 * Whether a port that this server has in common with a neighbour is already in use. That can be its base port, which is
 * the previous server's port at offset 8, or a port at offset 8 or more, which lies in the next server's range.
 */
async function collidesWithNeighbour(
  { own, neighbours, usual }: Place,
  { offsets, isFree }: PortNeeds,
): Promise<boolean> {
  const shared = offsets.filter((offset) =>
    offset < usualStep ? offset === 0 && own !== neighbours[0] : own !== neighbours.at(-1),
  );
  const areFree = await Promise.all(shared.map((offset) => isFree(usual.host, usual.port + offset)));
  return areFree.includes(false);
}

/**
 * Returns the spare base port that an earlier start has stored. It is ignored if the server's usual port has changed
 * since, which happens when the server gets another position in the cluster file.
 */
async function storedPort(dataDir: string | undefined, usual: HostPort): Promise<number | undefined> {
  if (dataDir === undefined) return undefined;
  // Ignore read errors. If the data directory is unusable, a later step of the start reports that.
  const text = await readOwnText(join(dataDir, fileName), 4_096).catch(() => '');
  const { schema: found, insteadOf, port } = parseRecord(text ?? '') ?? {};
  const isPort = typeof port === 'number' && Number.isInteger(port) && port > 0 && port <= 65_535;
  return found === schema && insteadOf === usual.port && isPort ? port : undefined;
}

/** If the node has moved to a new spare base port, stores that port for the next start and logs a warning. */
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
