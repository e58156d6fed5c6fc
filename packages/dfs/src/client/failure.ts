// Turns replies of the metadata service into the failures and errors that a client reports.
import type { GrpError, LogFields } from '@grp/core';
import { dfsError, type DfsErrorCode } from '../errors.ts';
import type { MetaReply } from '../messages.ts';

/** Why a put or get has failed. `dfsError` converts it to an error. */
export interface Failure {
  readonly code: DfsErrorCode;
  readonly context: LogFields;
  /** Replaces the usual hint of the code. */
  readonly hint?: string;
}

/**
 * Returns the failure in a reply if a retry would not help. Returns undefined for all other replies.
 * @param version the version that the request asked for, for the error message
 */
export function finalFailure(reply: MetaReply, version?: number): Failure | undefined {
  switch (reply.kind) {
    case 'conflict':
      return { code: 'DFS_CONFLICT', context: { version: reply.version, deleted: reply.deleted } };
    case 'not-found':
      return { code: 'DFS_NOT_FOUND', context: version === undefined ? {} : { version } };
    case 'failed': {
      const { code, message: problem } = reply;
      if (code === 'DFS_NAME_INVALID' || code === 'DFS_REQUEST_INVALID' || code === 'DFS_FULL') {
        return { code, context: { problem } };
      }
      return undefined;
    }
    default:
      return undefined;
  }
}

/**
 * The failure of a write whose outcome is unknown, and which must not be retried. The store may have forgotten the
 * request's id, so it could apply the write a second time.
 */
export function forgotten(timeoutMs: number): Failure {
  const problem =
    'the outcome is unknown, because the response was lost, and the store no longer remembers the request';
  const hint =
    'The write may have taken effect, and a later one may have replaced it. Read the file before you write it again.';
  return { code: 'DFS_META_UNREACHABLE', context: { timeoutMs, problem }, hint };
}

/**
 * Creates the error for a request that was retried without success until its timeout.
 * @param last the last reply, or undefined if no node responded
 */
export function unansweredError(last: MetaReply | undefined, timeoutMs: number): GrpError {
  const failure = last?.kind === 'failed' ? last : undefined;
  // The usual hint says that a majority of the nodes must be running. That would mislead after DFS_BUSY, which comes
  // from a store that is overloaded, or waits for its servers to join.
  const hint = failure?.code === 'DFS_BUSY' ? 'The file store runs. Remove this cause, and try again.' : undefined;
  return dfsError('DFS_META_UNREACHABLE', { context: { timeoutMs, problem: failure?.message ?? 'no response' }, hint });
}
