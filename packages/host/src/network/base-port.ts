// Finds the base port of a server that has a cluster file but no option `bind`.
//
// The servers that the file puts on one host have base ports 8 apart, in the order of the file: 7946, 7954, 7962 and so
// on. But the offsets of the roles go up to 8, so the kv port (+8) of one server is the swim port (+0) of the next. A
// server that finds such a port taken does not start.
//
// A data directory may hold a `base-port.json` with another port, by which the cluster knows the server. That port then
// applies. Nothing writes this file any more.
import { join } from 'node:path';
import { GrpError, type HostPort } from '@grp/core';
import { parseAddress, parseRecord } from '@grp/core/internal';
import { readOwnText } from '../data/data-dir.ts';
import { defaultPort } from '../roles/membership.ts';
import type { ClusterServer } from './cluster-file.ts';

const step = 8;

/** Returns the base address that follows from a server's position, or undefined if the cluster file does not list it. */
export function usualBase(cluster: readonly ClusterServer[], name: string | undefined): HostPort | undefined {
  const own = cluster.find(({ id }) => id === name);
  if (own === undefined) return undefined;

  const { host } = parseAddress(own.peer);
  const onSameHost = cluster.filter(({ peer }) => parseAddress(peer).host === host);
  return { host, port: defaultPort + onSameHost.indexOf(own) * step };
}

/**
 * Returns the base address that the data directory stores in place of `usual`, if any. It is ignored if the server's
 * usual port has changed since, which happens when the server gets another position in the cluster file.
 */
export async function storedBase(dataDir: string | undefined, usual: HostPort): Promise<HostPort | undefined> {
  if (dataDir === undefined) return undefined;
  // Ignore read errors. If the data directory is unusable, a later step of the start reports that.
  const text = await readOwnText(join(dataDir, 'base-port.json'), 4_096).catch(() => '');
  const { schema, insteadOf, port } = parseRecord(text ?? '') ?? {};
  const isPort = typeof port === 'number' && Number.isInteger(port) && port > 0 && port <= 65_535;
  return schema === 'grp.node.base-port/1' && insteadOf === usual.port && isPort ? { ...usual, port } : undefined;
}

/** Replaces the hint of an error about a taken port with advice for a server of a cluster file. */
export function withCollisionHint(error: unknown): unknown {
  if (!(error instanceof GrpError)) return error;
  const { code, kind, message, context, cause } = error;
  const hint = `Stop the process that has the port. If the cluster file does not list this port, you can instead give this server another base port with --bind HOST:PORT. Servers on one host otherwise have base ports ${step} apart, which is too close for kv beside swim.`;
  return new GrpError({ code, kind, message, hint, context, cause });
}
