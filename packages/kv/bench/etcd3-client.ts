import { Etcd3 } from 'etcd3';
import { mutualTls } from '@grp/testkit/bench/encryption';

/** Connects the npm package `etcd3` to a benchmark's etcd server, with mutual TLS. */
export function connectEtcd3(address: string): Etcd3 {
  const credentials = {
    rootCertificate: Buffer.from(mutualTls.ca),
    certChain: Buffer.from(mutualTls.cert),
    privateKey: Buffer.from(mutualTls.key),
  };
  // TLS does not allow an IP address as the name of a server.
  const grpcOptions = { 'grpc.ssl_target_name_override': 'localhost' };
  return new Etcd3({ hosts: `https://${address}`, credentials, grpcOptions });
}
