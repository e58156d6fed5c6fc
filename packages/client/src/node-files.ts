// The calls on files that work both with a node in the program and over a connection, and the checks of their options.
import type { Readable } from 'node:stream';
import type { WaitOptions } from '@grp/core';
import { is, notNull, waitChecks, type OptionChecks } from '@grp/core/internal';
import type {
  DfsClient,
  FileStream,
  GetFileOptions,
  PutFileOptions,
  PutFileResult,
  RemoveFileOptions,
} from '@grp/dfs/node';

export type PutOptions = WaitOptions &
  Pick<PutFileOptions, 'ifVersion' | 'ifAbsent' | 'requestId' | 'replicas' | 'keep' | 'bytesHint'> & {
    /** Text to keep with the version, such as its content type. Files in S3 buckets cannot have it. */
    readonly attributes?: string | undefined;
  };
export type ReadOptions = WaitOptions & Pick<GetFileOptions, 'version' | 'range'>;
export type GetOptions = ReadOptions & Pick<GetFileOptions, 'known'>;
export type RemoveOptions = WaitOptions &
  Pick<RemoveFileOptions, 'ifVersion' | 'requestId'> & {
    /** 0 deletes all versions immediately, instead of adding a deletion marker. */
    readonly erase?: 0;
  };

/**
 * The files of `connectNode`. Those of `openNode` have this type too, so code that takes it works with both. Unless
 * documented otherwise, a call fails with DFS_REQUEST_INVALID if an option is invalid, with DFS_ABORTED if its `signal`
 * aborts, and with DFS_TIMEOUT after its `timeoutMs`.
 */
export interface NodeFiles extends Pick<DfsClient, 'list' | 'stat' | 'versions'> {
  /**
   * Stores bytes or a stream as the newest version of a file. If a node fails, a put of bytes continues at another one,
   * and still applies only once. A put whose stream has been read fails instead.
   * @throws GrpError DFS_NAME_INVALID, DFS_CONFLICT, DFS_NO_SERVERS, DFS_NO_QUORUM, DFS_META_UNREACHABLE, DFS_FULL,
   * DFS_SOURCE_CHANGED
   */
  put(
    name: string,
    from: Uint8Array | Blob | Readable | AsyncIterable<Uint8Array>,
    options?: PutOptions,
  ): Promise<PutFileResult>;
  /**
   * Reads a file as a stream, which continues at another node if one fails. The stream can fail with DFS_NOT_FOUND,
   * DFS_UNREADABLE, DFS_CORRUPT or DFS_META_UNREACHABLE.
   * @throws GrpError DFS_NAME_INVALID
   */
  get(name: string, options?: GetOptions): FileStream;
  /** Reads a file, or a range of it, into memory. @throws GrpError with the same codes as `get` and its stream */
  read(name: string, options?: ReadOptions): Promise<Uint8Array<ArrayBuffer>>;
  /** Removes a file. @throws GrpError DFS_NOT_FOUND, DFS_CONFLICT */
  remove(name: string, options?: RemoveOptions): Promise<{ readonly version: number }>;
}

/** The attributes travel in the URL, and a node accepts 16 KiB for that and the headers together. */
const attributesBytesMax = 8_000;

// The node checks the upper limits of the numbers.
const changeChecks = {
  ...waitChecks,
  ifVersion: notNull(is.whole()),
  requestId: is.such('1 to 64 printable ASCII characters', (id) => typeof id === 'string' && /^[!-~]{1,64}$/.test(id)),
};

export const putChecks: OptionChecks<PutOptions> = {
  ...changeChecks,
  ifAbsent: is.boolean,
  replicas: is.whole({ min: 1 }),
  keep: is.whole({ min: 1 }),
  bytesHint: is.such(is.whole().wanted, (value) => is.whole().holds(value) || Number.isNaN(value)),
  attributes: is.such(
    `a text of up to ${attributesBytesMax} characters when it is encoded for a URL`,
    (text) =>
      typeof text === 'string' &&
      text.isWellFormed() &&
      new URLSearchParams({ '': text }).toString().length <= attributesBytesMax + 1,
  ),
};

export const removeChecks: OptionChecks<RemoveOptions> = {
  ...changeChecks,
  erase: is.such('0, because a connection can erase only all versions', (value) => value === 0),
};

export const readChecks: OptionChecks<ReadOptions> = {
  ...waitChecks,
  version: is.whole(),
  range: is.options({ offset: is.whole(), length: is.whole({ max: Infinity }) }),
};

export const getChecks: OptionChecks<GetOptions> = {
  ...readChecks,
  known: is.such('the result of stat', (value) =>
    Number.isSafeInteger((value as GetOptions['known'])?.manifest?.bytes),
  ),
};

export const versionsChecks = { ...waitChecks, limit: is.whole({ min: 1 }) };
export const listChecks = { ...versionsChecks, after: is.string };
