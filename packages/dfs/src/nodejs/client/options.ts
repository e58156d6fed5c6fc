// The options, results and events of `DfsClient`, followed by the run-time checks of those options. Each table of
// checks has one entry per option. call-options.ts applies a table to the options of a call.
//
// A write never changes a file in place, but adds a version. A removal adds a "deletion marker", a version without
// content. Options that mention buckets or restores serve the S3 server and the restore of a backup.
import type { Readable } from 'node:stream';
import { type Clock, type OpenOptions, type Random, type Streams, type WaitOptions, type Check } from '@grp/core';
import { is, notNull, openChecks, required, waitChecks, type OptionChecks } from '@grp/core/internal';
import { keyOptionChecks } from '@grp/transport-udp/internal';
import type { PutOptions } from '../../client/put-machine.ts';
import { attributesMax, authorMax, listLimitMax, replicasMax, requestIdMax } from '../../codec.ts';
import type { ClientConfig } from '../../config.ts';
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
  /** The dfs addresses of some nodes, as `host:port`, or just a host for port 7952. At least one must be running. */
  readonly servers: readonly string[];
  /** The cluster's keys, as base64 or bytes. The first one encrypts. Default: no encryption. */
  readonly keys?: readonly (string | Uint8Array)[] | undefined;
  /**
   * Instead of `keys`: the nodes' key file, with the mode 600. The client reads it again for each new connection, so it
   * follows a rotation.
   */
  readonly keyFile?: string | URL | undefined;
  /** The transport. By default, the client opens its own TCP connections, which `close` ends. */
  readonly streams?: Streams;
  /** The nearest file server. The client prefers to read from it. */
  readonly near?: ServerId;
  /**
   * Accepts every name that an object in a bucket can have, such as `photos/../x` (default false). Never use such a
   * name as a path.
   */
  readonly anyNames?: boolean;
  /** The replication factor for puts that specify none (default: the nodes' `--dfs-replicas`, or 3). */
  readonly replicas?: number | undefined;
  /** Settings of puts and gets, such as their timeouts. See `clientConfig`. */
  readonly config?: Partial<ClientConfig>;
  /** Settings of the connections. See `transferConfig`. */
  readonly transfer?: Partial<TransferConfig>;
  readonly clock?: Clock;
  readonly random?: Random;
  /** Called with an error that indicates a bug in grp. The affected call also fails. By default, `onError` gets it. */
  readonly onFatal?: (cause: unknown) => void;
}

/** The options of a client that runs in the same process as a file server, as a node's own clients do. */
export interface LocalClientOptions extends DfsClientOptions {
  /** The metadata service in this process. It is asked first. */
  readonly local?: (request: MetaRequest) => Promise<MetaReply>;
  /** The blob store of `near`, if that server runs in this process. The client then reads from it directly. */
  readonly store?: BlobStore;
  /**
   * Returns the log position of the latest join of the server `near`, like its `FileServerOptions.incarnation`. If it
   * is given, the client also writes to `store` directly.
   */
  readonly incarnation?: () => number;
}

/**
 * Options of `put`. Among the inherited options, `ifVersion`, `ifAbsent` and `ifBucket` make the put conditional, and
 * `sha256` is the expected digest of the content. `parts`, `partsOf` and `partsAt` are for multipart uploads, and `at`
 * and `restoredVersion` are for restores.
 */
export interface PutFileOptions
  extends
    WaitOptions,
    Conditions,
    Pick<PutOptions, 'ifBucket'>,
    Pick<PutOptions, 'author' | 'attributes' | 'parts' | 'partsOf' | 'partsAt' | 'sha256' | 'at' | 'restoredVersion'> {
  /** Replication factor (default: that of the client). */
  readonly replicas?: number | undefined;
  /**
   * How many versions to keep from now on, including this one. In a bucket with versioning, this applies only until the
   * next write.
   */
  readonly keep?: number | undefined;
  /**
   * Makes a retry safe: a repeated put with the same id returns the version that the first put created. Each change
   * needs its own id (default: a random id). With another name or other content, the put fails with
   * `DFS_REQUEST_INVALID`.
   */
  readonly requestId?: string | undefined;
  /**
   * The length of a stream, if it is known. If the stream ends sooner, the put fails with `DFS_SOURCE_CHANGED`. A
   * longer stream is stored in full. With this option, small files need fewer round trips, and the put can fail early
   * if the quota or the disks have no room for this length. The servers reserve that room until the put ends. `NaN`,
   * such as the number of a missing `Content-Length`, means that the length is unknown.
   */
  readonly bytesHint?: number | undefined;
  /**
   * Frees the memory of each chunk of a stream after use, which saves a third of the CPU time (default false). A freed
   * chunk is empty, so set this only if nothing else uses the chunks.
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
  /** The servers that the commit has recorded as holders of the content. More may be added afterwards. */
  readonly replicas: readonly ServerId[];
}

/** The result of `stat`. `manifest` describes the version, and `holders` are the running servers that have it. */
export interface FileStat extends FoundReply {
  /** The number of the newest version, as `put` has returned it. */
  readonly version: number;
}

/** Options of `get`. `signal` and `timeoutMs` apply until the stream has ended. */
export interface GetFileOptions extends WaitOptions {
  /** The version to read (default: the newest). */
  readonly version?: number | undefined;
  /** The result of `stat`. The get then reads exactly this version, and needs no lookup of its own. */
  readonly known?: FoundReply | undefined;
  /**
   * For a backup: declares that the servers in `known` have been asked to keep the content. The get then continues even
   * if the version is deleted (default false).
   */
  readonly isKept?: boolean | undefined;
  /** Reads `length` bytes from `offset` on, by default to the end. */
  readonly range?: { readonly offset: number; readonly length?: number | undefined } | undefined;
  /**
   * How the content is verified. With `frames`, each MiB is checked against the CRC-32 that its writer computed.
   * `whole` (default) also checks the file's SHA-256, which takes about 0.6 ms of CPU time per MiB. A range is checked
   * as with `frames`.
   */
  readonly verify?: 'whole' | 'frames' | undefined;
}

/** Options of `read`. */
export interface ReadFileOptions extends WaitOptions, Pick<GetFileOptions, 'version' | 'verify' | 'range'> {
  /**
   * A buffer to read into, which must be large enough. The result is then a view of it. Allocating memory often takes
   * longer than the transfer, so a program that reads many large files should reuse one buffer. After an error, the
   * buffer may contain unverified bytes.
   */
  readonly into?: Uint8Array | undefined;
}

/** Options of `list`. */
export interface ListFilesOptions extends WaitOptions {
  /** Lists the names after this one. */
  readonly after?: string | undefined;
  /** The maximum number of files to return (default 1,000). */
  readonly limit?: number | undefined;
}

/** Options of `versions`. */
export interface VersionsOptions extends WaitOptions {
  /** The maximum number of versions to return (default 100). */
  readonly limit?: number | undefined;
}

/** Options of `remove`. */
export interface RemoveFileOptions extends WaitOptions {
  /** Removes the file only if this is its newest version. */
  readonly ifVersion?: number;
  /** Makes a retry safe: calls with the same id take effect only once (default: a random id). */
  readonly requestId?: string;
  /** Text to store with the deletion marker. If it is given, a marker is added even if the file does not exist. */
  readonly attributes?: string;
  /** How many versions to keep from now on, including the deletion marker. */
  readonly keep?: number;
  /** Deletes this version immediately, instead of adding a deletion marker. 0 deletes all versions. */
  readonly erase?: number;
  /** The time of the deletion marker in Unix ms, for a restore (default: now). */
  readonly at?: number;
  /** For a restore: the version number that the deletion marker had in the backup. */
  readonly restoredVersion?: number;
  /** For an S3 server: the state that the bucket must be in for the removal to succeed. */
  readonly ifBucket?: BucketCondition;
}

/**
 * A file that is being read. The stream ends normally only if all content was correct, and fails otherwise. If the
 * program learns of a failure neither from the stream nor from `found`, the error goes to `onError`.
 */
export interface FileStream {
  readonly stream: Readable;
  /** Resolves with the version and the length when the first bytes have arrived. Rejects if the stream fails first. */
  readonly found: Promise<GetFound>;
}

/** What a client reports. */
export type DfsClientEvent = {
  /**
   * Emitted when the client first gets the list of file servers, and when it notices that a server has joined,
   * restarted or failed. The client polls for changes every 10 s.
   */
  readonly type: 'servers';
  readonly servers: readonly FileServer[];
};

export const clientChecks: OptionChecks<LocalClientOptions> = {
  ...openChecks,
  servers: required(is.listOf(is.string)),
  ...keyOptionChecks,
  streams: isStreams,
  local: is.function,
  near: is.string,
  store: isStore,
  incarnation: is.function,
  anyNames: is.boolean,
  replicas: is.anything, // the constructor checks it with `putChecks`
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

/** The checks that `put` and `remove` share. */
const changeChecks = {
  ...waitChecks,
  ifVersion: notNull(is.whole()),
  requestId: textOf(1, requestIdMax),
  // The maximum, `keepsAll`, stands for "keep every version".
  keep: is.whole({ min: 1, max: keepsAll }),
  at: is.number({ min: 0, max: timeMax }),
  restoredVersion: is.whole({ min: 1 }),
  ifBucket: {
    ...is.options({ name: is.string, created: is.string, versioning: is.string, isEmpty: is.boolean }),
    ...is.such('the name and state of a bucket', isBucketCondition),
  },
};

export const putChecks: OptionChecks<PutFileOptions> = {
  ...changeChecks,
  ifAbsent: is.boolean,
  author: textOf(0, authorMax),
  attributes: is.either(attributesCheck, is.function),
  parts: is.options({ prefix: required(is.name), bytes: required(is.whole()) }),
  partsOf: is.name,
  partsAt: is.whole(),
  sha256: is.string,
  replicas: is.whole({ min: 1, max: replicasMax }),
  bytesHint: is.such(is.whole().wanted, (value) => is.whole().holds(value) || Number.isNaN(value)),
  freesPieces: is.boolean,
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
  isKept: is.boolean,
  range: rangeCheck,
};

export const readChecks: OptionChecks<ReadFileOptions> = { ...readingChecks, range: rangeCheck, into: is.bytes };

export const versionsChecks: OptionChecks<VersionsOptions> = {
  ...waitChecks,
  limit: is.whole({ min: 1, max: listLimitMax }),
};

export const listChecks: OptionChecks<ListFilesOptions> = { ...versionsChecks, after: is.string };
