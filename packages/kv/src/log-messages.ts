// The messages of the replicated log and of snapshots. They are written by hand and must match
// `proto/grp/kv/v1/log.proto`, which explains the fields.
//
// Some fields of `Command` and `Answer` are missing here because they are encoded separately: batches, `lease_release`
// and `counts_returned` in codec.ts, and `clock_revision` in clock-revisions.ts.
import { blob, int64, list, message, nested, oneof, optional, text, uint, type ValueOf } from '@grp/core/wire';
import * as kv from './messages.ts';

export type LeaseExpiry = ValueOf<typeof LeaseExpiry>;
export const LeaseExpiry = message({ ID: int64(1), renewals: int64(2) });

export type Command = ValueOf<typeof Command>;
export const Command = message({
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

/** An entry of a `map<string, string>`. */
const Entry = message({ key: optional(text(1)), value: optional(text(2)) });

export type Answer = ValueOf<typeof Answer>;
export const Answer = message({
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
    version: nested(3, kv.KeyValue),
    request: nested(4, message({ requestId: blob(1), answer: blob(2) })),
  }),
});
