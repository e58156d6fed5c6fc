// The requests and responses of the store, which are those of etcd's v3 API. Each constant describes the Protocol
// Buffers encoding of a message, and the type of the same name is its decoded form. The numbers are field numbers.
//
// The definitions are written by hand and must match `proto/grp/kv/v1/kv.proto`, which explains the fields.
import {
  blob,
  blobs,
  bool,
  int64,
  later,
  list,
  message,
  nested,
  oneof,
  optional,
  uint,
  uint64,
} from '@grp/core/internal';
import type { Shape, ValueOf } from '@grp/core/wire';

export const ResponseHeader = message({
  clusterId: uint64(1),
  memberId: uint64(2),
  revision: int64(3),
  raftTerm: uint64(4),
});
const header = optional(nested(1, ResponseHeader));

export type KeyValue = ValueOf<typeof KeyValue>;
export const KeyValue = message({
  key: blob(1),
  createRevision: int64(2),
  modRevision: int64(3),
  version: int64(4),
  value: blob(5),
  lease: int64(6),
});

export type Event = ValueOf<typeof Event>;
export const Event = message({
  type: uint(1),
  kv: optional(nested(2, KeyValue)),
  prevKv: optional(nested(3, KeyValue)),
});

export type RangeRequest = ValueOf<typeof RangeRequest>;
export const RangeRequest = message({
  key: blob(1),
  rangeEnd: blob(2),
  limit: int64(3),
  revision: int64(4),
  sortOrder: uint(5),
  sortTarget: uint(6),
  serializable: bool(7),
  keysOnly: bool(8),
  countOnly: bool(9),
  minModRevision: int64(10),
  maxModRevision: int64(11),
  minCreateRevision: int64(12),
  maxCreateRevision: int64(13),
});

export type RangeResponse = ValueOf<typeof RangeResponse>;
export const RangeResponse = message({ header, kvs: list(2, KeyValue), more: bool(3), count: int64(4) });

export type PutRequest = ValueOf<typeof PutRequest>;
export const PutRequest = message({
  key: blob(1),
  value: blob(2),
  lease: int64(3),
  prevKv: bool(4),
  ignoreValue: bool(5),
  ignoreLease: bool(6),
});

export type PutResponse = ValueOf<typeof PutResponse>;
export const PutResponse = message({ header, prevKv: optional(nested(2, KeyValue)) });

export type DeleteRangeRequest = ValueOf<typeof DeleteRangeRequest>;
export const DeleteRangeRequest = message({ key: blob(1), rangeEnd: blob(2), prevKv: bool(3) });

export type DeleteRangeResponse = ValueOf<typeof DeleteRangeResponse>;
export const DeleteRangeResponse = message({ header, deleted: int64(2), prevKvs: list(3, KeyValue) });

export type Compare = ValueOf<typeof Compare>;
export const Compare = message({
  result: uint(1),
  target: uint(2),
  key: blob(3),
  targetUnion: oneof({
    version: int64(4),
    createRevision: int64(5),
    modRevision: int64(6),
    value: blob(7),
    lease: int64(8),
  }),
  rangeEnd: blob(64),
});

export type RequestOp = ValueOf<typeof RequestOp>;
export const RequestOp = message({
  request: oneof({
    requestRange: nested(1, RangeRequest),
    requestPut: nested(2, PutRequest),
    requestDeleteRange: nested(3, DeleteRangeRequest),
    requestTxn: later(4, () => TxnRequest),
  }),
});

// Transactions can be nested, and TypeScript cannot infer a recursive type. So this type and `TxnResponse` are written
// out.
export interface TxnRequest {
  readonly compare: readonly Compare[];
  readonly success: readonly RequestOp[];
  readonly failure: readonly RequestOp[];
}
export const TxnRequest: Shape<TxnRequest> = message({
  compare: list(1, Compare),
  success: list(2, RequestOp),
  failure: list(3, RequestOp),
});

export type ResponseOp = ValueOf<typeof ResponseOp>;
export const ResponseOp = message({
  response: oneof({
    responseRange: nested(1, RangeResponse),
    responsePut: nested(2, PutResponse),
    responseDeleteRange: nested(3, DeleteRangeResponse),
    responseTxn: later(4, () => TxnResponse),
  }),
});

export interface TxnResponse {
  readonly header?: ValueOf<typeof ResponseHeader> | undefined;
  readonly succeeded: boolean;
  readonly responses: readonly ResponseOp[];
}
export const TxnResponse: Shape<TxnResponse> = message({ header, succeeded: bool(2), responses: list(3, ResponseOp) });

export const CompactionRequest = message({ revision: int64(1), physical: bool(2) });
export const CompactionResponse = message({});

export type LeaseGrantRequest = ValueOf<typeof LeaseGrantRequest>;
export const LeaseGrantRequest = message({ TTL: int64(1), ID: int64(2) });
export const LeaseGrantResponse = message({ ID: int64(2), TTL: int64(3) });

export const LeaseRevokeRequest = message({ ID: int64(1) });
export const LeaseRevokeResponse = message({});

export const LeaseKeepAliveRequest = message({ ID: int64(1) });
export const LeaseKeepAliveResponse = message({ ID: int64(2), TTL: int64(3) });

export type LeaseTimeToLiveRequest = ValueOf<typeof LeaseTimeToLiveRequest>;
export const LeaseTimeToLiveRequest = message({ ID: int64(1), keys: bool(2) });

export type LeaseTimeToLiveResponse = ValueOf<typeof LeaseTimeToLiveResponse>;
export const LeaseTimeToLiveResponse = message({ ID: int64(2), TTL: int64(3), grantedTTL: int64(4), keys: blobs(5) });
