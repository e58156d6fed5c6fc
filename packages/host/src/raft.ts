// The entry point `@grp/host/internal/raft`, for the built-in roles that run their Raft group directly instead of through
// `context.replicate`. These names can change in any release.
export { encodeJson } from '@grp/raft/internal';
export { newcomer } from '@grp/raft/internal/node';
export { raftBackup } from '@grp/storage/internal/node';
export { Departure } from './raft/departure.ts';
export { GroupLevel } from '@grp/raft/internal';
export { forward } from './raft/forwarding.ts';
export { HostedGroup } from './raft/hosted-group.ts';
export { LeaderPort } from './raft/leader-port.ts';
export type { Beginning } from './raft/founder.ts';
export { listGroups } from './data/layout.ts';
export { belongsToStore } from './data/keep-content.ts';
export { rememberedAddresses } from './data/peers-file.ts';
export { lineageOfFork, logFolder, setAsideCommand } from './raft/identity.ts';
export { RaftHost } from './raft/raft-host.ts';
export { lifecycleOf, overloaded, replicatedLog } from './raft/replicated-log.ts';
export type { ServerAddresses } from './raft/server-directory.ts';
export { AgreedLimits } from './raft/agreed-limits.ts';
export { fullest, memoryCapacity } from './health/capacity.ts';
export { LimitedState, type LimitedParts } from './raft/limited-state.ts';
export type { StopVerdict } from '@grp/core/internal';
