import { defined, GrpError, sleep, type Clock } from '@grp/core';
import { dfsError, type MetaReply, type MetaRequest } from '@grp/dfs/portable';
import type { DfsClient } from '@grp/dfs/node';
import { finalFailure, unansweredError } from '@grp/dfs/protocol';
import type { HostedGroup } from '@grp/host/raft';

const askTimeoutMs = 10_000;
const askPauseMs = 50;

/** For a request that the metadata cannot store. */
export const fullDiskHint =
  'The disk of the node is full, and even a removal needs some room. Delete something else on it, or enlarge it; then try again.';

/** The source of metadata: the file store, or this node's own replica. */
export interface DfsSource {
  readonly client: DfsClient;
  readonly group: HostedGroup;
}

/**
 * Sends a request to the metadata until there is a response of this kind, or a final error.
 * @throws GrpError DFS_NOT_FOUND, DFS_REQUEST_INVALID, DFS_META_UNREACHABLE, DFS_META_NO_QUORUM
 */
export async function asked<Kind extends MetaReply['kind']>(
  { client, group }: DfsSource,
  { request, kind, clock, signal }: { request: MetaRequest; kind: Kind; clock: Clock; signal?: AbortSignal },
): Promise<Extract<MetaReply, { kind: Kind }>> {
  const begun = clock.now();
  for (;;) {
    const reply = await client.request(request, signal);
    if (reply?.kind === kind) return reply as Extract<MetaReply, { kind: Kind }>;
    if (reply?.kind === 'not-found') {
      const { name, version }: { kind: string; name?: string; version?: number | undefined } = request;
      throw dfsError('DFS_NOT_FOUND', { context: defined({ name, version }) });
    }
    throwIfFinal(reply);
    const waitedMs = clock.now() - begun;
    if (waitedMs > askTimeoutMs || signal?.aborted === true) {
      throw hasLeader(group) ? unansweredError(reply, Math.round(waitedMs)) : noQuorum(group);
    }
    await sleep(clock, askPauseMs, signal);
  }
}

/** @throws GrpError if the request has failed, and would fail again */
export function throwIfFinal(reply: MetaReply | undefined): void {
  const final = reply?.kind === 'failed' || reply?.kind === 'conflict' ? finalFailure(reply) : undefined;
  if (final !== undefined) throw dfsError(final.code, { context: final.context });
}

/** Undefined: there is no such file. */
export async function orUndefined<Value>(result: Promise<Value>): Promise<Value | undefined> {
  try {
    return await result;
  } catch (cause) {
    if (cause instanceof GrpError && cause.code === 'DFS_NOT_FOUND') return undefined;
    throw cause;
  }
}

/** The error for metadata without a leader. */
export function noQuorum(group: HostedGroup, cause?: unknown): GrpError {
  return dfsError('DFS_META_NO_QUORUM', { cause, hint: group.isStoppedByDisk ? fullDiskHint : undefined });
}

/** Whether this node knows a leader of the metadata. */
export function hasLeader(group: HostedGroup): boolean {
  return group.serving && group.raft.status().leader !== undefined;
}

/**
 * Reads this node's replica of the metadata when it has all changes. Like `asked`, it waits for a new leader.
 * @throws GrpError RAFT_NO_LEADER, DFS_META_UNREACHABLE, and as `raft.read`
 */
export async function readCurrent<Value>(group: HostedGroup, clock: Clock, query: () => Value): Promise<Value> {
  for (const begun = clock.now(); ; await sleep(clock, askPauseMs)) {
    try {
      return await group.server.read(query);
    } catch (cause) {
      if (!(cause instanceof GrpError) || (cause.kind !== 'conflict' && cause.kind !== 'no-quorum')) throw cause;
      if (clock.now() - begun <= askTimeoutMs) continue;
      if (cause.kind === 'no-quorum') throw cause;
      // Callers would take a conflict for a change of their file.
      throw dfsError('DFS_META_UNREACHABLE', { cause, context: { timeoutMs: askTimeoutMs, problem: cause.message } });
    }
  }
}
