// For other packages of grp. These names can change in any release.
export type { Feed, Follower } from './feed.ts';
export { isThread, openStore } from './open-kv.ts';
