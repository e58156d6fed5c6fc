// Converts the requests of clients into commands for the metadata's log, and the results of those commands into
// replies. request-machine.ts calls these functions.
import { failed, type MetaReply, type MetaRequest, type RequestOf } from '../messages.ts';
import { limitOf } from '../meta/apply.ts';
import type { Command, Result } from '../meta/commands.ts';
import { isIdOfOtherContent, isIdOfOtherFile } from '../meta/reads.ts';
import type { MetaState } from '../meta/state.ts';
import type { ServerView } from '../model.ts';
import type { Settled } from './once.ts';
import type { LogFailure } from './requests.ts';

/** Returns the command for a request that changes the metadata, or undefined for a request that only reads. */
export function commandOf(request: MetaRequest, replicasDefault: number, wallMs: number): Command | undefined {
  switch (request.kind) {
    case 'commit-put':
      return putCommandOf(request, replicasDefault, wallMs);
    case 'remove':
      return { ...request, at: versionTime(request, wallMs) };
    case 'abandon-put':
      return { ...request, kind: 'tombstone' };
    case 'add-holders':
    case 'join':
    case 'annotate':
    case 'forget-server':
    case 'set-replicas':
    case 'advance':
      return request;
    default:
      return undefined;
  }
}

export function putCommandOf(request: RequestOf<'commit-put'>, replicasDefault: number, wallMs: number): Command {
  const { replicas = replicasDefault, keep } = request;
  return { ...request, kind: 'put', replicas, keep, at: versionTime(request, wallMs) };
}

/** Returns the time of the version that a write creates. Only a restore brings its own. */
function versionTime({ at }: RequestOf<'commit-put' | 'remove'>, wallMs: number): number {
  return at ?? Math.max(0, Math.floor(wallMs));
}

/**
 * Returns the reply to a write whose entry has been applied.
 * @param write its `refusal` is set if the leader has refused it, and replaces the conflict that the log reports
 */
export function replyOf(
  state: MetaState,
  { request, refusal }: { readonly request: MetaRequest; readonly refusal: MetaReply | undefined },
  result: Settled,
  view: () => ServerView,
): MetaReply {
  if (result.kind === 'too-old') return { kind: 'too-old', position: state.position };
  if (isIdOfOtherFile(state, request)) {
    return failed('DFS_REQUEST_INVALID', 'its requestId was already used for another name');
  }
  if (isIdOfOtherContent(state, request)) {
    return failed(
      'DFS_REQUEST_INVALID',
      'its requestId was already used for other content. Use a new id for each change',
    );
  }

  switch (result.kind) {
    case 'conflict':
      if (refusal !== undefined) return refusal;
      // A removal that conflicts because the file has no version (0) or is already removed gets `not-found`.
      if (request.kind !== 'remove' || (result.version > 0 && !result.deleted)) return result;
      return result.version === 0 ? { kind: 'not-found' } : { kind: 'not-found', deletedAt: result.version };
    case 'stale':
      return { kind: 'stale-epoch', view: view(), valid: result.valid };
    case 'full':
      return fullReply(state, result);
    case 'committed':
      // `serversChangedAt` lets the client notice that its list of servers is stale.
      return { ...result, serversChangedAt: state.serversChangedAt };
    case 'tombstoned':
      // `forgottenTo` warns the client that an attempt up to that position may have succeeded, although the log no
      // longer remembers it.
      return state.forgottenTo === undefined ? result : { ...result, forgottenTo: state.forgottenTo };
    default:
      return result;
  }
}

export function fullReply(state: MetaState, full: Extract<Result, { kind: 'full' }>): MetaReply {
  return failed('DFS_FULL', `${full.problem} (dfs.limits.${limitOf(state, full)})`);
}

/** Returns the reply for a request that could not be handed to the log, or whose proposal or read barrier failed. */
export function failureReply(failure: LogFailure, leader: string | undefined): MetaReply {
  if (failure === 'not-leader') return leader === undefined ? { kind: 'not-leader' } : { kind: 'not-leader', leader };
  if (failure === 'busy') return failed('DFS_BUSY', 'too many requests wait for the log');
  // The outcome is marked as unknown, because the entry may still be committed.
  return failed('DFS_META_NO_QUORUM', 'the log did not respond', true);
}
