// Helpers with which the HTTP routes and the S3 server query the file store's metadata, which is replicated with Raft.
// `asked` sends a request to the leader, and `readCurrent` reads this node's replica once it is up to date. Both retry
// for about 10 s, so that a change of leader normally does not fail the caller's request.
import { GrpError, type Clock } from '@grp/core';
import { defined, sleep } from '@grp/core/internal';
import { dfsError, type MetaReply, type MetaRequest, finalFailure, unansweredError } from '@grp/dfs/internal';
import type { DfsClient } from '@grp/dfs/node';
import type { HostedGroup } from '@grp/host/internal/raft';

const askTimeoutMs = 10_000;
const askPauseMs = 50;

/** The hint for a request that fails because a full disk has stopped the metadata's log. */
export const fullDiskHint =
  'The disk of the node is full, and even a removal needs some room. Delete something else on it, or enlarge it; then try again.';

/**
 * Where requests for metadata go. The client asks either the leader or, in `DfsPart.local`, this node's own replica.
 * `group` is the metadata's Raft group.
 */
export interface DfsSource {
  readonly client: DfsClient;
  readonly group: HostedGroup;
}

/**
 * Sends a request to the metadata service, and retries until the reply has the expected `kind`. Gives up if the failure
 * is permanent, after `askTimeoutMs`, or when `signal` aborts.
 * @throws GrpError DFS_NOT_FOUND, DFS_REQUEST_INVALID, DFS_META_UNREACHABLE, DFS_META_NO_QUORUM
 */
export async function asked<Kind extends MetaReply['kind']>(
  { client, group }: DfsSource,
  { request, kind, clock, signal }: { request: MetaRequest; kind: Kind; clock: Clock; signal?: AbortSignal },
): Promise<Extract<MetaReply, { kind: Kind }>> {
  const begun = clock.now();
  for (;;) {
    const reply = await client.request(request, { signal });
    if (reply?.kind === kind) return reply as Extract<MetaReply, { kind: Kind }>;
    if (reply?.kind === 'not-found') {
      const { name, version }: { kind: string; name?: string; version?: number | undefined } = request;
      throw dfsError('DFS_NOT_FOUND', { context: defined({ name, version }) });
    }
    // Retrying would not fix a conflict, or certain failures.
    const final = reply?.kind === 'failed' || reply?.kind === 'conflict' ? finalFailure(reply) : undefined;
    if (final !== undefined) throw dfsError(final.code, { context: final.context });
    const waitedMs = clock.now() - begun;
    if (waitedMs > askTimeoutMs || signal?.aborted === true) {
      throw hasLeader(group) ? unansweredError(reply, Math.round(waitedMs)) : noQuorum(group);
    }
    await sleep(clock, askPauseMs, signal);
  }
}

/** Resolves like `result`, but turns the error DFS_NOT_FOUND into undefined. */
export async function orUndefined<Value>(result: Promise<Value>): Promise<Value | undefined> {
  try {
    return await result;
  } catch (cause) {
    if (cause instanceof GrpError && cause.code === 'DFS_NOT_FOUND') return undefined;
    throw cause;
  }
}

/** Creates the error for a request that fails because the metadata has no leader. */
export function noQuorum(group: HostedGroup, cause?: unknown): GrpError {
  return dfsError('DFS_META_NO_QUORUM', { cause, hint: group.isStoppedByDisk ? fullDiskHint : undefined });
}

/** Whether this node knows a leader of the metadata. */
export function hasLeader(group: HostedGroup): boolean {
  return group.serving && group.raft.status().leader !== undefined;
}

/**
 * Performs a linearizable read: waits until this node's replica of the metadata has all acknowledged changes, and then
 * runs `query`. Like `asked`, it retries during a change of leader.
 * @throws GrpError RAFT_NO_LEADER, DFS_META_UNREACHABLE, and the errors of `raft.read`
 */
export async function readCurrent<Value>(group: HostedGroup, clock: Clock, query: () => Value): Promise<Value> {
  for (const begun = clock.now(); ; await sleep(clock, askPauseMs)) {
    try {
      return await group.server.read(query);
    } catch (cause) {
      if (!(cause instanceof GrpError) || (cause.kind !== 'conflict' && cause.kind !== 'no-quorum')) throw cause;
      if (clock.now() - begun <= askTimeoutMs) continue;
      if (cause.kind === 'no-quorum') throw cause;
      // Raft's errors about a change of leader have the kind `conflict`. Wrap them, or callers would conclude that
      // somebody has changed their file.
      throw dfsError('DFS_META_UNREACHABLE', { cause, context: { timeoutMs: askTimeoutMs, problem: cause.message } });
    }
  }
}
