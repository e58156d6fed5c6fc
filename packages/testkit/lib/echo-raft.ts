// A Raft server for testing size limits. Its state machine stores nothing, and responds to each request with as many
// zero bytes as the request asks for.
//
// Tests import the client functions from this file, and run the same file as the server: `echo-raft.ts ID DIR SERVERS`.
// SERVERS is a JSON object that maps each server's id to its address.
import { connectRaft, openRaft } from '@grp/raft';

const codec = { encode: (value: unknown) => value as Uint8Array, decode: (bytes: Uint8Array) => bytes };

/** Builds a command or query that is `bytes` long (at least 4), and that asks for a response of `responseBytes`. */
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
