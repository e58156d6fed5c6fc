export { connectEtcd } from './backend.ts';
export type { EtcdClientOptions, EtcdClientTls } from './endpoints.ts';
