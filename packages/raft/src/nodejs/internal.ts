/**
 * The building blocks from which `@grp/host` assembles the Raft servers of a node. This is not a public API, and these
 * names can change in any release.
 *
 * @module
 */
export { withoutTracing } from '../client/client.ts';
export { changeServers, transferLeadership, type Change } from '../managed/changes.ts';
export { groupOfWire, wireGroup } from '../managed/lineage.ts';
export { addRaftMetrics } from '../managed/metrics.ts';
export { raftError } from '../errors.ts';
export { positionInRefusal } from '../managed/request-gate.ts';
export { encodeJson, isGroupResponse, isGroupRequest } from '../managed/rpc.ts';
export type { GroupResponses, GroupRequest } from '../managed/rpc.ts';
export { notReadyBy, notReadyByConflict, roleNews } from '../managed/readiness.ts';
export { isListOf, isOptional, isText } from '../managed/shapes.ts';
export { withPosition } from '../position.ts';
export { allServers } from '../protocol/configurations.ts';
export { summaryOf } from '../server/node.ts';
export { indexAfterLoss } from '../server/offline.ts';
export { isOutOfMemory } from '../state/callbacks.ts';
export { formatVersion as sessionsVersion } from '../state/sessions.ts';
export { dialRequests } from './connect-raft.ts';
export { firstIdentity, Founder, type FounderOptions, type PromiseFile } from './founder.ts';
export { finishSwap } from './log-swap.ts';
export { ManagedServer } from './managed-server.ts';
export {
  continueAlone,
  inspectRemains,
  lostEntries,
  pollOldGroup,
  refuseLeader,
  restoreInto,
  type Remains,
} from './new-group.ts';
export { newcomer, ServerFolder, type FolderFormat, type Identity } from './server-folder.ts';
export { randomDigits, type OpenDisk, type ServerSystem } from './server-system.ts';
