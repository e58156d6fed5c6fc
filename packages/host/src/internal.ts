// For other packages of grp. These names can change in any release.
export { isOwnHost, isWildcard } from '@grp/transport-udp/internal';
export { readOwnText, writeAtomically, openDataDir } from './data-dir.ts';
export { diskContents, type DiskContents } from './disk-contents.ts';
export { History, type HistoryKind } from './history.ts';
export { commonChecks, commonRules, hostSettings, isRoleList, isWaitMs, picked, splitOptions } from './host-options.ts';
export {
  checkQuery,
  goneSignal,
  headerOf,
  inQuery,
  invalid,
  patienceOf,
  switchOf,
  wholeOf,
  type Patience,
  type Query,
} from './http/serve.ts';
export { isLoopback, listenError, refuseSlow, refuseUnreadable } from './http/sockets.ts';
export { cpuSecondsOf, load, machineOf, percentile, round } from './measuring.ts';
export {
  addressesOfRole,
  addressOfRole,
  announcePort,
  defaultPort,
  isSeed,
  livingMembers,
  tlsNameIn,
} from './membership.ts';
export { encrypted, FaultSet, type FaultChange, type NodeFaults } from './networks.ts';
export type { HostContext, ResolvedOptions } from './options.ts';
export { reachableHost } from './own-address.ts';
export { loadPeers, openPeersFile, type PeersFile } from './peers-file.ts';
export { advertisedPort, httpOffset, raftPort, type HostParts } from './ports.ts';
export { digestOf, Recorder, type RecordedMark, type RecordedMessage, type RecordedRequest } from './record.ts';
export { arrangeRoles, isReplicated, listedRoles, withDefault } from './role-list.ts';
export type { OfflineState } from './role.ts';
export { checkSettings, checksOf, optionsOfSection, tablesOf, type DeclaredOptions } from './role-options.ts';
export type { Endpoints, Forgetting, Obstacle, Peer, RetireProgress } from './running-role.ts';
export { keyFingerprint, parseKey, readKeyFile, readTokenFile } from './secrets.ts';
export type { TlsFiles } from './clients/tls-files.ts';
export { Tokens } from './clients/tokens.ts';
export type { NodeState } from './status.ts';
export { settlesWithin } from './waiting.ts';
export { realParts, assembleHost } from './create-host.ts';
export { resolveOptions } from './resolve-options.ts';
export { sharePort } from './shared-port.ts';
export { createMetrics } from './host-metrics.ts';
