// A server that responds as etcd 3.6.0 does to a user without the role root.
import { create, encodeShape, message, nested } from '@grp/core/internal';
import { Server, ServerCredentials, status, type sendUnaryData } from '@grpc/grpc-js';
import { expect, onTestFinished, test } from 'vitest';
import { connectEtcd } from '../src/etcd-client/index.ts';
import { MemberListResponse } from '../src/etcd/messages.ts';
import { ResponseHeader } from '../src/messages.ts';

const same = (bytes: Buffer): Buffer => bytes;

test('a user who may not read the status of etcd gets the members, without their leader', async () => {
  const Headed = message({ header: nested(1, ResponseHeader) });
  const member = (ID: bigint, name: string) => ({ ID, name, peerURLs: [], clientURLs: [], isLearner: false });
  const list = Buffer.concat([
    encodeShape(Headed, { header: create(ResponseHeader, { memberId: 2n }) }),
    encodeShape(MemberListResponse, { members: [member(1n, 'a'), member(2n, 'b')] }),
  ]);
  const server = new Server();
  onTestFinished(() => server.forceShutdown());
  const respond = (method: string, ...given: Parameters<sendUnaryData<Buffer>>): void => {
    const handler = (_: unknown, done: sendUnaryData<Buffer>): void => done(...given);
    server.register(`/etcdserverpb.${method}`, handler, same, same, 'unary');
  };
  respond('Cluster/MemberList', null, list);
  respond('Maintenance/Status', { code: status.PERMISSION_DENIED, details: 'etcdserver: permission denied' });
  const port = await new Promise<number>((resolve) =>
    server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (_, bound) => resolve(bound)),
  );
  await using kv = connectEtcd({ endpoints: [`127.0.0.1:${port}`] });
  await expect
    .poll(() => kv.members())
    .toMatchObject([
      { name: 'a', alive: false, leader: false },
      { name: 'b', alive: true, leader: false },
    ]);
});
