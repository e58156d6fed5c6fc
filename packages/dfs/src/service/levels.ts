import { parseRecord } from '@grp/core';
import type { MetaRequest } from '../messages.ts';
import { bucketPrefix, ownPrefix } from '../names.ts';

/** Releases of level 1 keep at most so many versions of a file. */
const firstKeepMax = 1_000;

/** The format level that the log must have before it takes this request. */
export function levelOf(request: MetaRequest): number {
  if (request.kind === 'advance' || ('restoredVersion' in request && request.restoredVersion !== undefined)) return 6;
  if ((request.kind === 'commit-put' || request.kind === 'annotate') && hasQuota(request)) return quotaLevel;
  if (request.kind === 'set-replicas') return 5;
  if (request.kind === 'forget-server') return 4;
  if (hasDetails(request)) return 2;
  if (request.kind !== 'commit-put' && request.kind !== 'open-put') return 1;
  // Releases of level 1 would show the store's own files, such as the keys of S3, to every client.
  return request.name.startsWith(ownPrefix) || (request.keep ?? 1) > firstKeepMax ? 2 : 1;
}

/** Whether releases of level 1 would apply the request's command without some of its fields. */
export function hasDetails(request: MetaRequest): boolean {
  if (request.kind === 'annotate') return true;
  if (request.kind === 'remove') return (request.attributes ?? request.keep ?? request.erase) !== undefined;
  return request.kind === 'commit-put' && (request.attributes ?? request.parts ?? request.partsOf) !== undefined;
}

/** Releases before this level would ignore the quota of a bucket. */
export const quotaLevel = 3;

/** Whether a file is a bucket with a quota. */
export function hasQuota({ name, attributes }: { readonly name: string; readonly attributes?: unknown }): boolean {
  if (!name.startsWith(bucketPrefix) || typeof attributes !== 'string') return false;
  return parseRecord(attributes)?.['quota'] !== undefined;
}
