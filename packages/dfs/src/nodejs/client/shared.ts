// The entry point `@grp/dfs/internal/client`: what `@grp/client` shares with `DfsClient`, without the rest of the
// protocol. These names can change in any release.
export { dfsError } from '../../errors.ts';
export { assertName } from '../../names.ts';
export { checkCallOptions } from './call-options.ts';
export { fileStreamOf, outcomeOf } from './file-stream.ts';
export { openSource, type PutSource } from './put-source.ts';
export { YoungGarbage } from './young-garbage.ts';
