/**
 * The client of the replicated file store. To run a server, use `@grp/dfs-server`.
 *
 * {@link DfsClient} puts, gets, lists and removes files; it does not run in a browser. {@link FileSummary} describes a
 * file, {@link Manifest} one of its versions, and {@link DfsErrorCode} lists the errors.
 *
 * @module
 */
export * from '../index.ts';
export { DfsClient } from './index.ts';
export type { DfsClientEvent, DfsClientOptions, FileStat, FileStream, GetFileOptions, GetFound } from './index.ts';
export type { ListFilesOptions, PutFileOptions, PutFileResult, ReadFileOptions } from './index.ts';
export type { RemoveFileOptions, VersionsOptions } from './index.ts';
