import { decodeShape } from '@grp/core/wire';
import {
  encodeAround,
  replyShape,
  requestShape,
  type MetaReply,
  type MetaRequest,
  type RequestOf,
} from './messages.ts';
import { inlineBytesMax } from './meta/inline-content.ts';
import { keepsAll } from './meta/records.ts';
import { ownPrefix, storedNameProblem } from './names.ts';
import { typeProblem } from './request-types.ts';

/** Encodes a request. */
export function encodeRequest(request: MetaRequest): Uint8Array {
  return encodeAround(requestShape, request, request.kind === 'commit-put' ? request.content?.length : 0);
}

/** Undefined: the bytes are no request, or one of an unknown kind. Never throws. */
export function decodeRequest(bytes: Uint8Array): MetaRequest | undefined {
  return bytes.length > messageBytesMax ? undefined : decodeShape(requestShape, bytes);
}

/** Encodes a reply. */
export function encodeReply(reply: MetaReply): Uint8Array {
  return encodeAround(replyShape, reply, reply.kind === 'found' ? reply.content?.length : 0);
}

/** Undefined: the bytes are no reply, or one of an unknown kind. Never throws. */
export function decodeReply(bytes: Uint8Array): MetaReply | undefined {
  return bytes.length > messageBytesMax ? undefined : decodeShape(replyShape, bytes);
}

/** The longest message, in bytes. It has room for a hold report of 10,000 blobs. */
export const messageBytesMax = 4_194_304;

export const listLimitMax = 10_000;
export const requestIdMax = 64;
export const authorMax = 64;
export const replicasMax = 16;
/** S3 allows 2 KB of metadata and ten tags. */
export const attributesMax = 16_384;
const textMax = 256;
const itemsMax = 10_000;
/** A server does nothing else while it applies a command. */
const changedBlobsMax = 1_000;
/** Clients read version numbers of up to 15 digits, and the log must be able to count on. */
const advanceMax = 900_000_000_000_000;

/** Why a request is invalid, as part of a sentence, and the error code. Undefined: it is valid. */
export function requestProblem(request: MetaRequest): { readonly code: string; readonly problem: string } | undefined {
  const wrongType = typeProblem(request);
  if (wrongType !== undefined) return { code: 'DFS_REQUEST_INVALID', problem: wrongType };
  if ('name' in request) {
    const problem = storedNameProblem(request.name);
    if (problem !== undefined) return { code: 'DFS_NAME_INVALID', problem };
  }
  const problem = wrongIn(request);
  return problem === undefined ? undefined : { code: 'DFS_REQUEST_INVALID', problem };
}

function wrongIn(request: MetaRequest): string | undefined {
  switch (request.kind) {
    case 'open-put':
      return wrongPut(request);
    case 'commit-put':
      return wrongPut(request) ?? wrongBlob(request.blob) ?? wrongCommit(request);
    case 'remove':
      return wrongRequestId(request.requestId) ?? wrongDetails(request);
    case 'annotate':
      return (request.requestId === undefined ? undefined : wrongRequestId(request.requestId)) ?? wrongDetails(request);
    case 'abandon-put':
      return wrongBlob(request.blob) ?? tooMany(request.holders.length, replicasMax);
    case 'add-holders':
      return tooMany(request.items.length, itemsMax) ?? first(request.items, ({ blob }) => wrongBlob(blob));
    case 'list':
    case 'browse':
    case 'versions':
      return inRange('limit', request.limit, listLimitMax);
    case 'hold-report':
      return tooMany(request.blobs.length, itemsMax) ?? first(request.blobs, ({ blob }) => wrongBlob(blob));
    case 'set-replicas':
      return (
        inRange('replicas', request.replicas, replicasMax) ??
        tooMany(request.blobs.length, changedBlobsMax) ??
        first(request.blobs, wrongBlob)
      );
    case 'advance':
      return inRange('position', request.position, advanceMax);
    case 'keep-all':
    case 'keep-blobs':
      return 'only a file server keeps blobs';
    case 'check-copies':
      return 'only a file server checks its replicas';
    case 'heartbeat':
      return tooMany(request.corrupt?.blobs.length ?? 0, itemsMax) ?? first(request.corrupt?.blobs ?? [], wrongBlob);
    case 'repair-status': {
      const { blobs = [] } = request.corruptOf ?? {};
      return tooMany(blobs.length, itemsMax) ?? first(blobs, wrongBlob);
    }
    case 'rot-report':
      return wrongBlob(request.blob);
    case 'join':
      return first([request.node, request.life, request.address], (text) =>
        text === '' || text.length > textMax ? 'an id, life or address is empty or too long' : undefined,
      );
    default:
      return undefined;
  }
}

function wrongPut(put: RequestOf<'open-put' | 'commit-put'>): string | undefined {
  return (
    wrongRequestId(put.requestId) ??
    (put.replicas === undefined ? undefined : inRange('replicas', put.replicas, replicasMax)) ??
    wrongDetails(put)
  );
}

const partsPrefix = `${ownPrefix}part/`;

function wrongDetails({
  keep = 1,
  attributes = '',
  ...put
}: Partial<Pick<RequestOf<'commit-put'>, 'name' | 'keep' | 'attributes' | 'parts' | 'partsOf'>>): string | undefined {
  if (attributes.length > attributesMax) return `attributes have at most ${attributesMax} characters`;
  const { name = '', parts, partsOf = ownPrefix } = put;
  // Parts are deleted with their file, so they must not contain it.
  const isPart = parts !== undefined && name.startsWith(partsPrefix);
  if (isPart || !/^\/s3\/part\/[^/]+\/$/.test(parts?.prefix ?? `${partsPrefix}x/`) || !partsOf.startsWith(ownPrefix)) {
    return `the names of parts begin with ${partsPrefix}ID/`;
  }
  return inRange('keep', keep, keepsAll);
}

function wrongCommit({ sha256, acks, bytes, content, author }: RequestOf<'commit-put'>): string | undefined {
  if (author !== undefined && author.length > authorMax) return `an author has at most ${authorMax} characters`;
  if (!/^[0-9a-f]{64}$/.test(sha256)) return 'sha256 is not 64 hex digits';
  if (content !== undefined && (content.length !== bytes || bytes > inlineBytesMax)) {
    return `the content has ${content.length} bytes, and not ${bytes}, or more than ${inlineBytesMax}`;
  }
  return tooMany(acks.length, 2 * replicasMax);
}

function wrongRequestId(requestId: string): string | undefined {
  return requestId === '' || requestId.length > requestIdMax
    ? `a request id has 1 to ${requestIdMax} characters`
    : undefined;
}

function wrongBlob(blob: string): string | undefined {
  return /^[0-9a-f]{32}$/.test(blob) ? undefined : 'a blob id is not 32 hex digits';
}

function inRange(what: string, value: number, max: number): string | undefined {
  return value >= 1 && value <= max && Number.isInteger(value) ? undefined : `${what} must be 1 to ${max}`;
}

function tooMany(count: number, max: number): string | undefined {
  return count > max ? `more than ${max} items` : undefined;
}

function first<Item>(items: readonly Item[], wrong: (item: Item) => string | undefined): string | undefined {
  for (const item of items) {
    const problem = wrong(item);
    if (problem !== undefined) return problem;
  }
  return undefined;
}
