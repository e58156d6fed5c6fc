// The parts of the console that the command line and the web page share with the server: the definitions of its HTTP
// routes, and the functions that turn the nodes' reports into a diagnosis of the cluster.
export { parseBlockedGroup, withoutGroupAdvice } from './cluster/blocked-group.ts';
export {
  alerts,
  charts,
  histograms,
  type AlertDefinition,
  type ChartDefinition,
  type HistogramDefinition,
} from './history/charts.ts';
export { clusterApi, peerApi } from './cluster-api.ts';
export { LastResponses } from './cluster/cluster-model.ts';
export type { ClusterModel } from './cluster/cluster-state.ts';
export { findingText, type Finding, type Headline } from './health/finding.ts';
export { groupRemedies } from './health/headlines.ts';
export { isTooOld } from './health/health.ts';
export { summarize, type ClusterSummary, type NodeSummary } from './health/summary.ts';
export type { ClusterOverview } from './overview.ts';
export type { Lane, Span, Timeline } from './history/timeline.ts';
