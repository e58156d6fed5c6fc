import type { Socket } from 'node:net';
import { formatAddress, problemOf, systemClock, systemErrorCode, type Clock, type HostPort } from '@grp/core';
import { httpError, nodeError } from '../errors.ts';

export { isLoopback } from '@grp/transport-udp/internal';

const unusable: readonly string[] = ['EACCES', 'EADDRNOTAVAIL', 'ENOTFOUND', 'EAI_AGAIN', 'EAFNOSUPPORT'];

/** What to tell somebody whose port cannot be opened. */
export function listenError(cause: unknown, { host, port }: HostPort): unknown {
  const address = formatAddress(host, port);
  const code = systemErrorCode(cause) ?? '';
  if (code === 'EADDRINUSE') return nodeError('NODE_PORT_IN_USE', { context: { address }, cause });
  if (!unusable.includes(code)) return cause;
  return nodeError('NODE_ADDRESS_UNUSABLE', { context: { address, problem: problemOf(cause) }, cause });
}

const refusals: Readonly<Record<string, string>> = {
  ERR_HTTP_REQUEST_TIMEOUT: '408 Request Timeout',
  HPE_HEADER_OVERFLOW: '431 Request Header Fields Too Large',
};

/** Time for the response to reach a client that is still sending. */
const lastWordMs = 1_000;

/** Responds to bytes that are not HTTP or arrive too slowly with a JSON error, and closes the connection. */
export function refuseUnreadable(cause: Error, socket: Socket, clock: Clock = systemClock()): void {
  if (!socket.writable) return;

  const body = JSON.stringify({ error: httpError('NODE_REQUEST_INVALID', { context: { problem: cause.message } }) });
  const status = refusals[systemErrorCode(cause) ?? ''] ?? '400 Bad Request';
  const head = `HTTP/1.1 ${status}\r\nconnection: close\r\ncontent-type: application/json; charset=utf-8`;
  socket.end(`${head}\r\ncontent-length: ${Buffer.byteLength(body)}\r\n\r\n${body}`);

  // A client that hangs never closes its side.
  const cancel = clock.wakeAt(clock.now() + lastWordMs, () => void socket.destroy());
  socket.once('close', cancel);
}

/** Responds to a body that arrives too slowly with status 408. */
export function refuseSlow(socket: Socket, clock?: Clock): void {
  const cause = Object.assign(new Error('it came too slowly'), { code: 'ERR_HTTP_REQUEST_TIMEOUT' });
  refuseUnreadable(cause, socket, clock);
}
