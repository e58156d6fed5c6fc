// The server's side of a client's stream. group-streams.ts hands the stream over after the client's hello. This file
// decodes the requests, passes them to the server, and writes the responses, which may be in any order. It also keeps
// the client informed of the servers' addresses and of the "store name", by which a client recognizes its group
// (ADR 37). frames.ts has the encodings.
import type { ByteStream } from '@grp/core';
import { isFinalName } from '@grp/core/internal';
import type { PayloadCodec } from '../protocol/payload.ts';
import * as frames from './frames.ts';
import type { ClientRequest, ClientResponse } from './frames.ts';

/** Executes a client's request. It must call `respond` exactly once, either synchronously or later. */
export type ServeClient = (
  payload: ClientRequest['payload'],
  respond: (response: ClientResponse) => void,
  position?: ClientRequest['position'],
) => void;

/** The most requests that one client may have pending. Further requests are refused with `overloaded`. */
const openMax = 65_536;

/** Returns the handlers for one client's stream. `storeName` is undefined if the client is not to be told the name. */
export function serveStream(
  stream: ByteStream,
  payloads: PayloadCodec,
  serve: ServeClient,
  storeName: (() => string) | undefined,
) {
  const responses = new frames.FrameSender((bytes) => {
    const hasRoom = frames.handOver(stream, bytes);
    // Backpressure: if a client does not read its responses, stop reading its requests, so that unsent responses cannot
    // pile up in memory.
    if (!hasRoom) stream.pause();
    return hasRoom;
  });
  let openCount = 0;
  let openQueryCount = 0;
  // The list of addresses that was sent last. Even an empty list is sent, because a client holds back its queries until
  // it has received one.
  let sentServers: string | undefined;
  let sentStore: string | undefined;
  const announceStore = (): void => {
    const name = storeName?.();
    if (name !== undefined && name !== sentStore) responses.frame((writer) => frames.writeStoreName(writer, name));
    sentStore = name;
  };
  const sendResponse = (ticket: number, response: ClientResponse): void => {
    // A new group's store name is provisional at first. Send the final name ahead of the response, because the client
    // may leave this server before the next periodic `sendServers`.
    if (sentStore !== undefined && !isFinalName(sentStore)) announceStore();
    responses.frame((writer) => frames.writeClientResponse(writer, ticket, response));
  };
  return {
    keepalive: frames.serverKeepalive,
    // Report no progress while an earlier query is unanswered. That query is waiting for this server, not for the
    // network, and a progress report would keep the client from trying another server.
    progress: () => (openQueryCount === 0 ? frames.serverProgress : undefined),
    /** Handles one frame. Returns false if it is invalid, in which case the stream must be closed. */
    take(frame: Uint8Array): boolean {
      if (frames.isClientKeepalive(frame)) return true;
      const request = frames.decodeClientRequest(frame, payloads);
      if (request === undefined) return false;
      const { ticket, payload, position } = request;
      if (openCount >= openMax) sendResponse(ticket, { type: 'not-done', reason: 'overloaded', leader: '' });
      else {
        const isQuery = payload.type === 'query';
        openCount++;
        if (isQuery) openQueryCount++;
        const respond = (response: ClientResponse): void => {
          openCount--;
          if (isQuery) openQueryCount--;
          sendResponse(ticket, response);
        };
        serve(payload, respond, position);
      }
      return true;
    },
    drained(): void {
      stream.resume();
      responses.drained();
    },
    /** Sends the store name and then the servers' addresses, each only if it has changed since it was last sent. */
    sendServers(servers: readonly string[]): void {
      announceStore();
      const sent = servers.join(' ');
      if (sent === sentServers) return;
      // Announce this before the first list, because that list makes the client send the requests it has held back.
      if (sentServers === undefined) responses.frame(frames.writeReadsPositions);
      sentServers = sent;
      responses.frame((writer) => frames.writeServers(writer, servers));
    },
  };
}
