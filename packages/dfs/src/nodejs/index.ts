/**
 * The client of the file store, and the parts of a file server, on the sockets and disks of Node.js.
 *
 * {@link DfsClient} puts, gets, lists and removes files. `@grp/dfs-server` runs a whole server.
 *
 * @module
 */
export { openBlobStore, type BlobStore, type OpenBlobStoreOptions } from './store/blob-store.ts';
export type { BlobStoreEvent, StoredBlob, StoreStatus } from './store/blob-store.ts';
export { storeConfig, type StoreConfig } from './store/config.ts';
export { createFileServer, type FileServer, type FileServerOptions, type FileServerStatus } from './net/file-server.ts';
export type { FileServerEvent } from './net/file-server.ts';
export { transferConfig, type TransferConfig } from './net/config.ts';
export { fileServerOrders } from './net/orders.ts';
export { Peers, type PeersOptions } from './net/peer.ts';
export { DfsClient } from './client/dfs-client.ts';
export type { DfsClientEvent, DfsClientOptions, FileStat, FileStream, GetFileOptions } from './client/options.ts';
export type { ListFilesOptions, PutFileOptions, PutFileResult, ReadFileOptions } from './client/options.ts';
export type { RemoveFileOptions, VersionsOptions } from './client/options.ts';
export type { GetFound } from './client/get-run.ts';
