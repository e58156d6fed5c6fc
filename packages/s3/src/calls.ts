// A request and its response, as the operations see them, and the readers of its headers and parameters.
import type { IncomingHttpHeaders } from 'node:http';
import type { Readable } from 'node:stream';
import type { Clock } from '@grp/core';
import type { Access } from './access.ts';
import { S3Error } from './errors.ts';
import type { Payload } from './payload.ts';
import type { ObjectStore } from './ports.ts';

/** What all requests share. */
export interface S3 {
  readonly store: ObjectStore;
  readonly access: Access;
  readonly clock: Clock;
  /** During a copy, the client gets a byte after this time. */
  readonly silenceMsMax: number;
}

/** One request, after its signature was checked. */
export interface Call {
  readonly method: string;
  /** Empty: the request is about all buckets. */
  readonly bucket: string;
  /** Empty: the request is about the bucket. */
  readonly key: string;
  /** As the client has named it, without parameters. */
  readonly url: string;
  /** Without those of a signature. */
  readonly query: ReadonlyMap<string, string>;
  readonly headers: IncomingHttpHeaders;
  readonly payload: Payload;
  /** Empty: the request is not signed. */
  readonly user: string;
  /** False: the key of the request must not create buckets. */
  readonly createsBuckets: boolean;
  /** When it arrived, in Unix ms. */
  readonly nowMs: number;
  /** Aborted when the client is gone. */
  readonly signal: AbortSignal;
}

export interface S3Response {
  /** Default: 200, or 204 without a body. */
  readonly status?: number;
  readonly headers?: Readonly<Record<string, string>>;
  /** A text is XML. */
  readonly body?: string | Uint8Array | Readable;
  /** Instead of `body`: XML that is sent when the work has ended. */
  readonly lateBody?: Promise<string>;
}

/** The name of an object in the store. */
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

/** The value of a header that takes some words, in any case. @throws S3Error InvalidArgument */
export function parseChoice<Word extends string>(call: Call, name: string, words: readonly Word[]): Word | undefined {
  const text = header(call, name)?.toUpperCase();
  const word = words.find((one) => one === text);
  if (text === undefined || word !== undefined) return word;
  throw new S3Error('InvalidArgument', `${name} must be ${words.join(' or ')}.`);
}

const numberMax = 2_147_483_647;

/**
 * The number in a parameter of a list.
 * @param otherwise if the client has not given it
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
