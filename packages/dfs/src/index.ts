/**
 * The part of the main entry that needs no Node.js, which is all that a browser gets.
 *
 * @module
 */
export { clientConfig, masterConfig, metaConfig, serviceConfig } from './config.ts';
export type { ClientConfig, MasterConfig, MetaConfig, ServiceConfig } from './config.ts';
export type { DfsErrorCode } from './errors.ts';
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
export type { Membership, ReplicatedLog } from './ports.ts';
export {
  createMetaService,
  type FileServerOrders,
  type MetaService,
  type MetaServiceOptions,
} from './service/service.ts';
export type { PutOptions } from './client/put-machine.ts';
export type { CopyFinding, CopyOrder, CopyProblem, DeletionOrder, VerifyOrder } from './master/context.ts';
export type { FoundReply } from './messages.ts';
export type { MetaRules } from './meta/records.ts';
