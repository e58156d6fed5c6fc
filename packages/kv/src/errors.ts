// The error codes of the key-value store, with their messages and hints. `kvError(code, { context })` creates an error,
// and fills placeholders such as `$max` from `context`. An error's `kind` determines its HTTP status and exit code.
//
// The `traits` of an error tell retry loops how to react (see `mayRetry` in @grp/core): `isTransient` means that a
// later attempt may succeed, `isLocal` that another server may succeed, and `mayBeDone` that the request may have taken
// effect.
import { defineErrors, GrpError, type ErrorText } from '@grp/core';

const texts = {
  // Requests that are invalid or exceed a limit.
  KV_KEY_INVALID: {
    kind: 'usage',
    message: 'A key has 1 to $max bytes; this one has $bytes.',
    hint: 'Use a shorter key, or raise kv.limits.keyBytesMax.',
  },
  KV_VALUE_TOO_LARGE: {
    kind: 'usage',
    message: 'The value of $key has $bytes bytes; at most $max are allowed.',
    hint: 'Store large content elsewhere, for example with the role dfs, and only its name here. The limit is kv.limits.valueBytesMax.',
  },
  KV_REQUEST_TOO_LARGE: {
    kind: 'usage',
    message: 'The request has $bytes bytes; at most $max are allowed.',
    hint: 'Make several smaller ones. The limit is kv.commandBytesMax.',
  },
  KV_ANSWER_TOO_LARGE: {
    kind: 'usage',
    message: 'The response would have more than $max bytes.',
    hint: 'Ask for fewer keys at a time: with a limit, or a smaller range. Each key counts 200 bytes more in kv.limits.answerBytesMax.',
  },
  KV_TXN_TOO_LONG: {
    kind: 'usage',
    message: 'The transaction has more than $max operations or comparisons in one list.',
    hint: 'Make several smaller ones, or raise kv.limits.txnOpsMax.',
  },
  KV_TXN_TOO_DEEP: {
    kind: 'usage',
    message: 'Transactions are nested more than $max deep.',
    hint: 'Put the inner comparisons into the outer transaction, or raise kv.limits.txnDepthMax.',
  },
  KV_KEY_TWICE: {
    kind: 'usage',
    message: 'The transaction changes the key $key twice.',
    hint: 'A transaction may change each key once.',
  },
  KV_REQUEST_INVALID: { kind: 'usage', message: 'The request is not valid: $problem.', hint: 'Nothing was done.' },
  KV_VALUE_GIVEN: {
    kind: 'usage',
    message: 'The request has a value, but also asks to keep the old one.',
    hint: 'Leave out one of them.',
  },
  KV_LEASE_GIVEN: {
    kind: 'usage',
    message: 'The request has a lease, but also asks to keep the old one.',
    hint: 'Leave out one of them.',
  },

  // Requests that fail because of the store's state. The "revision" is the store's change counter, and a compaction
  // drops the history before some revision.
  KV_KEY_NOT_FOUND: {
    kind: 'not-found',
    message: 'There is no key $key.',
    hint: 'To keep the value or the lease of a key, it must exist.',
  },
  KV_COMPACTED: {
    kind: 'not-found',
    message: 'Revision $revision was deleted; the oldest available one is $oldest.',
    hint: 'Read the current state, and watch from the revision after that of the store. The history is limited by kv.limits.historyChangesMax and historyBytesMax.',
  },
  KV_REVISION_FUTURE: {
    kind: 'usage',
    message: 'Revision $revision does not exist yet; the newest is $newest.',
    hint: 'Use a revision from a response of the store.',
  },
  KV_FULL: {
    kind: 'failure',
    message: 'The store is full: $bytes of $max bytes are in use.',
    hint: 'Delete some keys, which works even when the store is full, or raise kv.limits.stateBytesMax on all servers.',
  },

  // Requests about leases.
  KV_LEASE_NOT_FOUND: {
    kind: 'not-found',
    message: 'There is no lease $id.',
    hint: 'It has ended or was revoked. Create a new one.',
  },
  KV_LEASE_EXISTS: {
    kind: 'conflict',
    message: 'The lease $id already exists.',
    hint: 'Let the server choose the id.',
  },
  KV_LEASE_TTL_INVALID: {
    kind: 'usage',
    message: 'The time to live is $ttl s; it must be 1 to $max s.',
    hint: 'Choose another one. The limit is kv.limits.leaseTtlMax.',
  },
  KV_LEASES_FULL: {
    kind: 'failure',
    message: 'The store has reached its limit of $max leases.',
    hint: 'Use one lease for all keys of a process, revoke leases that you do not need, or raise kv.limits.leasesMax.',
  },

  // Problems of the servers, or of reaching them.
  KV_WATCHERS_FULL: {
    kind: 'failure',
    traits: { isLocal: true, mayBeDone: false },
    message: 'This server has reached its limit of $max watchers.',
    hint: 'Watch a range instead of many keys, ask another server, or raise the setting kv.watchersMax.',
  },
  KV_OVERLOADED: {
    kind: 'failure',
    message: 'Commands of $max bytes wait for the log already.',
    hint: 'Nothing was done. Try again later, with fewer requests at a time.',
  },
  KV_UNAVAILABLE: {
    kind: 'no-quorum',
    traits: { isTransient: true, mayBeDone: true },
    message: 'The store cannot respond, because $problem.',
    hint: 'Reads and writes need a majority of the servers. An unanswered write may still take effect.',
  },
  // The store recognizes a retried write by its request id, but remembers only recent ids. So a write also carries a
  // "position": a log index that was committed before any attempt that may have taken effect. If the store does not
  // know the id, and may have forgotten ids from after that index, it cannot rule out a duplicate.
  KV_POSITION_TOO_OLD: {
    kind: 'conflict',
    traits: { isTransient: true, mayBeDone: false },
    message: 'The write is older than the request ids that the store remembers, so this attempt was refused.',
    hint: 'If no earlier attempt can have taken effect, send it again with position $position. The clients of grp do so themselves.',
  },
  KV_OTHER_STORE: {
    kind: 'conflict',
    traits: { isLocal: true, mayBeDone: false },
    message: 'This server does not belong to the store that the request names.',
    hint: 'Ask a server of that store. After a restore or a recovery, GET /v1/kv/status has the new storeId.',
  },
  KV_SNAPSHOT_INVALID: {
    kind: 'failure',
    message: 'The snapshot of the store is invalid: $problem.',
    hint: 'Start this server with an empty data directory. It then fetches the data from another one.',
  },

  // Locks, leases, elections and barriers, as their holders and waiters see them.
  KV_LOCK_LOST: {
    kind: 'conflict',
    message: 'The lock $name was lost: its lease was revoked or could not be renewed in time.',
    hint: 'Stop the work that it protects. Another process may hold the lock now.',
  },
  KV_LEASE_LOST: {
    kind: 'conflict',
    message: 'The lease $id was lost: it was revoked or could not be renewed in time.',
    hint: 'Its keys are deleted. Create a new lease, and write them again.',
  },
  KV_RELEASE_FAILED: {
    kind: 'unreachable',
    message: 'The $what could not be released: $problem',
    hint: 'The client repeats its releases until it is closed. After that, others wait for the time to live.',
  },
  KV_LEADER_RETURNED: {
    kind: 'usage',
    message: 'The function of the leader of $name has returned at once, $count times in a row.',
    hint: 'A leader resigns by returning, and is then elected again. To keep leading, return only when the signal aborts.',
  },
  KV_BARRIER_TIMEOUT: {
    kind: 'conflict',
    message: 'Only $waiting of $count processes have reached the barrier $name in time.',
    hint: 'Start the others, or allow more time. This process no longer counts.',
  },
  KV_LOCK_TAKEN: {
    kind: 'conflict',
    message: 'The lock $name is held by another process.',
    hint: 'Try again later, or wait longer.',
  },
  KV_NAME_HELD: {
    kind: 'conflict',
    message: 'This program itself holds the lock $name, so it would wait for ever.',
    hint: 'Use another name, or release the lock first.',
  },

  // Opening, logging in and closing.
  KV_PORT_UNUSABLE: {
    kind: 'failure',
    message: "The port for etcd's clients cannot be opened at $address: $problem.",
    hint: 'Free the port, or choose another base port.',
  },
  KV_DENIED: {
    kind: 'denied',
    message: 'The store refuses this user.',
    hint: 'Check user and password, and whether a role of this user may read and write these keys.',
  },
  KV_OPTION_INVALID: { kind: 'usage', message: 'The option $option is not valid: $problem.', hint: 'Correct it.' },
  KV_CLOSED: {
    kind: 'failure',
    traits: { isLocal: true, mayBeDone: true },
    message: 'The store was closed.',
    hint: 'Open it again.',
  },
} satisfies Record<string, ErrorText>;

/** The codes of all errors of this package. */
export type KvErrorCode = keyof typeof texts;

/** Creates a `GrpError` with one of the `KV_*` codes. `context` fills the placeholders in its message and hint. */
export const kvError = defineErrors<KvErrorCode>(texts);

/**
 * Creates the error for a watch that finds the store at a lower revision than it has already seen. The code is
 * KV_COMPACTED, because the remedy is the same as after a compaction: read the current state and watch again.
 */
export function wentBackError(seen: number, newest: number): GrpError {
  const { code, kind, hint } = kvError('KV_COMPACTED');
  const message = `The store was restored or replaced: it had revision ${seen}, and now has ${newest}.`;
  return new GrpError({ code, kind, hint, message, context: { revision: seen + 1, oldest: newest, wentBack: true } });
}

/**
 * Creates the error for a read of a skipped revision, or for a watch that would cross such revisions. After a restore
 * or a recovery, the store's revision can jump ahead. The skipped revisions run from `first` to `next - 1`.
 */
export function skippedError(revision: number, first: number, next: number): GrpError {
  const { code, kind, hint } = kvError('KV_COMPACTED');
  const what =
    revision < first ? `A watch cannot begin at revision ${revision}` : `Revision ${revision} was deleted or skipped`;
  const message = `${what}: the store was restored or recovered at revision ${first - 1}, and continued at ${next}.`;
  return new GrpError({ code, kind, hint, message, context: { revision, oldest: next } });
}

export function isKvErrorCode(code: string): code is KvErrorCode {
  return Object.hasOwn(texts, code);
}

/**
 * Creates the error for a write whose outcome is unknown and that cannot be retried safely. An earlier attempt may have
 * taken effect, and the store may have forgotten its request id, so a retry could apply it twice.
 */
export function forgottenError(): GrpError {
  return kvError('KV_UNAVAILABLE', {
    context: { problem: 'the response to the write was lost, and the store no longer remembers its request id' },
    hint: 'The outcome is unknown. Read the keys before you write them again, or make the write conditional.',
  });
}
