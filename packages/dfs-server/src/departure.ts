// What the role dfs says about a node that is to stop, lose its disk or retire. The master of the store decides.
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
async function ask(client: Client, node: string, intent: Intent): Promise<Departure | 'older' | undefined> {
  const reply = await client.request({ kind: 'repair-status', node, intent });
  return reply?.kind === 'repair-status-reply' ? (reply.departure ?? 'older') : undefined;
}

function corruptText({ corrupt = 0, names }: Departure): string {
  const examples = names.map((one) => sanitizeText(one)).join(', ');
  return `all replicas of ${plural(corrupt, 'file version')} are corrupt (such as ${examples}); restore them with "grp dfs restore", or give them up with "grp dfs rm --erase"`;
}

/** See `RunningRole`. */
export async function obstaclesTo(
  { client, meta }: { readonly client: Client; readonly meta: DfsMeta },
  name: string,
  intent: Exclude<Intent, 'retire'>,
): Promise<readonly Obstacle[]> {
  const departure = await ask(client, name, intent);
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
  const examples = names.map((one) => sanitizeText(one)).join(', ');
  const reason = `without ${name}, ${parts.join(', and ')} (${bytesText(bytes)}, such as ${examples})`;
  if (waitMs !== undefined) return [{ reason, waitMs }];
  const hasSingle = meta.state.blobs.groups().some(({ replicas, holders }) => replicas === 1 && holders.includes(name));
  const wayOut = hasSingle
    ? 'raise their replication factor with "grp dfs setrep 3"'
    : 'start the servers that are down, add one, or retire this node';
  return [{ reason: `${reason}; ${wayOut}` }];
}

/** See `RunningRole`. The record of a file server stays also after the Raft group has removed its node. */
export async function forget(client: Client, { state }: DfsMeta, node: string): Promise<Forgetting> {
  if (!state.servers.has(node)) return { isRemoved: false };
  const reply = await client.request({ kind: 'forget-server', node });
  if (reply?.kind === 'done') return { isRemoved: true };
  const why = reply?.kind === 'failed' ? reply.message : silentLeader;
  return { isRemoved: false, obstacle: `the list of file servers still has ${node}: ${why}` };
}

/**
 * File servers that are down and have left the metadata's Raft group. Each client gets their records every few seconds.
 */
const replacedMax = 100;

/**
 * Forgets the replaced file servers that are too many, the oldest first. One that returns joins again with its
 * replicas.
 * @param members the nodes of the servers of the metadata's Raft group. Their records show that they must not begin with an empty log
 */
export async function forgetReplaced(client: Client, meta: DfsMeta, members: readonly string[]): Promise<void> {
  const nodes = new Set(members);
  const replaced = [...meta.state.servers.values()].filter(({ id, up }) => !up && !nodes.has(id));
  for (const { id } of replaced.toSorted((a, b) => a.incarnation - b.incarnation).slice(0, -replacedMax))
    // The leader refuses while a server has an older release. The next node that joins tries again.
    if ((await forget(client, meta, id)).obstacle !== undefined) return;
}

/** See `RunningRole`. */
export async function retire(
  {
    client,
    registration,
    node,
  }: { readonly client: Client; readonly registration: Pick<Registration, 'setRetiring'>; readonly node: string },
  name: string,
  { isCancelled }: { readonly isCancelled: boolean },
): Promise<RetireProgress> {
  // Until the master has said that nothing is left, something is.
  const unknown = { filesLeft: 1, bytesLeft: 0 };
  if (name !== node) return { ...unknown, obstacle: `only ${name} itself can begin to move its files` };
  if (isCancelled) {
    registration.setRetiring(false);
    return { filesLeft: 0, bytesLeft: 0 };
  }
  const departure = await ask(client, name, 'retire');
  if (departure === undefined) return { ...unknown, obstacle: silentLeader };
  if (departure === 'older') return { ...unknown, obstacle: olderLeader };
  const { versions, bytes: bytesLeft, serversMissing, isClosed, waitMs } = departure;
  // Without enough other servers, puts need this one.
  registration.setRetiring(serversMissing === 0);
  const filesLeft = isClosed && serversMissing === 0 ? versions : Math.max(1, versions);
  if (serversMissing > 0)
    return {
      filesLeft,
      bytesLeft,
      obstacle: `the files need ${plural(serversMissing, 'more running server')} for a majority of their replicas`,
    };
  if (departure.corrupt !== undefined) return { filesLeft, bytesLeft, obstacle: corruptText(departure) };
  return {
    filesLeft,
    bytesLeft,
    ...(waitMs === undefined && { obstacle: 'the other servers have no room for its files' }),
  };
}
