// For other packages of grp. These names can change in any release.
export type { ReplicatedLog } from './backend.ts';
export { skipLevel, skipLostRevisions } from './clock-revisions.ts';
export { kvError } from './errors.ts';
export type { EtcdCluster } from './etcd/ports.ts';
export { EtcdServer } from './etcd/server.ts';
export { answerBinaryRequest, binaryRequestNames, binaryType } from './http/binary.ts';
export { answerKvRequest, jsonObjectsMax, kvRequestNames, type JsonObject } from './http/documents.ts';
export { httpTransport } from './http/transport.ts';
export { watchLines } from './http/watch-lines.ts';
export { KvMachine } from './kv-machine.ts';
export { KvService } from './service.ts';
