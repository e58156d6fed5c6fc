import { causeText, GrpError } from './errors.ts';

/** True for an object that is not an array, such as a parsed JSON object. */
export function isRecord(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/**
 * The object in a JSON text, or in the UTF-8 bytes of one. Undefined: the text is invalid, or it has another kind of
 * value.
 */
export function parseRecord(json: string | Uint8Array): Record<string, unknown> | undefined {
  try {
    const value: unknown = JSON.parse(typeof json === 'string' ? json : decoder.decode(json));
    return isRecord(value) ? value : undefined;
  } catch {
    return undefined;
  }
}

/** The operating system's code of an error, such as `ENOENT`. */
export function systemErrorCode(cause: unknown): string | undefined {
  const code = isRecord(cause) ? cause['code'] : undefined; // under Jest, such an error is no instance of `Error`
  return typeof code === 'string' ? code : undefined;
}

const problems: Readonly<Record<string, string>> = {
  ENOENT: 'there is no such file or folder',
  EACCES: 'permission denied',
  EPERM: 'permission denied',
  EISDIR: 'it is a folder',
  ENOTDIR: 'a part of the path is not a folder',
  EROFS: 'the file system is read-only',
  ENOSPC: 'the disk is full',
  EDQUOT: 'the quota is used up',
  ENAMETOOLONG: 'the name is too long',
  EADDRNOTAVAIL: 'this host has no such address',
  ENOTFOUND: 'the name is unknown',
};

/** The reason why a call of the operating system has failed, in a few words for people. */
export function problemOf(cause: unknown): string {
  const code = systemErrorCode(cause);
  return problems[code ?? ''] ?? code ?? (isRecord(cause) ? causeText(cause) : 'unknown');
}

/** For `catch` after a read: the file or folder does not exist. Other errors are thrown again. */
export function unlessMissing(cause: unknown): undefined {
  if (systemErrorCode(cause) !== 'ENOENT') throw cause;
  return undefined;
}

/**
 * Returns the fields without those that are `undefined`, so that they do not replace defaults or appear in a document.
 */
export function defined<const T extends object>(fields: T): { -readonly [K in keyof T]?: Exclude<T[K], undefined> } {
  const kept = Object.entries(fields).filter(([, value]) => value !== undefined);
  return Object.fromEntries(kept) as { [K in keyof T]?: Exclude<T[K], undefined> };
}

/** Converts values to bytes and back. You can pass the modules of msgpack and cbor directly. */
export interface Codec {
  encode(value: unknown): Uint8Array;
  /** Throws if the bytes are invalid. */
  decode(bytes: Uint8Array): unknown;
}

const encoder = new TextEncoder();
const decoder = new TextDecoder('utf-8', { fatal: true });

/**
 * Converts values to JSON. `undefined` becomes no bytes. For values that JSON does not support, such as a `Map`, a
 * `Date` or a `bigint`, use another codec.
 */
export const jsonCodec: Codec = {
  encode(value) {
    if (value === undefined) return new Uint8Array(0);
    let text: string | undefined;
    try {
      text = JSON.stringify(value);
    } catch (cause) {
      throw notJson(value, cause);
    }
    if (text === undefined) throw notJson(value);
    return encoder.encode(text);
  },
  decode: (bytes) => (bytes.length === 0 ? undefined : (JSON.parse(decoder.decode(bytes)) as unknown)),
};

function notJson(value: unknown, cause?: unknown): GrpError {
  const why = cause instanceof Error ? `: ${cause.message.split('\n', 1)[0] ?? ''}` : '';
  return new GrpError({
    code: 'VALUE_NOT_JSON',
    kind: 'usage',
    message: `A value of the type ${typeof value} cannot be written as JSON${why}.`,
    hint: 'Send plain objects, lists, texts and numbers, or give a codec of your own.',
    cause,
  });
}
