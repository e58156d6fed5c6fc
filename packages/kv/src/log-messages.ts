// The commands in the replicated log, their responses, and the records of a snapshot, as Protocol Buffers. Never reuse a
// field number, because logs and snapshots on disk outlive a release.
//
// These fields are missing from the tables, because they are encoded separately:
// - 10 of `Command` and `Answer` is a batch (codec.ts). Its commands share one log entry and one request id, but are
//   executed in order and independently: each has its own response, and its own revision if it changes a key.
// - 11 and 14 of `Command` are `clock_revision` and `skip_revision` (clock-revisions.ts).
// - 12 and 13 of `Command` are `lease_release` and `counts_returned` (codec.ts).
import { blob, int64, list, message, nested, oneof, optional, text, uint } from '@grp/core/internal';
import type { ValueOf } from '@grp/core/wire';
import * as kv from './messages.ts';

export type LeaseExpiry = ValueOf<typeof LeaseExpiry>;
/**
 * Ends a lease that has not been renewed within its time to live. `renewals` is the renewal count that the leader saw
 * when it proposed the expiry. If a renewal reaches the log first, the count no longer matches and the lease survives.
 */
export const LeaseExpiry = message({ ID: int64(1), renewals: int64(2) });

export type Command = ValueOf<typeof Command>;
export const Command = message({
  /**
   * 16 random bytes that make retries idempotent. If the store remembers an earlier command with this id, it changes
   * nothing and returns the original response.
   */
  requestId: blob(1),
  request: oneof({
    put: nested(2, kv.PutRequest),
    deleteRange: nested(3, kv.DeleteRangeRequest),
    txn: nested(4, kv.TxnRequest),
    compact: nested(5, kv.CompactionRequest),
    leaseGrant: nested(6, kv.LeaseGrantRequest),
    leaseRevoke: nested(7, kv.LeaseRevokeRequest),
    leaseKeepAlive: nested(8, kv.LeaseKeepAliveRequest),
    leaseExpiry: nested(9, LeaseExpiry),
  }),
});

/** The value for a placeholder in the error message of a refusal. */
const Entry = message({ key: optional(text(1)), value: optional(text(2)) });

export type Answer = ValueOf<typeof Answer>;
export const Answer = message({
  /** The newest revision after the command. */
  revision: int64(1),
  answer: oneof({
    refusal: nested(2, message({ code: text(1), context: list(2, Entry) })),
    put: nested(3, kv.PutResponse),
    deleteRange: nested(4, kv.DeleteRangeResponse),
    txn: nested(5, kv.TxnResponse),
    compact: nested(6, kv.CompactionResponse),
    leaseGrant: nested(7, kv.LeaseGrantResponse),
    leaseRevoke: nested(8, kv.LeaseRevokeResponse),
    leaseKeepAlive: nested(9, kv.LeaseKeepAliveResponse),
  }),
});

export type SnapshotRecord = ValueOf<typeof SnapshotRecord>;
export const SnapshotRecord = message({
  record: oneof({
    head: nested(1, message({ version: uint(1), revision: int64(2), compactedRevision: int64(3) })),
    lease: nested(2, message({ ID: int64(1), TTL: int64(2), renewals: int64(3) })),
    /**
     * One version of a key. The snapshot first has the last version of each key from before the compacted revision, and
     * then all later changes in order.
     */
    version: nested(3, kv.KeyValue),
    /** The remembered response to a recent request, for answering retries. */
    request: nested(4, message({ requestId: blob(1), answer: blob(2) })),
  }),
});
