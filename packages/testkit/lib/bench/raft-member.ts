// One Raft server of a benchmark, which raft-cluster.ts forks. Its state machine is the key-value map that the role
// `raft` also uses. Clients reach it either with the native protocol, on the Raft port, or through a gRPC stream.
import { join } from 'node:path';
import { silentLogger, systemClock, type Address } from '@grp/core';
import { openLog } from '@grp/storage';
import { nodeDisk } from '@grp/storage/node';
import { openNetwork, sealStreams } from '@grp/transport-udp';
import { GrpcServer, status } from '@grp/grpc';
import { createRaft, MapStateMachine, RaftNetwork } from '@grp/raft';
import { cert, key } from '../certificate.ts';
import { newKeyring } from './encryption.ts';
import type { RaftMemberPlan } from './raft-cluster.ts';

const { id, folder, addresses, grpcAddress, hasKey } = JSON.parse(process.argv[2] ?? '{}') as RaftMemberPlan;
const clock = systemClock();
const { streams: plain } = await openNetwork({ bind: addresses[id] as string });
const streams = hasKey ? sealStreams({ streams: plain, keyring: newKeyring(), clock }) : plain;
const log = await openLog({ disk: nodeDisk(join(folder, id)), clock });
const network = new RaftNetwork({ streams, clock, logger: silentLogger });
const bootstrap = { voters: Object.keys(addresses), addresses };
const raft = createRaft(
  { log, network, clock, defer: setImmediate },
  { id, stateMachine: new MapStateMachine(), clients: true, bootstrap },
);
raft.on((event) => {
  if (event.type === 'fault') throw event.error;
});
await raft.start();

/** The response to a proposal that has failed. The load generator counts only a first byte of 1 as success. */
const failed = new Uint8Array([9]);
// The gRPC server has one method. It takes a stream of commands, and responds in the order in which they complete.
const server = new GrpcServer({
  clock,
  tls: hasKey ? { cert, key, ca: cert } : undefined,
  requestBytesMax: 1_000_000,
  errorOf: (cause) => ({ code: status.INTERNAL, details: String(cause) }),
  methods: new Map([
    [
      '/grp.bench.Bench/Propose',
      (call) => ({
        onMessage: (command) =>
          void raft.propose(new Uint8Array(command)).then(
            (response) => call.send(response),
            () => call.send(failed),
          ),
      }),
    ],
  ]),
});
await server.start(grpcAddress as Address);

process.on('message', ({ type }: { readonly type: string }) => {
  if (type === 'status') {
    const { role, commitIndex } = raft.status();
    process.send?.({ type, leads: role === 'leader' && commitIndex > 0 });
  } else if (type === 'left') void raft.close().then(() => process.send?.({ type }));
  else process.exit(0); // A normal exit lets a profiler write its file.
});
process.on('disconnect', () => process.exit(0));
process.send?.({ type: 'ready' });
