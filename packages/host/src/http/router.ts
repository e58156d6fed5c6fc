// The types with which roles add routes to a node's HTTP API. They describe a small subset of Fastify's interface, so
// that a role can have routes without depending on Fastify.
import type { IncomingHttpHeaders, IncomingMessage, ServerResponse } from 'node:http';
import type { TokenRight } from '@grp/core';

/** The types of a request's parts. */
interface RequestTypes {
  readonly Body?: unknown;
  readonly Querystring?: unknown;
  readonly Params?: unknown;
}

/** A request to the HTTP API. */
export interface HttpRequest<Types extends RequestTypes = RequestTypes> {
  readonly id: string;
  readonly headers: IncomingHttpHeaders;
  readonly body: Types['Body'];
  readonly query: Types['Querystring'];
  readonly params: Types['Params'];
  readonly raw: IncomingMessage;
}

/** The response to a request. A handler can also return a document, which is sent as JSON. */
export interface HttpReply {
  readonly raw: ServerResponse;
  code(status: number): HttpReply;
  type(contentType: string): HttpReply;
  header(name: string, value: string): HttpReply;
  /** Sends a document, bytes or a stream. */
  send(payload: unknown): unknown;
  /** Takes the response over from the framework. The handler must then write to `raw` itself. */
  hijack(): unknown;
}

/** How the requests of a route are checked. */
interface RouteOptions {
  /** The JSON Schemas that the body and the query must match. */
  readonly schema?: { readonly body?: object; readonly querystring?: object };
  /** Largest body, in bytes (default: the setting `bodyBytesMax`). */
  readonly bodyLimit?: number;
  /** Whether a GET route also responds to HEAD (default true). */
  readonly exposeHeadRoute?: boolean;
  /** These fields have the same meaning as in `Route`. */
  readonly config?: { readonly summary?: string; readonly right?: TokenRight; readonly logs?: readonly string[] };
  /** Runs before the body is read, and must call `done`. */
  readonly onRequest?: (request: HttpRequest, reply: HttpReply, done: () => void) => void;
  /** Runs before the request is checked against `schema`, and may convert its values. */
  readonly preValidation?: (request: HttpRequest) => Promise<void>;
}

type Handler<Types extends RequestTypes> = (request: HttpRequest<Types>, reply: HttpReply) => unknown;

interface AddRoute {
  <Types extends RequestTypes>(path: string, handler: Handler<Types>): void;
  <Types extends RequestTypes>(path: string, options: RouteOptions, handler: Handler<Types>): void;
}

/**
 * Registers the HTTP routes of a role. Most roles pass it to `serve` instead of calling it directly. It is a small
 * subset of Fastify's interface.
 */
export interface Router {
  readonly get: AddRoute;
  readonly post: AddRoute;
}
