// For other packages of grp. These names can change in any release.
export { checkEvents, Findings } from './history.ts';
export { seededRandom } from './random.ts';
