import type { IncomingHttpHeaders, IncomingMessage, ServerResponse } from 'node:http';
import type { TokenRight } from '@grp/core/edge';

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
  /** From now on, the handler writes to `raw` itself. */
  hijack(): unknown;
}

/** How the requests of a route are checked. */
interface RouteOptions {
  /** JSON Schemas. */
  readonly schema?: { readonly body?: object; readonly querystring?: object };
  /** Largest body, in bytes (default: the setting `bodyBytesMax`). */
  readonly bodyLimit?: number;
  /** Whether a GET route also responds to HEAD (default true). */
  readonly exposeHeadRoute?: boolean;
  /** As in a `Route`. */
  readonly config?: { readonly summary?: string; readonly right?: TokenRight; readonly logs?: readonly string[] };
  /** Runs before the body is read, and must call `done`. */
  readonly onRequest?: (request: HttpRequest, reply: HttpReply, done: () => void) => void;
  readonly preValidation?: (request: HttpRequest) => Promise<void>;
}

type Handler<Types extends RequestTypes> = (request: HttpRequest<Types>, reply: HttpReply) => unknown;

interface AddRoute {
  <Types extends RequestTypes>(path: string, handler: Handler<Types>): void;
  <Types extends RequestTypes>(path: string, options: RouteOptions, handler: Handler<Types>): void;
}

/**
 * Takes the routes of a role. This is a small part of Fastify's interface, so that a role with routes does not install
 * Fastify. Most roles pass it to `serve`.
 */
export interface Router {
  readonly get: AddRoute;
  readonly post: AddRoute;
}
