// The HTTP routes and command-line flags of the role dfs. Importing this entry point does not load the file store's
// protocol code.
export { restoreApi } from './backup/api.ts';
export type { ListDocument, PutDocument, RepairDocument, StatDocument } from './http/dfs-requests.ts';
export { dfsHelp } from './options.ts';
export { repairText } from './http/repair-text.ts';
export { dfsApi, fileQuery, ordinal } from './http/routes.ts';
export { s3Api, type S3Summary } from './http/s3-routes.ts';
