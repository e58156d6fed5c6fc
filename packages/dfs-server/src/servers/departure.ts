// Decommissioning of a file server: whether it may stop or lose its disk, how far its retirement is, and the removal of its
// record. The master of the store counts the affected versions (`dfs/src/master/departure.ts`); this file puts them into words.
import { plural, sanitizeText } from '@grp/core';
import type { DfsMeta } from '@grp/dfs';
import type { Registration } from '@grp/dfs/internal';
import type { DfsClient } from '@grp/dfs/node';
import type { Departure, Intent } from '@grp/dfs/protocol';
import { bytesText } from '@grp/host/api';
import type { Forgetting, Obstacle, RetireProgress } from '@grp/host/internal';

type Client = Pick<DfsClient, 'request'>;

const silentLeader = 'the leader of the file store does not respond';
const olderLeader = 'the leader of the file store has an older release, which cannot say where replicas are missing';

/** `older`: the leader does not know the request. Undefined: no leader has responded. */
async function askMaster(client: Client, node: string, intent: Intent): Promise<Departure | 'older' | undefined> {
  const reply = await client.request({ kind: 'repair-status', node, intent });
  return reply?.kind === 'repair-status-reply' ? (reply.departure ?? 'older') : undefined;
}

function namesText(names: readonly string[]): string {
  return names.map((one) => sanitizeText(one)).join(', ');
}

function corruptText({ corrupt = 0, names }: Departure): string {
  return `all replicas of ${plural(corrupt, 'file version')} are corrupt (such as ${namesText(names)}); restore them with "grp dfs restore", or give them up with "grp dfs rm --erase"`;
}

/** Why the node `name` may not stop now, or lose its disk. The list is empty if every version keeps enough replicas. */
export async function obstaclesTo(
  { client, meta }: { readonly client: Client; readonly meta: DfsMeta },
  name: string,
  intent: Exclude<Intent, 'retire'>,
): Promise<readonly Obstacle[]> {
  const departure = await askMaster(client, name, intent);
  if (departure === undefined) return [{ reason: silentLeader, isUnknown: true }];
  if (departure === 'older') return [{ reason: olderLeader, isUnknown: true }];
  const { versions, lastCopies, bytes, names, waitMs } = departure;
  if (versions === 0) return [];
  if (departure.corrupt !== undefined) return [{ reason: corruptText(departure) }];
  const parts = [
    ...(lastCopies > 0 ? [`${plural(lastCopies, 'file version')} would have no replica`] : []),
    ...(versions > lastCopies
      ? [`${plural(versions - lastCopies, 'file version')} would have fewer than a majority of replicas`]
      : []),
  ];
  const reason = `without ${name}, ${parts.join(', and ')} (${bytesText(bytes)}, such as ${namesText(names)})`;
  if (waitMs !== undefined) return [{ reason, waitMs }];
  const hasSingle = meta.state.blobs.groups().some(({ replicas, holders }) => replicas === 1 && holders.includes(name));
  const wayOut = hasSingle
    ? 'raise their replication factor with "grp dfs setrep 3"'
    : 'start the servers that are down, add one, or retire this node';
  return [{ reason: `${reason}; ${wayOut}` }];
}

/** Removes the record of a dead file server from the metadata. It is still there after the Raft group has removed the node. */
export async function forget(client: Client, { state }: DfsMeta, node: string): Promise<Forgetting> {
  if (!state.servers.has(node)) return { isRemoved: false };
  const reply = await client.request({ kind: 'forget-server', node });
  if (reply?.kind === 'done') return { isRemoved: true };
  const why = reply?.kind === 'failed' ? reply.message : silentLeader;
  return { isRemoved: false, obstacle: `the list of file servers still has ${node}: ${why}` };
}

/** The limit for servers that are down and have left the metadata's Raft group. Each client gets their records every few seconds. */
const replacedMax = 100;

/**
 * Forgets the replaced file servers that are too many, the oldest first. One that returns joins again with its replicas.
 * @param members the nodes of the servers of the metadata's Raft group. Their records show that they must not begin with an empty log
 */
export async function forgetReplaced(client: Client, meta: DfsMeta, members: readonly string[]): Promise<void> {
  const nodes = new Set(members);
  const replaced = [...meta.state.servers.values()].filter(({ id, up }) => !up && !nodes.has(id));
  for (const { id } of replaced.toSorted((a, b) => a.incarnation - b.incarnation).slice(0, -replacedMax)) {
    // The leader refuses while a server has an older release. The next node that joins tries again.
    if ((await forget(client, meta, id)).obstacle !== undefined) return;
  }
}

interface RetiringServer {
  readonly client: Client;
  readonly registration: Pick<Registration, 'setRetiring'>;
  readonly node: string;
}

/** The host takes 0 files as the end of a retirement. So until the master has confirmed the end, at least one file is left. */
function unconfirmed({ filesLeft = 0, bytesLeft = 0 } = {}): RetireProgress {
  return { filesLeft: Math.max(1, filesLeft), bytesLeft };
}

/** Begins, continues or cancels the move of this server's replicas, and returns what is left. The host calls it each second. */
export async function retire(
  { client, registration, node }: RetiringServer,
  name: string,
  { isCancelled }: { readonly isCancelled: boolean },
): Promise<RetireProgress> {
  if (name !== node) return { ...unconfirmed(), obstacle: `only ${name} itself can begin to move its files` };
  if (isCancelled) {
    registration.setRetiring(false);
    return { filesLeft: 0, bytesLeft: 0 };
  }
  const departure = await askMaster(client, name, 'retire');
  if (departure === undefined) return { ...unconfirmed(), obstacle: silentLeader };
  if (departure === 'older') return { ...unconfirmed(), obstacle: olderLeader };
  const { versions, bytes, serversMissing, isClosed } = departure;
  // Without enough other servers, puts need this one.
  registration.setRetiring(serversMissing === 0);
  const counted = { filesLeft: versions, bytesLeft: bytes };
  // Until the server is closed, a put can still add a replica.
  const left = isClosed && serversMissing === 0 ? counted : unconfirmed(counted);
  const obstacle = obstacleToRetiring(departure);
  return obstacle === undefined ? left : { ...left, obstacle };
}

function obstacleToRetiring(departure: Departure): string | undefined {
  const { serversMissing, corrupt, waitMs } = departure;
  if (serversMissing > 0) {
    return `the files need ${plural(serversMissing, 'more running server')} for a majority of their replicas`;
  }
  if (corrupt !== undefined) return corruptText(departure);
  return waitMs === undefined ? 'the other servers have no room for its files' : undefined;
}
