// What a program gives to a client and gets from it, and the checks of what it gives.
import type { Readable } from 'node:stream';
import { GrpError, type Clock, type OpenOptions, type Random, type Streams, type WaitOptions } from '@grp/core';
import { checkOptions, is, openChecks, required, waitChecks, type Check, type OptionChecks } from '@grp/core/edge';
import { keysCheck } from '@grp/transport-udp/internal';
import type { PutOptions } from '../../client/put-machine.ts';
import { attributesMax, authorMax, listLimitMax, replicasMax, requestIdMax } from '../../codec.ts';
import type { ClientConfig } from '../../config.ts';
import { dfsError } from '../../errors.ts';
import type { BucketCondition, Conditions, FoundReply, MetaReply, MetaRequest } from '../../messages.ts';
import { keepsAll } from '../../meta/records.ts';
import type { FileServer, ServerId } from '../../model.ts';
import { isClock, isRandom, isSettings, isStore, isStreams } from '../../port-checks.ts';
import { isBucketCondition, timeMax } from '../../request-types.ts';
import type { TransferConfig } from '../net/config.ts';
import type { BlobStore } from '../store/blob-store.ts';
import type { GetFound } from './get-run.ts';

/** Options of `DfsClient`. */
export interface DfsClientOptions extends OpenOptions {
  /** The dfs addresses of some nodes: `host:port`, or a host for port 7952. One of them must run. */
  readonly servers: readonly string[];
  /** The cluster's keys, as base64 or bytes. The first one encrypts. Default: no encryption. */
  readonly keys?: readonly (string | Uint8Array)[] | undefined;
  /** Default: TCP connections, which `close` ends. */
  readonly streams?: Streams;
  /** The metadata service in this process, if there is one. It is asked first. */
  readonly local?: (request: MetaRequest) => Promise<MetaReply>;
  /** The nearest file server, for example the one in this process. The client prefers to read from it. */
  readonly near?: ServerId;
  /** The content of `near`, if that is in this process. It is then read without a connection. */
  readonly store?: BlobStore;
  /** As `FileServerOptions.incarnation` of `near`. With it, `store` is also written without a connection. */
  readonly incarnation?: () => number;
  /**
   * Accepts all names that objects of buckets can have, such as `photos/../x`. Never use such a name as a path (default
   * false).
   */
  readonly anyNames?: boolean;
  /** Replication factor of files that are put without one (default: that of the nodes, `--dfs-replicas`, or 3). */
  readonly replicas?: number | undefined;
  readonly config?: Partial<ClientConfig>;
  /** Settings of the connections: `transferConfig`. */
  readonly transfer?: Partial<TransferConfig>;
  readonly clock?: Clock;
  readonly random?: Random;
  /** Called after a bug in grp, which also fails the call. Default: `onError` gets it. */
  readonly onFatal?: (cause: unknown) => void;
}

/** Options of `put`. */
export interface PutFileOptions
  extends
    WaitOptions,
    Conditions,
    Pick<PutOptions, 'ifBucket'>,
    Pick<PutOptions, 'author' | 'attributes' | 'parts' | 'partsOf' | 'partsAt' | 'sha256' | 'at' | 'restoredVersion'> {
  /** Replication factor (default: that of the client). */
  readonly replicas?: number | undefined;
  /** How many versions to keep from now on, including this one. In a bucket with versioning, only until the next write. */
  readonly keep?: number | undefined;
  /** A repeated put with the same id gives the first one's version. Each change needs its own id (default: a new one). */
  readonly requestId?: string | undefined;
  /**
   * The length of a stream, if it is known; not an upper limit. Small files then need fewer round trips. The put can
   * fail at once if the quota or the disks have no room for this length. The servers hold that room until the put ends.
   */
  readonly bytesHint?: number | undefined;
  /**
   * Frees the memory of each piece of a stream after its use, which saves a third of the CPU time. Nobody else may use
   * the pieces (default false).
   */
  readonly freesPieces?: boolean | undefined;
  /** Called with the number of bytes that a majority of the servers has received. Its errors go to `onError`. */
  readonly onProgress?: ((bytes: number) => void) | undefined;
}

/** The version that a put has created. */
export interface PutFileResult {
  readonly name: string;
  readonly version: number;
  readonly bytes: number;
  readonly sha256: string;
  /** The servers that have it. Further ones may follow. */
  readonly replicas: readonly ServerId[];
}

/** Options of `get`. `signal` and `timeoutMs` count until the end of the stream. */
export interface GetFileOptions extends WaitOptions {
  /** Default: the newest. */
  readonly version?: number | undefined;
  /** The result of `stat`. The get then reads exactly this version, and needs no lookup of its own. */
  readonly known?: FoundReply | undefined;
  /** For a backup: the holders in `known` keep the content, so the get continues if the version is deleted (default false). */
  readonly isKept?: boolean | undefined;
  /** Reads `length` bytes from `offset` on, by default to the end. */
  readonly range?: { readonly offset: number; readonly length?: number | undefined } | undefined;
  /**
   * Each MiB is compared with the CRC-32 from its writer. `whole` (default) also compares a whole file with its
   * SHA-256, which needs about 0.6 ms of CPU time for each MiB. `frames` does not. A range is never compared with
   * the SHA-256.
   */
  readonly verify?: 'whole' | 'frames' | undefined;
}

/** Options of `read`. */
export interface ReadFileOptions extends WaitOptions, Pick<GetFileOptions, 'version' | 'verify' | 'range'> {
  /**
   * Memory for the content, which the result is then a part of. It must be long enough. New memory often takes more time
   * than the transfer, so programs that read many large files should use the same memory again. After an error, it may have
   * bytes that were not checked.
   */
  readonly into?: Uint8Array | undefined;
}

/** Options of `list`. */
export interface ListFilesOptions extends WaitOptions {
  /** Lists the names after this one. */
  readonly after?: string | undefined;
  /** Default: 1,000. */
  readonly limit?: number | undefined;
}

/** Options of `versions`. */
export interface VersionsOptions extends WaitOptions {
  /** Default: 100. */
  readonly limit?: number | undefined;
}

/** Options of `remove`. */
export interface RemoveFileOptions extends WaitOptions {
  /** Removes the file only if this is its newest version. */
  readonly ifVersion?: number;
  /** If you repeat a call with the same id, it is executed once (default: a new one). */
  readonly requestId?: string;
  /** Of the deletion marker. With them, also a file that does not exist gets one. */
  readonly attributes?: string;
  /** How many versions to keep from now on, including the deletion marker. */
  readonly keep?: number;
  /** Adds no deletion marker, but deletes this version at once; 0: all versions. */
  readonly erase?: number;
  /** The time of the deletion marker in Unix ms, for a restore (default: now). */
  readonly at?: number;
  /** For a restore: the number that the deletion marker had. */
  readonly restoredVersion?: number;
  /** For an S3 server: the bucket as it must be. */
  readonly ifBucket?: BucketCondition;
}

/**
 * A file that is being read. The stream ends only if all content was correct. Otherwise, it fails. If the program
 * learns of this neither from the stream nor from `found`, `onError` gets the error.
 */
export interface FileStream {
  readonly stream: Readable;
  /**
   * Resolves with the version and the length when its first bytes have arrived. Rejects if the stream fails before.
   */
  readonly found: Promise<GetFound>;
}

/** What a client reports. */
export type DfsClientEvent = {
  /** The client has learnt of the file servers, or that one has joined, restarted or failed. It asks every 10 s. */
  readonly type: 'servers';
  readonly servers: readonly FileServer[];
};

export const clientChecks: OptionChecks<DfsClientOptions> = {
  ...openChecks,
  servers: required(is.listOf(is.string)),
  keys: keysCheck,
  streams: isStreams,
  local: is.function,
  near: is.string,
  store: isStore,
  incarnation: is.function,
  anyNames: is.flag,
  replicas: is.anything, // as that of a put
  config: isSettings,
  transfer: isSettings,
  clock: isClock,
  random: isRandom,
  onFatal: is.function,
};

function textOf(min: number, max: number): Check {
  return is.such(
    `valid Unicode with ${min} to ${max} characters`,
    (value) => typeof value === 'string' && value.length >= min && value.length <= max && value.isWellFormed(),
  );
}

export const attributesCheck = textOf(0, attributesMax);

const changeChecks = {
  ...waitChecks,
  ifVersion: is.whole(),
  requestId: textOf(1, requestIdMax),
  keep: is.whole({ min: 1, max: keepsAll }),
  at: is.number({ min: 0, max: timeMax }),
  restoredVersion: is.whole({ min: 1 }),
  ifBucket: is.such('the name and state of a bucket', isBucketCondition),
};

export const putChecks: OptionChecks<PutFileOptions> = {
  ...changeChecks,
  ifAbsent: { ...is.flag, holds: (value) => [true, false, 0, 1].includes(value as boolean) }, // a condition is not guessed
  author: textOf(0, authorMax),
  attributes: is.either(attributesCheck, is.function),
  parts: is.options({ prefix: required(is.name), bytes: required(is.whole()) }),
  partsOf: is.name,
  partsAt: is.whole(),
  sha256: is.string,
  replicas: is.whole({ min: 1, max: replicasMax }),
  bytesHint: is.whole(),
  freesPieces: is.flag,
  onProgress: is.function,
};

export const removeChecks: OptionChecks<RemoveFileOptions> = {
  ...changeChecks,
  attributes: attributesCheck,
  erase: is.whole(),
};

const readingChecks = { ...waitChecks, version: is.whole(), verify: is.oneOf('whole', 'frames') };
const rangeCheck = is.options({ offset: is.whole(), length: is.whole({ max: Infinity }) });

export const getChecks: OptionChecks<GetFileOptions> = {
  ...readingChecks,
  known: is.such('the result of stat', (value) => {
    const { manifest, holders } = value as Partial<FoundReply>;
    return Array.isArray(holders) && Array.isArray(manifest?.holders) && Number.isSafeInteger(manifest.bytes);
  }),
  isKept: is.flag,
  range: rangeCheck,
};

export const readChecks: OptionChecks<ReadFileOptions> = { ...readingChecks, range: rangeCheck, into: is.bytes };

export const versionsChecks: OptionChecks<VersionsOptions> = {
  ...waitChecks,
  limit: is.whole({ min: 1, max: listLimitMax }),
};

export const listChecks: OptionChecks<ListFilesOptions> = { ...versionsChecks, after: is.string };

/** Options that released programs take from a URL or a header, as digits. */
const numbers = new Set(['version', 'ifVersion', 'erase', 'replicas', 'keep', 'bytesHint', 'limit', 'at', 'partsAt']);

/** The value that an option has always stood for, if it was given in another form. */
function meant(name: string, value: unknown): unknown {
  if (name === 'ifVersion' && value === null) return 0;
  if (name === 'bytesHint' && Number.isNaN(value)) return undefined;
  if (name === 'at' && value instanceof Date) return value.getTime();
  return typeof value === 'string' && numbers.has(name) && /^\d{1,15}$/.test(value) ? Number(value) : value;
}

/**
 * The options of a call, after their check. A signal alone stands for `{ signal }`.
 * @throws GrpError DFS_REQUEST_INVALID, as a server would respond
 */
export function checkCallOptions<Options extends WaitOptions>(
  call: string,
  given: Options | AbortSignal | undefined,
  checks: OptionChecks<NoInfer<Options>>,
): Options {
  let options = (is.signal.holds(given) ? { signal: given } : given) as Record<string, unknown> | undefined;
  if (typeof options === 'object') {
    for (const name in options) {
      const value = meant(name, options[name]);
      if (value !== options[name]) options = { ...options, [name]: value };
    }
  }
  try {
    return checkOptions(call, options as Options, checks);
  } catch (cause) {
    if (!(cause instanceof GrpError) || cause.code !== 'ARGUMENT_INVALID') throw cause;
    throw dfsError('DFS_REQUEST_INVALID', {
      context: { problem: cause.message.slice(0, -1) },
      hint: cause.hint,
      cause,
    });
  }
}
