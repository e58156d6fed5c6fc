// Says which format level each request needs.
//
// During a rolling upgrade, nodes of different releases apply the same metadata log, and must get the same results. The
// log's "format level" says which features its entries may use, and it rises only when all servers can read the new
// level. service.ts raises it before it passes on a request that needs more. See "Format levels" in docs/upgrading.md.
import { parseRecord } from '@grp/core';
import type { MetaRequest } from '../messages.ts';
import { bucketPrefix, ownPrefix } from '../names.ts';

/** Releases that support only level 1 keep at most this many versions of a file. */
const firstKeepMax = 1_000;

/** Returns the format level that the log must have before this request may be handled. */
export function levelOf(request: MetaRequest): number {
  if (request.kind === 'advance' || ('restoredVersion' in request && request.restoredVersion !== undefined)) return 6;
  if ((request.kind === 'commit-put' || request.kind === 'annotate') && hasQuota(request)) return quotaLevel;
  if (request.kind === 'set-replicas') return 5;
  if (request.kind === 'forget-server') return 4;
  if (hasDetails(request)) return 2;
  if (request.kind !== 'commit-put' && request.kind !== 'open-put') return 1;
  // Level 1 releases would show the store's internal files, such as the S3 access keys, to every client.
  return request.name.startsWith(ownPrefix) || (request.keep ?? 1) > firstKeepMax ? 2 : 1;
}

/**
 * Whether the request uses "details", such as attributes and parts. Level 1 releases would apply its command without
 * those fields.
 */
export function hasDetails(request: MetaRequest): boolean {
  if (request.kind === 'annotate') return true;
  if (request.kind === 'remove') return (request.attributes ?? request.keep ?? request.erase) !== undefined;
  return request.kind === 'commit-put' && (request.attributes ?? request.parts ?? request.partsOf) !== undefined;
}

/** The format level that bucket quotas need. Releases that do not support it would ignore a quota. */
export const quotaLevel = 3;

/** Whether the file is the record of an S3 bucket, and its attributes set a quota. */
export function hasQuota({ name, attributes }: { readonly name: string; readonly attributes?: unknown }): boolean {
  if (!name.startsWith(bucketPrefix) || typeof attributes !== 'string') return false;
  return parseRecord(attributes)?.['quota'] !== undefined;
}
