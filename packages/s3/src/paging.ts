// Helpers for the operations that list buckets, objects, versions, uploads and parts.
import { wholeSeconds } from '@grp/core/internal';
import type { Call, S3 } from './calls.ts';
import { S3Error } from './errors.ts';
import type { Browse, Browsed } from './ports.ts';
import { encoded } from './signature.ts';

/**
 * Formats a time for an XML response. It is cut to whole seconds, because clients compare it with the header
 * `Last-Modified`, which has no milliseconds.
 */
export function listedTime(ms: number): string {
  return new Date(wholeSeconds(ms)).toISOString();
}

/**
 * Returns the function that formats names in a listing. It URL-encodes them if the request has `encoding-type=url`.
 * @throws S3Error InvalidArgument
 */
export function parseEncoding({ query }: Call): (name: string) => string {
  const encoding = query.get('encoding-type');
  if (encoding === undefined) return (name) => name;
  if (encoding === 'url') return (name) => encoded(name, /* keepsSlashes */ true);
  throw new S3Error('InvalidArgument', 'encoding-type must be url.');
}

/** Fetches one page of a listing. S3 allows a limit of 0, which gets an empty page without asking the store. */
export async function browse({ store }: S3, request: Browse): Promise<Browsed> {
  return request.limit === 0 ? { versions: [], prefixes: [], more: false } : store.browse(request);
}

/** Returns the name or common prefix that sorts last in a page, by its UTF-8 bytes. The next page begins after it. */
export function lastOf({ versions, prefixes }: Browsed): string {
  const names = [versions.at(-1)?.name ?? '', prefixes.at(-1) ?? ''];
  return names.toSorted((a, b) => Buffer.compare(Buffer.from(a), Buffer.from(b)))[1] as string;
}
