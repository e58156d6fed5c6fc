// The types that every S3 operation works with, and helpers that parse a request's headers and parameters. server.ts
// turns an HTTP request into a `Call`, passes it to an operation, and sends the `S3Response` that the operation
// returns.
import type { IncomingHttpHeaders } from 'node:http';
import type { Readable } from 'node:stream';
import type { Clock } from '@grp/core';
import type { Access } from './access.ts';
import { S3Error } from './errors.ts';
import type { Payload } from './payload.ts';
import type { ObjectStore } from './ports.ts';

/** The dependencies that all requests of one server share. */
export interface S3 {
  readonly store: ObjectStore;
  readonly access: Access;
  readonly clock: Clock;
  /** How long a copy may keep the client waiting before the server sends some bytes to prevent a timeout. */
  readonly silenceMsMax: number;
}

/** One request. If it was signed, its signature has already been verified. */
export interface Call {
  readonly method: string;
  /** The bucket's name, or empty if the request does not concern one bucket, as in ListBuckets. */
  readonly bucket: string;
  /** The object's key, or empty if the request does not concern one object. */
  readonly key: string;
  /** The URL that the client used, without the query string. */
  readonly url: string;
  /** The query parameters, except those of a presigned URL that hold its signature or stand for headers. */
  readonly query: ReadonlyMap<string, string>;
  readonly headers: IncomingHttpHeaders;
  readonly payload: Payload;
  /** The user whose access key signed the request, or empty for an anonymous request. */
  readonly user: string;
  /** False if the request's access key is not allowed to create buckets. */
  readonly createsBuckets: boolean;
  /** When the request arrived, in Unix ms. */
  readonly nowMs: number;
  /** Aborted if the client disconnects before the response is complete. */
  readonly signal: AbortSignal;
}

export interface S3Response {
  /** The HTTP status. Default: 200. */
  readonly status?: number;
  readonly headers?: Readonly<Record<string, string>>;
  /** A string is sent with the content type `application/xml`. */
  readonly body?: string | Uint8Array | Readable;
  /**
   * Replaces `body` for slow work. The server sends the headers immediately, and keeps the connection alive with
   * whitespace until this XML is ready.
   */
  readonly lateBody?: Promise<string>;
}

/** Returns the name of the file that holds an object in the store. */
export function nameOf({ bucket, key }: Pick<Call, 'bucket' | 'key'>): string {
  return `${bucket}/${key}`;
}

const keyBytesMax = 1_024;

/** @throws S3Error KeyTooLongError */
export function checkKey(key: string): void {
  if (Buffer.byteLength(key) > keyBytesMax) {
    throw new S3Error('KeyTooLongError', `The key of an object has at most ${keyBytesMax} bytes.`);
  }
}

export function header(call: Pick<Call, 'headers'>, name: string): string | undefined {
  const value = call.headers[name];
  return value === undefined ? undefined : String(value);
}

/**
 * Parses a header whose value must be one of the upper-case `words`, ignoring case. Returns undefined if it is absent.
 * @throws S3Error InvalidArgument for any other value
 */
export function parseChoice<Word extends string>(call: Call, name: string, words: readonly Word[]): Word | undefined {
  const text = header(call, name)?.toUpperCase();
  const word = words.find((one) => one === text);
  if (text === undefined || word !== undefined) return word;
  throw new S3Error('InvalidArgument', `${name} must be ${words.join(' or ')}.`);
}

const numberMax = 2_147_483_647;

/**
 * Parses a whole number in a parameter or header, such as `max-keys`.
 * @param name the parameter's name, for the error message
 * @param otherwise the result if the text is missing or empty
 * @throws S3Error InvalidArgument
 */
export function parseNumber(
  text: string | undefined,
  name: string,
  otherwise: number,
  [min, max]: readonly [number, number] = [0, numberMax],
): number {
  if (text === undefined || text === '') return otherwise;
  if (/^\d{1,10}$/.test(text) && Number(text) >= min && Number(text) <= max) return Number(text);
  throw new S3Error('InvalidArgument', `${name} must be a whole number from ${min} to ${max}.`);
}
