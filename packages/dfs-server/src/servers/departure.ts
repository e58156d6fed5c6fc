// Takes a file server out of service. The host calls these functions through the role's hooks (role.ts):
// - `obstaclesTo` says whether a server can safely stop, or have its disk discarded.
// - `retire` has this server's replicas moved to other servers, and reports the progress.
// - `forget` removes a dead server's record from the metadata.
//
// The master (the leader of the metadata's Raft group) works out which versions would have too few replicas without the
// server, in dfs/src/master/departure.ts. This file asks it, and turns its answer into messages for operators.
import { plural } from '@grp/core/internal';
import type { DfsMeta } from '@grp/dfs';
import type { Registration } from '@grp/dfs/internal/node';
import type { DfsClient } from '@grp/dfs/node';
import type { Departure, Intent } from '@grp/dfs/internal';
import { bytesText } from '@grp/host/api';
import type { Forgetting, Obstacle, RetireProgress } from '@grp/host/internal';

type Client = Pick<DfsClient, 'request'>;

const silentLeader = 'the leader of the file store does not respond';

/** Asks the master what would happen if `node` left. Returns undefined if no master has answered. */
async function askMaster(client: Client, node: string, intent: Intent): Promise<Departure | undefined> {
  const reply = await client.request({ kind: 'repair-status', node, intent });
  return reply?.kind === 'repair-status-reply' ? reply.departure : undefined;
}

function corruptText({ corrupt = 0 }: Departure): string {
  return `all replicas of ${plural(corrupt, 'file version')} are corrupt ("grp dfs repair --status" lists them); restore them with "grp dfs restore", or give them up with "grp dfs rm --erase"`;
}

/**
 * Returns the reasons why the node `name` must not stop or discard its disk now. The list is empty if every version
 * would keep enough replicas. The reasons name no file, because a token with the right `metrics` may read them.
 */
export async function obstaclesTo(
  { client, meta }: { readonly client: Client; readonly meta: DfsMeta },
  name: string,
  intent: Exclude<Intent, 'retire'>,
): Promise<readonly Obstacle[]> {
  const departure = await askMaster(client, name, intent);
  if (departure === undefined) return [{ reason: silentLeader, isUnknown: true }];
  const { versions, lastCopies, bytes, waitMs } = departure;
  if (versions === 0) return [];
  if (departure.corrupt !== undefined) return [{ reason: corruptText(departure) }];
  const parts = [
    ...(lastCopies > 0 ? [`${plural(lastCopies, 'file version')} would have no replica`] : []),
    ...(versions > lastCopies
      ? [`${plural(versions - lastCopies, 'file version')} would have fewer than a majority of replicas`]
      : []),
  ];
  const reason = `without ${name}, ${parts.join(', and ')} (${bytesText(bytes)})`;
  // `waitMs` is set if the repair will resolve this by itself. Otherwise, tell the operator what to do.
  if (waitMs !== undefined) return [{ reason, waitMs }];
  const hasSingle = meta.state.blobs.groups().some(({ replicas, holders }) => replicas === 1 && holders.includes(name));
  const wayOut = hasSingle
    ? 'raise their replication factor with "grp dfs setrep 3"'
    : 'start the servers that are down, add one, or retire this node';
  return [{ reason: `${reason}; ${wayOut}` }];
}

/** Removes a dead file server's record from the metadata. Removing the node from the Raft group does not do that. */
export async function forget(client: Client, { state }: DfsMeta, node: string): Promise<Forgetting> {
  if (!state.servers.has(node)) return { isRemoved: false };
  const reply = await client.request({ kind: 'forget-server', node });
  if (reply?.kind === 'done') return { isRemoved: true };
  const why = reply?.kind === 'failed' ? reply.message : silentLeader;
  return { isRemoved: false, obstacle: `the list of file servers still has ${node}: ${why}` };
}

/**
 * How many records of "replaced" servers are kept: servers that are down and no longer in the metadata's Raft group.
 * They need a limit because every client fetches the list of all servers every few seconds.
 */
const replacedMax = 100;

/**
 * Forgets all replaced servers except the `replacedMax` that joined last. A node calls this after it has joined. If a
 * forgotten server returns, it joins again and reports its replicas.
 * @param members the nodes in the metadata's Raft group. Their records must stay, because a node that has lost its
 * directory learns from its record that it must not start over as a voter with an empty log.
 */
export async function forgetReplaced(client: Client, meta: DfsMeta, members: readonly string[]): Promise<void> {
  const nodes = new Set(members);
  const replaced = [...meta.state.servers.values()].filter(({ id, up }) => !up && !nodes.has(id));
  for (const { id } of replaced.toSorted((a, b) => a.incarnation - b.incarnation).slice(0, -replacedMax)) {
    // Give up after a failure, as the next node to join will try again.
    if ((await forget(client, meta, id)).obstacle !== undefined) return;
  }
}

interface RetiringServer {
  readonly client: Client;
  readonly registration: Pick<Registration, 'setRetiring'>;
  readonly node: string;
}

/**
 * Returns the progress of a retirement whose end the master has not confirmed. It has at least one file left, because
 * the host takes 0 to mean that the retirement is complete.
 */
function unconfirmed({ filesLeft = 0, bytesLeft = 0 } = {}): RetireProgress {
  return { filesLeft: Math.max(1, filesLeft), bytesLeft };
}

/**
 * Starts, continues or cancels the retirement of this server, and returns how much is left to move. The host calls it
 * every second. `name` is the node to retire, which must be this one.
 */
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
  const { versions, bytes, serversMissing, isClosed } = departure;
  // A retiring server gets no new content. So retire only while the other servers are enough for puts to succeed.
  registration.setRetiring(serversMissing === 0);
  const counted = { filesLeft: versions, bytesLeft: bytes };
  // A put in flight can still add a replica here until the server is "closed", which means that the master ignores its
  // acknowledgements. Only then is a count of 0 final.
  const left = isClosed && serversMissing === 0 ? counted : unconfirmed(counted);
  const obstacle = obstacleToRetiring(departure);
  return obstacle === undefined ? left : { ...left, obstacle };
}

/** Returns why the retirement cannot finish without an operator's help, or undefined if it can. */
function obstacleToRetiring(departure: Departure): string | undefined {
  const { serversMissing, corrupt, waitMs } = departure;
  if (serversMissing > 0) {
    return `the files need ${plural(serversMissing, 'more running server')} for a majority of their replicas`;
  }
  if (corrupt !== undefined) return corruptText(departure);
  return waitMs === undefined ? 'the other servers have no room for its files' : undefined;
}
