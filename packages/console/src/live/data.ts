// Reads the pages of the console's view of keys and files, through the routes that the command line uses too.
//
// Each page begins at a "cursor", which is taken from the last entry of the page before it. The node finds the cursor in
// its sorted index, so it does not have to walk past earlier entries, and no request covers more than one page.
import { escapeName, escapeText } from '@grp/core/internal';
import type { ListDocument, StatDocument } from '@grp/node/api';

/** Sends a request to the node, as a POST if it has a body, and returns the JSON response. @throws RequestError */
export type Ask = <Document>(path: string, body?: object) => Promise<Document>;

/** A request has failed. The message is meant for the user, and `code` is the node's error code, if it sent one. */
export class RequestError extends Error {
  readonly code: string | undefined;

  constructor(message: string, code?: string) {
    super(message);
    this.code = code;
  }
}

export interface PageRequest {
  /** The `next` of the previous page, or undefined for the first page. */
  readonly cursor: string | undefined;
  /** Read the node's own copy, which needs no leader but may be out of date. */
  readonly isLocal: boolean;
}

export interface Page<Entry> {
  readonly entries: readonly Entry[];
  /** The cursor of the next page, or undefined if this is the last. */
  readonly next: string | undefined;
}

export const pageSize = 25;

/** A key of the key-value store. Its revisions are strings, because they have 64 bits. */
export interface KeyEntry {
  /** The key in base64. Unlike `name`, this is unique. */
  readonly id: string;
  readonly name: string;
  /** The value as text. It is cut off after `shownBytesMax` bytes. */
  readonly value: string;
  readonly bytes: number;
  readonly revision: string;
  readonly createdRevision: string;
  /** The id of the lease in hexadecimal, as the commands print it. */
  readonly lease: string | undefined;
}

/** The response of `/v1/kv/range`. Bytes are base64, and fields with default values are left out. */
interface RangeDocument {
  readonly kvs?: readonly Partial<Record<'key' | 'value' | 'modRevision' | 'createRevision' | 'lease', string>>[];
  readonly more?: boolean;
}

/** How much of a value is shown. A browser needs seconds to lay out a megabyte of text. */
export const shownBytesMax = 65_536;

/** Reads a page of the keys that begin with `prefix`. The page is shorter if its values are too large for one response. */
export async function readKeys(ask: Ask, prefix: string, { cursor, isLocal }: PageRequest): Promise<Page<KeyEntry>> {
  // Keys are handled as strings with one character for each byte. UTF-8 never contains the byte 255, so the last byte
  // can be incremented. A range from a zero byte to a zero byte stands for all keys.
  const from = String.fromCodePoint(...new TextEncoder().encode(prefix));
  const end = from === '' ? '\0' : from.slice(0, -1) + String.fromCodePoint(from.charCodeAt(from.length - 1) + 1);
  const range = { key: cursor ?? btoa(from || '\0'), rangeEnd: btoa(end), serializable: isLocal };
  const read = (limit: number): Promise<RangeDocument> =>
    ask<RangeDocument>('/v1/kv/range', { ...range, limit: String(limit) }).catch((cause: unknown) => {
      if (limit === 1 || !(cause instanceof RequestError) || cause.code !== 'KV_ANSWER_TOO_LARGE') throw cause;
      return read(Math.ceil(limit / 5));
    });

  const { kvs = [], more = false } = await read(pageSize);
  const entries = kvs.map(({ key = '', value = '', modRevision = '0', createRevision = '0', lease }): KeyEntry => {
    const content = atob(value);
    return {
      id: key,
      name: textOf(atob(key), escapeName),
      value: textOf(content.slice(0, shownBytesMax), escapeText, { isCut: content.length > shownBytesMax }),
      bytes: content.length,
      revision: modRevision,
      createdRevision: createRevision,
      lease: lease && BigInt(lease).toString(16),
    };
  });
  // Appending a zero byte gives the first possible key after the last one.
  return { entries, next: more ? btoa(`${atob(entries.at(-1)?.id ?? '')}\0`) : undefined };
}

/**
 * Turns bytes, one in each character, into text. If they are not UTF-8, all but printable ASCII are written as bytes,
 * such as `\xff`.
 */
function textOf(bytes: string, escape: (text: string) => string, { isCut = false } = {}): string {
  try {
    const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
    // With `stream`, a character that the cut has split is dropped instead of being an error.
    const text = decoder.decode(
      Uint8Array.from(bytes, (one) => one.charCodeAt(0)),
      { stream: isCut },
    );
    return escape(text);
  } catch {
    return bytes.replaceAll(/[^ -~]/g, (byte) => `\\x${byte.charCodeAt(0).toString(16).padStart(2, '0')}`);
  }
}

export type FileEntry = ListDocument['files'][number];

/** Reads a page of the files whose names begin with `prefix`. */
export async function readFiles(ask: Ask, prefix: string, { cursor, isLocal }: PageRequest): Promise<Page<FileEntry>> {
  const query = queryOf({ prefix: prefix || undefined, after: cursor, limit: pageSize, local: isLocal });
  const { files, next } = await ask<ListDocument>(`/v1/dfs/ls?${query}`);
  return { entries: files, next };
}

/** A version of a file, or the record of its removal. */
export interface VersionEntry extends Pick<FileEntry, 'version' | 'bytes' | 'at'> {
  /** The servers that hold a replica. */
  readonly replicas: readonly string[];
  readonly deleted?: boolean;
}

/** Reads a page of a file's versions, the newest first. */
export async function readVersions(
  ask: Ask,
  name: string,
  { cursor, isLocal }: PageRequest,
): Promise<Page<VersionEntry>> {
  const query = queryOf({ name, before: cursor, limit: pageSize, local: isLocal, unnumbered: true });
  const { versions, next } = await ask<{ readonly versions: readonly VersionEntry[]; readonly next?: number }>(
    `/v1/dfs/versions?${query}`,
  );
  return { entries: versions, next: next?.toString() };
}

/** Reads the state of each replica of a file's newest version. */
export function readReplicas(ask: Ask, name: string): Promise<StatDocument> {
  return ask(`/v1/dfs/stat?${queryOf({ name })}`);
}

/** Only the servers' own checks read a replica, so a replica on a running server is not known to be good. */
const replicaWords = { live: 'no known fault', down: 'down or cut off', missing: 'missing', altered: 'corrupt' };

/**
 * Describes the replicas of a file's newest version. The console notices that a server does not respond some seconds
 * before the file store does, so `silent` overrides what the store reports about a replica without a fault.
 */
export function replicasText(
  { version, replicas, replicasWanted }: Pick<StatDocument, 'version' | 'replicas' | 'replicasWanted'>,
  silent: readonly string[],
): string {
  const states = replicas.map(({ node, state }) => {
    return `${node}: ${state === 'live' && silent.includes(node) ? 'no response' : replicaWords[state]}`;
  });
  return `Version ${version} has the replication factor ${replicasWanted}. ${states.toSorted().join(', ')}.`;
}

function queryOf(fields: Readonly<Record<string, string | number | boolean | undefined>>): string {
  const given = Object.entries(fields).filter(([, value]) => value !== undefined && value !== false);
  return new URLSearchParams(given.map(([name, value]) => [name, String(value)] as [string, string])).toString();
}
