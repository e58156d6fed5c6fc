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
 * The failure in a reply. Undefined: a repeated request may succeed.
 * @param version the one that was asked for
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

/** The failure of a write that may have taken effect, and that the store must not get again. */
export function forgotten(timeoutMs: number): Failure {
  const problem =
    'the outcome is unknown, because the response was lost, and the store no longer remembers the request';
  const hint =
    'The write may have taken effect, and a later one may have replaced it. Read the file before you write it again.';
  return { code: 'DFS_META_UNREACHABLE', context: { timeoutMs, problem }, hint };
}

/** The error of a request that was repeated in vain. @param last the last reply; undefined: no node has responded */
export function unansweredError(last: MetaReply | undefined, timeoutMs: number): GrpError {
  const failure = last?.kind === 'failed' ? last : undefined;
  // A store that is busy, or waits for one server before it raises its format level, does have a majority.
  const hint = failure?.code === 'DFS_BUSY' ? 'The file store runs. Remove this cause, and try again.' : undefined;
  return dfsError('DFS_META_UNREACHABLE', { context: { timeoutMs, problem: failure?.message ?? 'no response' }, hint });
}
