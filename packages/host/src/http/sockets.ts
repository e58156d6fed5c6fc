// Error handling below the level of HTTP routes: ports that cannot be opened, and requests that cannot be read.
import type { Socket } from 'node:net';
import { formatAddress, systemClock, type Clock, type HostPort } from '@grp/core';
import { problemOf, systemErrorCode } from '@grp/core/internal';
import { httpError, nodeError } from '../errors.ts';

/** The system errors which mean that this process cannot listen on an address, although it is not in use. */
const unusable: readonly string[] = ['EACCES', 'EADDRNOTAVAIL', 'ENOTFOUND', 'EAI_AGAIN', 'EAFNOSUPPORT', 'EINVAL'];

/** Translates an error from opening a port into a `GrpError` for the user. Returns unknown errors unchanged. */
export function listenError(cause: unknown, { host, port }: HostPort): unknown {
  const address = formatAddress(host, port);
  const code = systemErrorCode(cause) ?? '';
  if (code === 'EADDRINUSE') return nodeError('NODE_PORT_IN_USE', { context: { address }, cause });
  if (!unusable.includes(code)) return cause;
  return nodeError('NODE_ADDRESS_UNUSABLE', { context: { address, problem: problemOf(cause) }, cause });
}

/** The Node.js error codes that have a specific HTTP status. All other errors get 400. */
const statusByErrorCode: Readonly<Record<string, string>> = {
  ERR_HTTP_REQUEST_TIMEOUT: '408 Request Timeout',
  HPE_HEADER_OVERFLOW: '431 Request Header Fields Too Large',
};

/** How long the socket stays open after an error response, so that a client that is still sending can read it. */
const lingerMs = 1_000;

/** Sends a JSON error and closes the connection, for a request that is not valid HTTP or arrives too slowly. */
export function refuseUnreadable(cause: Error, socket: Socket, clock: Clock = systemClock()): void {
  if (!socket.writable) return;

  const body = JSON.stringify({ error: httpError('NODE_REQUEST_INVALID', { context: { problem: cause.message } }) });
  const status = statusByErrorCode[systemErrorCode(cause) ?? ''] ?? '400 Bad Request';
  const head = `HTTP/1.1 ${status}\r\nconnection: close\r\ncontent-type: application/json; charset=utf-8`;
  socket.end(`${head}\r\ncontent-length: ${Buffer.byteLength(body)}\r\n\r\n${body}`);

  // `end` closes only our side of the connection, and a hung client would never close the other.
  const cancel = clock.wakeAt(clock.now() + lingerMs, () => void socket.destroy());
  socket.once('close', cancel);
}

/** Sends status 408 and closes the connection, for a request whose body arrives too slowly. */
export function refuseSlow(socket: Socket, clock?: Clock): void {
  const cause = Object.assign(new Error('it came too slowly'), { code: 'ERR_HTTP_REQUEST_TIMEOUT' });
  refuseUnreadable(cause, socket, clock);
}
