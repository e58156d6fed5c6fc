// For other packages of grp. These names can change in any release.
// With the portable part of the main entry, they can use this package without loading its code for Node.js.
export * from './index.ts';
export { nextColour, Worker, type Colour } from './demo-worker.ts';
export type { JoinPlan } from './driver/joining.ts';
export { joinAfterLookup, machineOf } from './group.ts';
export { describeMessage } from './protocol/describe-message.ts';
export { lastVoteMs } from './views/lifecycle.ts';
