// Finds out which file an HTTP request refers to, and whether that file is confidential. The file routes and the access
// checks share this code, so that they cannot disagree about a name.
//
// Files and S3 objects share one namespace. An object can have a name that is not a valid path, and can be stored in
// "parts", in which case the SHA-256 of its content is unknown. See `takesObjects`.
import { fromUtf8 } from '@grp/core/internal';
import { nameFromBytes, ownPrefix } from '@grp/dfs/internal';
import { headerOf, type Query } from '@grp/host/internal';
import type { FastifyRequest } from 'fastify';

/** The start of a file's URL path. The URL-encoded name follows it. */
export const filesPath = '/v1/dfs/files/';

/**
 * Extracts the file name from a URL. After percent-decoding, it must be valid UTF-8.
 * @param isObject whether to accept any name that an S3 object or an internal file can have
 * @throws GrpError DFS_NAME_INVALID
 */
export function nameInUrl(url: string, isObject = false): string {
  return nameFromBytes(nameBytesInUrl(url), isObject);
}

function nameBytesInUrl(url: string): Uint8Array {
  // Skip `filesPath` by segments and not by length, because the router also accepts percent-escapes in that part.
  const segments = (url.split('?', 1)[0] ?? '').split('/');
  const text = segments.slice(filesPath.split('/').length - 1).join('/');
  return percentDecoded(text);
}

/** Returns the file name or the prefix that a request refers to, or '' if it has neither. Access checks use this. */
export function fileIn({ url, query, body, routeOptions }: FastifyRequest): string {
  if (routeOptions.url === `${filesPath}*`) return nameInUrl(url);
  const { name: file, prefix } = { ...(query as Query), ...(body as Query | undefined) };
  return file ?? prefix ?? '';
}

/** Decodes percent-escapes into raw bytes, so that the caller can reject invalid UTF-8. A stray `%` is kept. */
function percentDecoded(text: string): Uint8Array {
  // Because of the capturing group, the runs of escapes end up at the odd indexes.
  const pieces = text.split(/((?:%[0-9A-Fa-f]{2})+)/);
  const bytesOf = (piece: string, at: number): Buffer =>
    at % 2 === 0 ? Buffer.from(piece) : Buffer.from(piece.replaceAll('%', ''), 'hex');
  return Buffer.concat(pieces.map(bytesOf));
}

/**
 * Whether the client has declared, with the header `grp-objects`, that it can handle any S3 object. Such a client does
 * not use names as paths, and knows that an object in parts has no SHA-256. It may also access the store's internal
 * files, so the header is ignored for users with an account (if `userOf` is given).
 */
export function takesObjects(request: FastifyRequest, userOf?: unknown): boolean {
  return userOf === undefined && headerOf(request, 'grp-objects') === 'true';
}

/** The folder for files that are shared in chat rooms. Each room has a subfolder, such as `.rooms/general/`. */
const roomsFolder = '.rooms/';

/**
 * Whether a request for `/v1/dfs/files/NAME` needs a token with all rights, instead of the right to read or write. The
 * files of chat rooms are private messages. The store's internal files have the secrets of S3 keys, and `takesObjects`
 * gives access to them, and to the headers of a restore.
 */
export function isConfidential(request: FastifyRequest): boolean {
  // The handler refuses a name that is not valid UTF-8.
  const name = fromUtf8(nameBytesInUrl(request.url)) ?? '';
  return takesObjects(request) || name.startsWith(roomsFolder) || name.startsWith(ownPrefix);
}

/** Like `isConfidential`, for a route that has the name as a parameter, and refuses the names of internal files. */
export function namesRoomFile({ method, body, query }: FastifyRequest): boolean {
  const name = ((method === 'POST' ? body : query) as { readonly name?: unknown } | null | undefined)?.name;
  return typeof name === 'string' && name.startsWith(roomsFolder);
}
