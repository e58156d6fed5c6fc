// Protects a node from too many, stalled or very slow HTTP transfers. The routes for files (file-routes.ts) and for
// backups admit each upload and download here.
import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import type { Cancel, Clock } from '@grp/core';
import { dfsError } from '@grp/dfs/internal';
import { refuseSlow } from '@grp/host/internal';
import type { FastifyReply, FastifyRequest } from 'fastify';

/**
 * The lowest accepted upload rate, averaged over `transferStallMs`. Even the slowest mobile networks are ten times as
 * fast.
 */
const uploadBytesPerSecondMin = 500;

/** Limits the number of concurrent uploads and downloads, and ends those that make no progress. */
export class Transfers {
  readonly #max: number;
  readonly #stallMs: number;
  #count = 0;

  constructor({ transfersMax, transferStallMs }: { readonly transfersMax: number; readonly transferStallMs: number }) {
    this.#max = transfersMax;
    this.#stallMs = transferStallMs;
  }

  get count(): number {
    return this.#count;
  }

  /**
   * Admits a transfer, which occupies a slot until its response closes. Disconnects the client if the transfer stalls,
   * or if its upload is too slow.
   * @throws GrpError DFS_BUSY if all slots are taken
   */
  begin({ raw }: FastifyRequest, reply: FastifyReply, clock: Clock): void {
    if (this.#count >= this.#max) {
      throw dfsError('DFS_BUSY', {
        hint: `This node carries ${this.#max} files already: ask another one, or try again.`,
      });
    }
    this.#count++;
    const releases = [cutWhenStalled(raw.socket, this.#stallMs), cutWhenSlow(raw, clock, this.#stallMs)];
    reply.raw.once('close', () => {
      this.#count--;
      for (const release of releases) release();
    });
  }
}

/**
 * Destroys the socket if no bytes move in either direction for `stallMs`. By default that is longer than the file
 * store's own timeout, so if the store is to blame, its error comes first.
 */
function cutWhenStalled(socket: Socket, stallMs: number): Cancel {
  const cut = (): void => void socket.destroy();
  socket.setTimeout(stallMs);
  socket.once('timeout', cut);
  return () => {
    socket.off('timeout', cut);
    socket.setTimeout(0);
  };
}

/**
 * Rejects an upload with status 408 if it is slower than `uploadBytesPerSecondMin`. Otherwise, a client could keep its
 * slot forever by sending a byte now and then.
 */
function cutWhenSlow(request: IncomingMessage, clock: Clock, stallMs: number): Cancel {
  const { socket } = request;
  const bytesMin = (uploadBytesPerSecondMin * stallMs) / 1_000;
  let bytesReadBefore = socket.bytesRead;
  let cancel = clock.wakeAt(clock.now() + stallMs, check);
  function check(): void {
    if (request.complete) return;
    // Unread bytes mean that the store is applying backpressure, so the low rate is not the client's fault.
    const isWaitingForClient = request.readableLength === 0;
    if (isWaitingForClient && socket.bytesRead - bytesReadBefore < bytesMin) {
      refuseSlow(socket, clock);
      return;
    }
    bytesReadBefore = socket.bytesRead;
    cancel = clock.wakeAt(clock.now() + stallMs, check);
  }
  return () => cancel();
}
