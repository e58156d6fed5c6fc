// The messages of etcd's v3 API that the store itself does not use. The shared messages are in `../messages.ts`, and
// `proto/grp/kv/v1/etcd.proto` has the schema of those in this file.
//
// The responses omit field 1, the header, because responses.ts encodes it separately and puts it in front.
import {
  blob,
  bool,
  int64,
  list,
  message,
  nested,
  oneof,
  optional,
  text,
  texts,
  uint,
  uint64,
  uints,
} from '@grp/core/internal';
import type { ValueOf } from '@grp/core/wire';
import { KeyValue } from '../messages.ts';

export type WatchCreateRequest = ValueOf<typeof WatchCreateRequest>;
export const WatchCreateRequest = message({
  key: blob(1),
  rangeEnd: blob(2),
  startRevision: int64(3),
  progressNotify: bool(4),
  filters: uints(5),
  prevKv: bool(6),
  watchId: int64(7),
  fragment: bool(8),
});

export const WatchRequest = message({
  requestUnion: oneof({
    createRequest: nested(1, WatchCreateRequest),
    cancelRequest: nested(2, message({ watchId: int64(1) })),
    progressRequest: nested(3, message({})),
  }),
});

/** Omits field 11, the events, which `EventCodec` in responses.ts encodes separately. */
export const WatchResponse = message({
  watchId: int64(2),
  created: bool(3),
  canceled: bool(4),
  compactRevision: int64(5),
  cancelReason: text(6),
  fragment: bool(7),
});

export const LeaseLeasesResponse = message({ leases: list(2, message({ ID: int64(1) })) });

const Member = message({ ID: uint64(1), name: text(2), peerURLs: texts(3), clientURLs: texts(4), isLearner: bool(5) });
export const MemberListResponse = message({ members: list(2, Member) });

export const StatusResponse = message({
  version: text(2),
  dbSize: int64(3),
  leader: uint64(4),
  raftIndex: uint64(5),
  raftTerm: uint64(6),
  raftAppliedIndex: uint64(7),
  errors: texts(8),
  dbSizeInUse: int64(9),
  isLearner: bool(10),
});
export const AlarmResponse = message({ alarms: list(2, message({ memberID: uint64(1), alarm: uint(2) })) });
export const HashKVRequest = message({ revision: int64(1) });
export const HashKVResponse = message({ hash: uint(2), compactRevision: int64(3), hashRevision: int64(4) });
export const SnapshotResponse = message({ remainingBytes: uint64(2), blob: blob(3) });
export const MoveLeaderRequest = message({ targetID: uint64(1) });

export const AuthenticateRequest = message({ name: text(1), password: text(2) });
export const AuthenticateResponse = message({ token: text(2) });
export const AuthStatusResponse = message({ enabled: bool(2), authRevision: uint64(3) });

export const LockRequest = message({ name: blob(1), lease: int64(2) });
export const LockResponse = message({ key: blob(2) });
export const UnlockRequest = message({ key: blob(1) });

export type LeaderKey = ValueOf<typeof LeaderKey>;
const LeaderKey = message({ name: blob(1), key: blob(2), rev: int64(3), lease: int64(4) });
export const CampaignRequest = message({ name: blob(1), lease: int64(2), value: blob(3) });
export const CampaignResponse = message({ leader: optional(nested(2, LeaderKey)) });
export const LeaderRequest = message({ name: blob(1) });
export const LeaderResponse = message({ kv: optional(nested(2, KeyValue)) });
export const ResignRequest = message({ leader: optional(nested(1, LeaderKey)) });
export const ProclaimRequest = message({ leader: optional(nested(1, LeaderKey)), value: blob(2) });
