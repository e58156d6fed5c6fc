// For other packages of grp. These names can change in any release.
export { Joiner, type JoinerOptions } from './driver/joiner.ts';
