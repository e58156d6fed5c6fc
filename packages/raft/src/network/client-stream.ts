import type { ByteStream } from '@grp/core';
import { isFinalName } from '@grp/core/internal';
import type { PayloadCodec } from '../protocol/payload.ts';
import * as frames from './frames.ts';
import type { ClientRequest, ClientResponse } from './frames.ts';

/** Executes a request of a client. It calls `respond` once, at once or later. */
export type ServeClient = (
  payload: ClientRequest['payload'],
  respond: (response: ClientResponse) => void,
  position?: ClientRequest['position'],
) => void;

/** Pending requests of one client. More are refused with `overloaded`. */
const openMax = 65_536;

/** The server's side of one client's stream. */
export function serveStream(
  stream: ByteStream,
  payloads: PayloadCodec,
  serve: ServeClient,
  storeName: (() => string) | undefined,
) {
  const responses = new frames.FrameSender((bytes) => {
    const hasRoom = stream.write(bytes);
    // If a client does not read its responses, the server stops reading its requests. This limits the memory for
    // waiting responses.
    if (!hasRoom) stream.pause();
    return hasRoom;
  });
  let openCount = 0;
  let openQueryCount = 0;
  // The list that was sent last. Even an empty one is sent, because a client holds its queries back until it has a
  // list.
  let sentServers: string | undefined;
  let sentStore: string | undefined;
  const announceStore = (): void => {
    const name = storeName?.();
    if (name !== undefined && name !== sentStore) responses.frame((writer) => frames.writeStoreName(writer, name));
    sentStore = name;
  };
  const say = (ticket: number, response: ClientResponse): void => {
    // The client of a new group may leave this server before the next tick.
    if (sentStore !== undefined && !isFinalName(sentStore)) announceStore();
    responses.frame((writer) => frames.writeClientResponse(writer, ticket, response));
  };
  return {
    keepalive: frames.serverKeepalive,
    // An open query came before the arriving request. It waits for this server, not for the link.
    progress: () => (openQueryCount === 0 ? frames.serverProgress : undefined),
    take(frame: Uint8Array): boolean {
      if (frames.isClientKeepalive(frame)) return true;
      const request = frames.decodeClientRequest(frame, payloads);
      if (request === undefined) return false;
      const { ticket, payload, position } = request;
      if (openCount >= openMax) say(ticket, { type: 'not-done', reason: 'overloaded', leader: '' });
      else {
        const isQuery = payload.type === 'query';
        openCount++;
        if (isQuery) openQueryCount++;
        const respond = (response: ClientResponse): void => {
          openCount--;
          if (isQuery) openQueryCount--;
          say(ticket, response);
        };
        serve(payload, respond, position);
      }
      return true;
    },
    drained(): void {
      stream.resume();
      responses.drained();
    },
    /** Sends the name of the store and then the addresses of the servers to the client, unless it has them. */
    sendServers(servers: readonly string[]): void {
      announceStore();
      const sent = servers.join(' ');
      if (sent === sentServers) return;
      if (sentServers === undefined) responses.frame(frames.writeReadsPositions);
      sentServers = sent;
      responses.frame((writer) => frames.writeServers(writer, servers));
    },
  };
}
