// For other packages of grp. These names can change in any release.
export { joinAfterLookup, machineOf } from './group.ts';
export type { JoinPlan } from './driver/joining.ts';
export { lastVoteMs } from './views/lifecycle.ts';
