import { checkValue, is, isThenable } from '@grp/core/edge';

const isBody = is.such(
  'an object',
  (value) => value === undefined || (typeof value === 'object' && !isThenable(value)),
);

/** A document of the HTTP API: `grp.<noun>.<what>/<version>` and its content. */
type Document<Body extends object> = { readonly schema: string } & Body;

/** Adds the schema `grp.<name>/1` to a body. */
export function asDocument<Body extends object>(name: string, body: Body): Document<Body> {
  checkValue('asDocument', 'name', name, is.name);
  checkValue('asDocument', 'body', body, isBody);
  return { schema: `grp.${name}/1`, ...body };
}

/** The time in ISO 8601; null if it is missing or out of range. */
export function isoTime(wallMs: number | undefined): string | null {
  if (wallMs === undefined || !(Math.abs(wallMs) <= 8.64e15)) return null;
  return new Date(wallMs).toISOString();
}

/** Bytes as `payload` when they are UTF-8 text, else as `payloadBase64`. */
export function payloadFields(payload: Uint8Array): { readonly payload: string } | { readonly payloadBase64: string } {
  try {
    // A byte order mark is kept, so that the text gives the same bytes again.
    return { payload: new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(payload) };
  } catch {
    return { payloadBase64: Buffer.from(payload.buffer, payload.byteOffset, payload.length).toString('base64') };
  }
}

/** Reads the bytes of a body, which are text or base64; empty if both are missing. */
export function payloadBytes(body: {
  readonly payload?: string | undefined;
  readonly payloadBase64?: string | undefined;
}): Uint8Array {
  if (body.payloadBase64 !== undefined) return new Uint8Array(Buffer.from(body.payloadBase64, 'base64'));
  return new TextEncoder().encode(body.payload ?? '');
}
