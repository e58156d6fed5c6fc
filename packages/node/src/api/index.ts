// The table of the HTTP API. It loads nothing of the node, so that the command line and the console can read it.
export type { ChatInvitation, ChatMessage, ChatRoom, ChatRoomDetails } from '@grp/chat';
export type { Field, Fields, Given } from './route.ts';
export type { ListDocument, PutDocument, RepairDocument, StatDocument } from '../dfs/dfs-requests.ts';
export { s3Api } from '../dfs/s3-api.ts';
export { dfsApi, fileQuery, ordinal, repairText } from '../dfs/api.ts';
export type { ViewDocument } from '../gms/api.ts';
export { gmsApi } from '../gms/api.ts';
export { nodeApi } from './node.ts';
export { httpModule } from '../http/client.ts';
export { readWhole } from '../http/client.ts';
export type { RaftStatusDocument } from '../raft/raft-requests.ts';
export { raftApi, raftStatusText } from '../raft/api.ts';
export type { Column, Route, Terminal } from './route.ts';
export type { BandwidthDocument, KeysDocument, MembersDocument } from '../swim/swim-requests.ts';
export { bandwidthText, membersText, swimApi, tagsText } from '../swim/api.ts';
export { nodeOfServer, notReadyCodes, type NotReadyCode } from '../ports.ts';
export { policyText, trackerApi } from '../tracker/api.ts';
export { bytesText, timeText } from './route.ts';
export {
  alerts,
  charts,
  histograms,
  type AlertDefinition,
  type ChartDefinition,
  type HistogramDefinition,
} from '../console/charts.ts';
export { Answers, type ClusterModel } from '../console/cluster-state.ts';
export { findingText, summarize, type ClusterSummary, type Finding, type NodeSummary } from '../console/health.ts';
export { documentsOneByOne } from '../console/documents.ts';
export type { ClusterOverview } from '../console/overview.ts';
export type { Lane, Span, Timeline } from '../console/timeline.ts';
export { PageFiles, pageHeaders, pagePolicy } from '../console/page-files.ts';
export { warningCodes } from '../ports.ts';
export type { RetireDocument, StopCheckDocument } from '../raft/departure.ts';
