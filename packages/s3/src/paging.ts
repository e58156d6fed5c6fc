// What the lists of buckets, objects, versions and uploads share.
import { wholeSeconds } from '@grp/core/edge';
import type { Call, S3 } from './calls.ts';
import { S3Error } from './errors.ts';
import type { Browse, Browsed } from './ports.ts';
import { encoded } from './signature.ts';

/** A time in a document. It has whole seconds, as in headers, because clients compare the two. */
export function listedTime(ms: number): string {
  return new Date(wholeSeconds(ms)).toISOString();
}

/** How a list writes names: encoded, if the client wants it. @throws S3Error InvalidArgument */
export function parseEncoding({ query }: Call): (name: string) => string {
  const encoding = query.get('encoding-type');
  if (encoding === undefined) return (name) => name;
  if (encoding === 'url') return (name) => encoded(name, true);
  throw new S3Error('InvalidArgument', 'encoding-type must be url.');
}

/** One page of a list. Clients may ask for an empty one. */
export async function browse({ store }: S3, request: Browse): Promise<Browsed> {
  return request.limit === 0 ? { versions: [], prefixes: [], more: false } : store.browse(request);
}

/** The last name of a page. The next page begins after it. */
export function lastOf({ versions, prefixes }: Browsed): string {
  const names = [versions.at(-1)?.name ?? '', prefixes.at(-1) ?? ''];
  return names.toSorted((a, b) => Buffer.compare(Buffer.from(a), Buffer.from(b)))[1] as string;
}
