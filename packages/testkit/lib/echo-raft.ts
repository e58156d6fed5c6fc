// A Raft server whose responses have any length that a request asks for. As a program: `echo-raft.ts ID DIR SERVERS`.
import { connectRaft, openRaft } from '@grp/raft/node';

const codec = { encode: (value: unknown) => value as Uint8Array, decode: (bytes: Uint8Array) => bytes };

/** A command or a query of `bytes`, which are at least 4. Its response has `responseBytes`. */
export function echoRequest(bytes: number, responseBytes: number): Uint8Array {
  const request = Buffer.alloc(bytes);
  request.writeUInt32LE(responseBytes);
  return request;
}

export function connectEcho(servers: readonly string[]) {
  return connectRaft<Uint8Array, Uint8Array>({ servers, codec });
}

if (import.meta.main) {
  const [id = '', dataDir = '', servers = ''] = process.argv.slice(2);
  const respond = (request: Uint8Array): Uint8Array =>
    new Uint8Array(new DataView(request.buffer, request.byteOffset).getUint32(0, true));
  const stateMachine = { apply: respond, query: respond, snapshot: () => new Uint8Array(0), restore() {} };
  await openRaft({ id, dataDir, servers: JSON.parse(servers) as Record<string, string>, codec, stateMachine });
  process.send?.('open');
}
