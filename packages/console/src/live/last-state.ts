import type { ClusterOverview } from '@grp/node/api';

/** What remains true of an old state: the names of nodes, services and jobs, and the past. Nothing is shown as working. */
export function withoutPresent(state: ClusterOverview): ClusterOverview {
  const noFigures = { disk: undefined, memoryBytes: undefined, cores: undefined, startedAt: undefined };
  return {
    ...state,
    findings: [],
    headlines: [],
    nodes: state.nodes.map((node) => ({
      ...node,
      ...noFigures,
      state: 'unknown',
      shownState: 'unknown',
      reason: '',
      problems: [],
      faults: [],
      leads: [],
    })),
    services: state.services.map(({ seats = [], ...service }) => ({
      ...service,
      leader: undefined,
      seats: seats.map((seat) => ({ ...seat, state: 'unknown' })),
    })),
    jobs: state.jobs.map((job) => ({ ...job, isRunning: false, result: 'unknown', next: undefined })),
  };
}
