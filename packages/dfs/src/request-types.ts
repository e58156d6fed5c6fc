// Checks at run time that a value has the fields and types of a `MetaRequest`.
//
// A request from the network has the right types, because the decoder built it. But a caller in the same process can
// pass anything, and without this check, its values would reach the replicated log. `requestProblem` in codec.ts adds
// the rules that depend on the kind of request.
import { is } from '@grp/core/internal';
import { failed, type MetaReply, type MetaRequest } from './messages.ts';

type Holds = (value: unknown) => boolean;
type FieldOf<Request> = Request extends unknown ? Exclude<keyof Request, 'kind'> : never;

/** The latest time that a `Date` can represent, in milliseconds since 1970. */
export const timeMax = 8_640_000_000_000_000;
const idMax = 256;
/** A generous limit for texts, longer than any name in the store. */
const textMax = 4_096;

const isString: Holds = (value) => typeof value === 'string';
/**
 * Accepts well-formed strings up to a length. Encoding a lone surrogate as UTF-8 would silently change it to U+FFFD.
 */
const textUpTo =
  (max: number): Holds =>
  (value) =>
    typeof value === 'string' && value.length <= max && value.isWellFormed();
const isText = textUpTo(Infinity);
const isId = textUpTo(idMax);
const isCount: Holds = (value) => Number.isSafeInteger(value) && (value as number) >= 0;
const isBoolean: Holds = (value) => typeof value === 'boolean';
const numberUpTo =
  (max: number): Holds =>
  (value) =>
    typeof value === 'number' && value >= 0 && value <= max;
const listOf =
  (holds: Holds): Holds =>
  (value) =>
    Array.isArray(value) && !value.includes(undefined) && value.every((item) => holds(item));

function recordWith(fields: Readonly<Record<string, Holds>>): Holds {
  const entries = Object.entries(fields);
  return (value) =>
    typeof value === 'object' &&
    value !== null &&
    entries.every(([name, holds]) => holds((value as Record<string, unknown>)[name]));
}

const isAck = recordWith({ node: isId, incarnation: isCount, epoch: isCount });
const isHeld = recordWith({ blob: isString, epoch: isCount, bytes: isCount, sha256: isString });
export const isBucketCondition = recordWith({
  name: isId,
  created: isId,
  versioning: (value) => value === undefined || isId(value),
  isEmpty: (value) => value === undefined || isBoolean(value),
});

/**
 * The check for each field name. One table serves all kinds of request, because they use each name for the same type.
 * The exception is `blobs`, which lists either ids or the entries of a `hold-report`.
 */
const fields: Readonly<Record<FieldOf<MetaRequest>, Holds>> = {
  acks: listOf(isAck),
  address: isText,
  after: isString,
  afterVersion: isCount,
  asOf: isCount,
  at: numberUpTo(timeMax),
  attributes: isText,
  author: isText,
  avoid: listOf(isId),
  before: isCount,
  blob: isString,
  blobs: listOf((item) => isString(item) || isHeld(item)),
  bytes: isCount,
  bytesHint: isCount,
  check: isId,
  content: (value) => is.bytes.holds(value),
  corrupt: recordWith({ blobs: listOf(isString) }),
  corruptOf: recordWith({ blobs: listOf(isString) }),
  delimiter: isString,
  epoch: isCount,
  erase: isCount,
  freeBytes: numberUpTo(Number.MAX_VALUE),
  history: isBoolean,
  holders: listOf(isId),
  ifAbsent: isBoolean,
  ifAttributes: isText,
  ifBucket: isBucketCondition,
  ifVersion: isCount,
  incarnation: isCount,
  inlineMax: isCount,
  intent: isString,
  isClosed: isBoolean,
  isRetiring: isBoolean,
  items: listOf(recordWith({ blob: isString, ack: isAck })),
  keep: isCount,
  life: isText,
  limit: isCount,
  name: isString,
  node: isText,
  parts: recordWith({ prefix: textUpTo(textMax), bytes: isCount }),
  partsAt: isCount,
  partsOf: textUpTo(textMax),
  position: isCount,
  prefix: isString,
  reader: isString,
  replicas: isCount,
  requestId: isText,
  restoredVersion: isCount,
  sha256: isString,
  since: isCount,
  through: isString,
  version: isCount,
  zone: textUpTo(textMax),
};

/** The fields that each kind of request must have. */
const needed: { readonly [Request in MetaRequest as Request['kind']]: readonly FieldOf<Request>[] } = {
  'open-put': ['name', 'requestId', 'avoid'],
  'commit-put': ['name', 'requestId', 'blob', 'epoch', 'bytes', 'sha256', 'acks'],
  'abandon-put': ['blob', 'holders'],
  'add-holders': ['items'],
  lookup: ['name'],
  list: ['prefix', 'limit'],
  versions: ['name', 'limit'],
  remove: ['name', 'requestId'],
  stat: ['name'],
  servers: [],
  'repair-status': [],
  'hold-report': ['node', 'incarnation', 'asOf', 'blobs'],
  'rot-report': ['node', 'incarnation', 'blob'],
  join: ['node', 'life', 'address', 'zone', 'freeBytes'],
  heartbeat: ['node', 'incarnation', 'freeBytes'],
  browse: ['prefix', 'limit'],
  annotate: ['name', 'version', 'attributes'],
  'keep-blobs': ['reader', 'blobs'],
  'check-copies': [],
  'forget-server': ['node'],
  'set-replicas': ['replicas', 'blobs'],
  advance: ['position'],
  'keep-all': ['reader'],
};

const holdsByField: ReadonlyMap<string, Holds> = new Map(Object.entries(fields));
const neededByKind: ReadonlyMap<unknown, readonly string[]> = new Map(Object.entries(needed));

/** Returns a phrase that says why a value is not a request, or undefined if it is one. Unknown fields are ignored. */
export function typeProblem(given: unknown): string | undefined {
  const request = (given ?? {}) as Readonly<Record<string, unknown>>;
  const names = neededByKind.get(request['kind']);
  if (names === undefined) return 'its kind is unknown';
  for (const name of names) if (request[name] === undefined) return `${name} is missing`;
  for (const name in request) {
    const value = request[name];
    if (value !== undefined && holdsByField.get(name)?.(value) === false) {
      return `${name} has a wrong type, size or range`;
    }
  }
  return undefined;
}

/** Returns the `failed` reply for a value that is not a request, or undefined if it is one. */
export function refusalOf(request: unknown): MetaReply | undefined {
  const problem = typeProblem(request);
  return problem === undefined ? undefined : failed('DFS_REQUEST_INVALID', problem);
}
