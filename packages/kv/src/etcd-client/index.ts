export { connectEtcd } from './connect.ts';
export type { EtcdClientOptions, EtcdClientTls } from './endpoints.ts';
