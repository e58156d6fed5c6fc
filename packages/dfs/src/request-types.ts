// A request from the network has the right types, because it was decoded. One from a program in the same process can have
// anything, and would reach the log.
import { is } from '@grp/core/edge';
import { failed, type MetaReply, type MetaRequest } from './messages.ts';

type Holds = (value: unknown) => boolean;
type FieldOf<Request> = Request extends unknown ? Exclude<keyof Request, 'kind'> : never;

/** The last time that a `Date` can have. */
export const timeMax = 8_640_000_000_000_000;
const idMax = 256;
/** Above the longest name of the store. */
const textMax = 4_096;

const isString: Holds = (value) => typeof value === 'string';
/** A lone surrogate would be stored as another character. */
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

/** A field has the same type in all requests that have it. */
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
  keepsDetails: isBoolean,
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
  readsParts: isBoolean,
  replicas: isCount,
  requestId: isText,
  restoredVersion: isCount,
  sha256: isString,
  since: isCount,
  storesInline: isBoolean,
  through: isString,
  version: isCount,
  zone: textUpTo(textMax),
};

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

/** Why a value is no request, as part of a sentence. Undefined: it has the fields and types of one. */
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

/** The reply to a value that is no request. Undefined: it is one. */
export function refusalOf(request: unknown): MetaReply | undefined {
  const problem = typeProblem(request);
  return problem === undefined ? undefined : failed('DFS_REQUEST_INVALID', problem);
}
