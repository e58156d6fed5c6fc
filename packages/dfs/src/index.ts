/**
 * The part of the main entry that needs no Node.js, which is all that a browser gets.
 *
 * @module
 */
export { clientConfig, masterConfig, metaConfig, serviceConfig } from './config.ts';
export type { ClientConfig, MasterConfig, MetaConfig, ServiceConfig } from './config.ts';
export { dfsError, type DfsErrorCode } from './errors.ts';
export type { MetaReply, MetaRequest } from './messages.ts';
export { DfsMeta } from './meta/meta.ts';
export type {
  FileServer as FileServerInfo,
  FileSummary,
  Manifest,
  RepairStatus,
  ServerId,
  ServerView,
} from './model.ts';
export type { Ack, BlobId } from './model.ts';
export { assertName } from './names.ts';
export type { Membership, ReplicatedLog } from './ports.ts';
export {
  createMetaService,
  type FileServerOrders,
  type MetaService,
  type MetaServiceOptions,
} from './service/service.ts';
export * from './deprecated.ts';
