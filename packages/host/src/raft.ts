// Raft groups, for roles of grp that run their group themselves. These names can change in any release.
export { raftBackup } from './raft/backup.ts';
export { Departure } from './raft/departure.ts';
export { GroupLevel } from '@grp/raft/protocol';
export { HostedGroup } from './raft/hosted-group.ts';
export { newcomer, type Beginning } from './raft/identity.ts';
export { RaftHost } from './raft/raft-host.ts';
export { lifecycleOf, overloaded, replicatedLog } from './raft/replicated-log.ts';
export type { ServerAddresses } from './raft/server-directory.ts';
export { encodeAnswer } from './raft/questions.ts';
export { AgreedLimits } from './agreed-limits.ts';
export { fullest, memoryCapacity } from './capacity.ts';
export { LimitedState, type LimitedParts } from './limited-state.ts';
export type { StopVerdict } from '@grp/core/judgement';
