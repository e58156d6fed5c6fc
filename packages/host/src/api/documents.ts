// Helpers for the JSON bodies of the HTTP API. A response is a "document": an object whose field `schema` names its
// format and version, such as `grp.node.status/1`.
import { checkValue, is, isThenable } from '@grp/core/internal';

const isBody = is.such(
  'an object',
  (value) => value === undefined || (typeof value === 'object' && !isThenable(value)),
);

type Document<Body extends object> = { readonly schema: string } & Body;

/** Returns `body` with the additional field `schema`, whose value is `grp.<name>/1`. */
export function asDocument<Body extends object>(name: string, body: Body): Document<Body> {
  checkValue('asDocument', 'name', name, is.name);
  checkValue('asDocument', 'body', body, isBody);
  return { schema: `grp.${name}/1`, ...body };
}

/** Formats a wall-clock time as ISO 8601. Returns null if the time is missing or outside the range of `Date`. */
export function isoTime(wallMs: number | undefined): string | null {
  if (wallMs === undefined || !(Math.abs(wallMs) <= 8.64e15)) return null;
  return new Date(wallMs).toISOString();
}

/** Encodes bytes for JSON: as `payload` if they are valid UTF-8, and otherwise as `payloadBase64`. */
export function payloadFields(payload: Uint8Array): { readonly payload: string } | { readonly payloadBase64: string } {
  try {
    // `ignoreBOM` keeps a leading byte order mark in the text, so that encoding the text yields the same bytes.
    return { payload: new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(payload) };
  } catch {
    return { payloadBase64: Buffer.from(payload.buffer, payload.byteOffset, payload.length).toString('base64') };
  }
}

/** The inverse of `payloadFields`. Returns no bytes if both fields are missing. */
export function payloadBytes(body: {
  readonly payload?: string | undefined;
  readonly payloadBase64?: string | undefined;
}): Uint8Array {
  if (body.payloadBase64 !== undefined) return new Uint8Array(Buffer.from(body.payloadBase64, 'base64'));
  return new TextEncoder().encode(body.payload ?? '');
}
