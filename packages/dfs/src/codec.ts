// Encodes and decodes the requests and replies of the metadata service, and validates requests.
//
// The messages themselves are defined in messages.ts. Decoding only ensures that a message is well-formed. Before the
// service acts on a request, it calls `requestProblem`, which checks names, sizes and ranges, so that no invalid value
// reaches the replicated log. Each `…Problem` function returns a phrase for an error message, or undefined if the value
// is valid.
import { decodeShape } from '@grp/core/internal';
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

/** Encodes a request to the metadata service. It does not validate the request. */
export function encodeRequest(request: MetaRequest): Uint8Array {
  return encodeAround(requestShape, request, request.kind === 'commit-put' ? request.content?.length : 0);
}

/** Decodes a request. Returns undefined if the bytes are malformed, too long, or of an unknown kind. Never throws. */
export function decodeRequest(bytes: Uint8Array): MetaRequest | undefined {
  return bytes.length > messageBytesMax ? undefined : decodeShape(requestShape, bytes);
}

/** Encodes a reply of the metadata service. */
export function encodeReply(reply: MetaReply): Uint8Array {
  return encodeAround(replyShape, reply, reply.kind === 'found' ? reply.content?.length : 0);
}

/** Decodes a reply. Returns undefined if the bytes are malformed, too long, or of an unknown kind. Never throws. */
export function decodeReply(bytes: Uint8Array): MetaReply | undefined {
  return bytes.length > messageBytesMax ? undefined : decodeShape(replyShape, bytes);
}

/** The maximum size of an encoded request or reply. It is large enough for a `hold-report` of 10,000 blobs. */
export const messageBytesMax = 4_194_304;

export const listLimitMax = 10_000;
export const requestIdMax = 64;
export const authorMax = 64;
export const replicasMax = 16;
/** The maximum length of a version's attributes. They must hold what S3 allows: 2 KB of metadata and ten tags. */
export const attributesMax = 16_384;
const textMax = 256;
const itemsMax = 10_000;
/** The most blobs in one `set-replicas` request. A node does nothing else while it applies the command. */
const changedBlobsMax = 1_000;
/**
 * The highest log position that `advance` may jump to. Version numbers are positions, and clients parse at most 15
 * digits, so this leaves room for the log to keep counting.
 */
const advanceMax = 900_000_000_000_000;

/** Validates a request. Returns an error code and a phrase that says what is wrong, or undefined if it is valid. */
export function requestProblem(request: MetaRequest): { readonly code: string; readonly problem: string } | undefined {
  const wrongType = typeProblem(request);
  if (wrongType !== undefined) return { code: 'DFS_REQUEST_INVALID', problem: wrongType };
  if ('name' in request) {
    const problem = storedNameProblem(request.name);
    if (problem !== undefined) return { code: 'DFS_NAME_INVALID', problem };
  }
  const problem = valueProblem(request);
  return problem === undefined ? undefined : { code: 'DFS_REQUEST_INVALID', problem };
}

function valueProblem(request: MetaRequest): string | undefined {
  switch (request.kind) {
    case 'open-put':
      return putProblem(request);
    case 'commit-put':
      return putProblem(request) ?? blobIdProblem(request.blob) ?? commitProblem(request);
    case 'remove':
      return requestIdProblem(request.requestId) ?? detailsProblem(request);
    case 'annotate':
      return (
        (request.requestId === undefined ? undefined : requestIdProblem(request.requestId)) ?? detailsProblem(request)
      );
    case 'abandon-put':
      return blobIdProblem(request.blob) ?? countProblem(request.holders.length, replicasMax);
    case 'add-holders':
      return (
        countProblem(request.items.length, itemsMax) ?? firstProblem(request.items, ({ blob }) => blobIdProblem(blob))
      );
    case 'list':
    case 'browse':
    case 'versions':
      return rangeProblem('limit', request.limit, listLimitMax);
    case 'hold-report':
      return (
        countProblem(request.blobs.length, itemsMax) ?? firstProblem(request.blobs, ({ blob }) => blobIdProblem(blob))
      );
    case 'set-replicas':
      return (
        rangeProblem('replicas', request.replicas, replicasMax) ??
        countProblem(request.blobs.length, changedBlobsMax) ??
        firstProblem(request.blobs, blobIdProblem)
      );
    case 'advance':
      return rangeProblem('position', request.position, advanceMax);
    // A file server handles these three requests itself, so they should not reach the metadata service.
    case 'keep-all':
    case 'keep-blobs':
      return 'only a file server keeps blobs';
    case 'check-copies':
      return 'only a file server checks its replicas';
    case 'heartbeat':
      return (
        countProblem(request.corrupt?.blobs.length ?? 0, itemsMax) ??
        firstProblem(request.corrupt?.blobs ?? [], blobIdProblem)
      );
    case 'repair-status': {
      const { blobs = [] } = request.corruptOf ?? {};
      return countProblem(blobs.length, itemsMax) ?? firstProblem(blobs, blobIdProblem);
    }
    case 'rot-report':
      return blobIdProblem(request.blob);
    case 'join':
      return firstProblem([request.node, request.life, request.address], (text) =>
        text === '' || text.length > textMax ? 'an id, life or address is empty or too long' : undefined,
      );
    default:
      return undefined;
  }
}

function putProblem(put: RequestOf<'open-put' | 'commit-put'>): string | undefined {
  return (
    requestIdProblem(put.requestId) ??
    (put.replicas === undefined ? undefined : rangeProblem('replicas', put.replicas, replicasMax)) ??
    detailsProblem(put)
  );
}

const partsPrefix = `${ownPrefix}part/`;

/** Checks `attributes`, `keep` and the fields about parts. An absent field gets a default that passes its check. */
function detailsProblem({
  keep = 1,
  attributes = '',
  ...put
}: Partial<Pick<RequestOf<'commit-put'>, 'name' | 'keep' | 'attributes' | 'parts' | 'partsOf'>>): string | undefined {
  if (attributes.length > attributesMax) return `attributes have at most ${attributesMax} characters`;
  const { name = '', parts, partsOf = ownPrefix } = put;
  // Deleting a version also deletes its parts. A part must therefore not have parts, or it could end up owning itself.
  const isPartWithParts = parts !== undefined && name.startsWith(partsPrefix);
  const isPrefixValid = /^\/s3\/part\/[^/]+\/$/.test(parts?.prefix ?? `${partsPrefix}x/`);
  if (isPartWithParts || !isPrefixValid || !partsOf.startsWith(ownPrefix)) {
    return `the names of parts begin with ${partsPrefix}ID/`;
  }
  return rangeProblem('keep', keep, keepsAll);
}

function commitProblem({ sha256, acks, bytes, content, author }: RequestOf<'commit-put'>): string | undefined {
  if (author !== undefined && author.length > authorMax) return `an author has at most ${authorMax} characters`;
  if (!/^[0-9a-f]{64}$/.test(sha256)) return 'sha256 is not 64 hex digits';
  if (content !== undefined && (content.length !== bytes || bytes > inlineBytesMax)) {
    return `the content has ${content.length} bytes, and not ${bytes}, or more than ${inlineBytesMax}`;
  }
  return countProblem(acks.length, 2 * replicasMax);
}

function requestIdProblem(requestId: string): string | undefined {
  return requestId === '' || requestId.length > requestIdMax
    ? `a request id has 1 to ${requestIdMax} characters`
    : undefined;
}

function blobIdProblem(blob: string): string | undefined {
  return /^[0-9a-f]{32}$/.test(blob) ? undefined : 'a blob id is not 32 hex digits';
}

function rangeProblem(what: string, value: number, max: number): string | undefined {
  return value >= 1 && value <= max && Number.isInteger(value) ? undefined : `${what} must be 1 to ${max}`;
}

function countProblem(count: number, max: number): string | undefined {
  return count > max ? `more than ${max} items` : undefined;
}

function firstProblem<Item>(items: readonly Item[], problemOf: (item: Item) => string | undefined): string | undefined {
  for (const item of items) {
    const problem = problemOf(item);
    if (problem !== undefined) return problem;
  }
  return undefined;
}
