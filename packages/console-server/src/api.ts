// The routes of the role, and how the reports of nodes are judged. The command line and the page use this, too.
export { parseBlockedGroup, withoutGroupAdvice } from './blocked-group.ts';
export {
  alerts,
  charts,
  histograms,
  type AlertDefinition,
  type ChartDefinition,
  type HistogramDefinition,
} from './charts.ts';
export { clusterApi, peerApi } from './cluster-api.ts';
export { LastResponses, type ClusterModel } from './cluster-state.ts';
export { documentsOneByOne } from './documents.ts';
export { findingText, type Finding, type Headline } from './finding.ts';
export { groupRemedies } from './headlines.ts';
export { summarize, type ClusterSummary, type NodeSummary } from './health.ts';
export type { ClusterOverview } from './overview.ts';
export type { Lane, Span, Timeline } from './timeline.ts';
