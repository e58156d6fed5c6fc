// The route tables and document types of the whole HTTP API. This entry does not load the node's implementation, so
// that the command line and the console can import it.
export type { ChatInvitation, ChatMessage, ChatRoom, ChatRoomDetails } from '@grp/chat';
export { chatApi } from '@grp/chat-server/api';
export {
  alerts,
  LastResponses,
  charts,
  clusterApi,
  findingText,
  groupRemedies,
  histograms,
  isTooOld,
  parseBlockedGroup,
  peerApi,
  summarize,
  withoutGroupAdvice,
  type AlertDefinition,
  type ChartDefinition,
  type ClusterModel,
  type ClusterOverview,
  type ClusterSummary,
  type Finding,
  type Headline,
  type HistogramDefinition,
  type Lane,
  type NodeSummary,
  type Span,
  type Timeline,
} from '@grp/console-server/api';
export {
  dfsApi,
  fileQuery,
  ordinal,
  repairText,
  restoreApi,
  s3Api,
  type ListDocument,
  type PutDocument,
  type RepairDocument,
  type StatDocument,
} from '@grp/dfs-server/api';
export { nodeOfServer } from '@grp/core/internal';
export { gmsApi, type ViewDocument } from '@grp/gms-server/api';
export {
  bytesText,
  parseCertificates,
  chainFor,
  httpModule,
  notReadyCodes,
  parsePrivateKey,
  raftApi,
  raftStatusText,
  readWhole,
  timeText,
  tooOpenMode,
  warningCodes,
  type Column,
  type Field,
  type Fields,
  type Given,
  type NotReadyCode,
  type RaftStatusDocument,
  type RetireDocument,
  type Route,
  type StopCheckDocument,
  type Terminal,
} from '@grp/host/api';
export { PageFiles, pageHeaders, pagePolicy } from '@grp/http-server/api';
export { kvApi } from '@grp/kv-server/api';
export { mapApi } from '@grp/raft-server/api';
export {
  bandwidthText,
  membersText,
  swimApi,
  tagsText,
  type BandwidthDocument,
  type KeysDocument,
  type MembersDocument,
} from '@grp/swim-server/api';
export { policyText, trackerApi } from '@grp/tracker-server/api';
export { roleFlags, type RoleFlags } from './flags.ts';
export { nodeApi } from './node.ts';
