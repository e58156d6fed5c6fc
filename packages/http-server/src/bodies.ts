// Limits the time and the memory that bodies take while Fastify buffers them. The requests of routes with
// `config: { streams: true }` are exempt, because they buffer little and may take arbitrarily long.
import type { IncomingMessage, ServerResponse } from 'node:http';
import { Socket } from 'node:net';
import { Readable } from 'node:stream';
import type { Clock } from '@grp/core';
import {
  AdmittedBody,
  ResponseRoom,
  smallRequestBytes,
  type BodyRefusal,
  type RequestAllowance,
} from '@grp/core/internal';
import { httpError } from '@grp/host/api';
import { busyError, refuseSlow } from '@grp/host/internal';
import type { FastifyInstance, FastifyRequest } from 'fastify';

export const protobufType = 'application/x-protobuf';

interface BodyLimits {
  readonly clock: Clock;
  /** A client that takes longer to send its body is disconnected. Time spent waiting for room does not count. */
  readonly timeoutMs: number;
  /** If undefined, only the time is limited. */
  readonly allowance: RequestAllowance | undefined;
}

export function limitBodies(app: FastifyInstance, { clock, timeoutMs, allowance }: BodyLimits): void {
  app.addHook('preParsing', (request, reply, payload, done) => {
    const { raw, routeOptions } = request;
    const length = raw.headers['content-length'];
    const bytes = raw.headers['transfer-encoding'] === undefined ? Number(length ?? 0) : Infinity;
    if (bytes === 0 || routeOptions.config.streams === true) return done();
    const timer = timeBody(raw, timeoutMs);
    if (bytes <= smallRequestBytes || allowance === undefined) return done();

    const body = new AdmittedBody({
      allowance,
      clock,
      length,
      bytesMax: routeOptions.bodyLimit,
      // In a binary body, the bytes of `{` and `[` are just data.
      objectsMax: isProtobuf(raw) ? undefined : routeOptions.config.objectsMax,
      errorOf: (refusal) => errorOf(refusal, request),
      onLarge: timer.restartAfter,
    });
    whenResponding(reply.raw, () => body.release());
    const chunks = body.read<Buffer>(payload.iterator({ destroyOnReturn: false }));
    // Fastify stops listening for errors once it has refused a body.
    return done(
      null,
      Readable.from(chunks, { objectMode: false }).on('error', () => {}),
    );
  });
}

/**
 * Refuses a GET whose large JSON finds no room. It has been built by then, but it is not kept for a slow client.
 * Monitoring is exempt, and so are the node's requests to itself, which have no real socket.
 */
export function limitResponses(app: FastifyInstance, allowance: RequestAllowance): void {
  app.addHook('onSend', (request, reply, payload, done) => {
    const isLimited = request.method === 'GET' && typeof payload === 'string' && request.socket instanceof Socket;
    if (!isLimited || request.routeOptions.config.right === 'metrics') return done(null, payload);
    return new ResponseRoom(allowance, reply.raw).take(payload.length) ? done(null, payload) : done(busyError());
  });
}

function isProtobuf({ headers }: IncomingMessage): boolean {
  return headers['content-type']?.split(';', 1)[0]?.trim().toLowerCase() === protobufType;
}

/** Disconnects the client unless its body ends within `timeoutMs`. */
function timeBody(request: IncomingMessage, timeoutMs: number): { restartAfter: (pause: Promise<unknown>) => void } {
  const start = (): NodeJS.Timeout => setTimeout(() => refuseSlow(request.socket), timeoutMs);
  let timer = start();
  for (const event of ['end', 'close']) request.once(event, () => clearTimeout(timer));
  return {
    restartAfter(pause) {
      clearTimeout(timer);
      void pause.finally(() => {
        if (!request.readableEnded && !request.destroyed) timer = start();
      });
    },
  };
}

/**
 * Calls `listener` when the response begins, and when it closes. Waiting for its end would let a watch keep its room
 * forever. Node.js has no event for the beginning, but every response goes through `writeHead`.
 */
function whenResponding(response: ServerResponse, listener: () => void): void {
  const writeHead = response.writeHead.bind(response) as (...args: unknown[]) => ServerResponse;
  response.writeHead = (...args: unknown[]) => {
    listener();
    return writeHead(...args);
  };
  response.once('close', listener);
}

function errorOf(refusal: BodyRefusal, { routeOptions }: FastifyRequest): Error {
  if (refusal === 'busy') return busyError();
  // The server's error handler translates this like Fastify's own error.
  if (refusal === 'too-large') return Object.assign(new Error('the body is too large'), { statusCode: 413 });
  const problem = `it has more than ${routeOptions.config.objectsMax} objects and lists`;
  return httpError('NODE_BODY_INVALID', { context: { problem }, hint: 'Split the request.' });
}
