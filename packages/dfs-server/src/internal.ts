// For other packages of grp. These names can change in any release.
export type { DfsClient } from '@grp/dfs/node';
export { fileIn } from './http/file-routes.ts';
