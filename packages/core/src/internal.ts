/**
 * Helpers that the clients of grp's own packages share. They are not a public API, and can change in any release.
 *
 * @module
 */
export { invalidAddress, isBareHost } from './address.ts';
export { FailoverLog } from './failover-log.ts';
export { bindHint, portHint, seedBindHint } from './port-hint.ts';
export { SlowServers } from './slow-servers.ts';
export {
  isExpectedStore,
  isFinalName,
  isStoreName,
  noStore,
  otherStoreProblem,
  StoreIdentity,
  storeName,
  successorMark,
} from './store-identity.ts';
export { ClientStore, type ClientStorePorts } from './client-store.ts';
export type { KnownStore, OwnStore, StoreName } from './store-identity.ts';
export { Advances, Arrival, GrpcReads, graceAfter, stillMoving } from './progress.ts';
export { asPassed } from './edge/guard.ts';
export { diskFullText } from './values.ts';
