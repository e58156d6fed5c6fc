// The routes and flags of the role. This loads nothing of the protocol.
export { restoreApi } from './backup/api.ts';
export type { ListDocument, PutDocument, RepairDocument, StatDocument } from './http/dfs-requests.ts';
export { dfsHelp } from './options.ts';
export { dfsApi, fileQuery, ordinal, repairText } from './http/routes.ts';
export { s3Api, type S3Summary } from './http/s3-routes.ts';
