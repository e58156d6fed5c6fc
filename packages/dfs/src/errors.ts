// The errors of the file store's client and metadata service, with their messages and hints. Create one with
// `dfsError`. In a message, `$x` is replaced with the field `x` of the error's context. `dfsError` derives `$file` from
// the context's `name`. The errors of a file server's disk are in nodejs/store/errors.ts.
import { defineErrors, type ErrorDetails, type GrpError } from '@grp/core';

const errorOf = defineErrors({
  DFS_NAME_INVALID: {
    kind: 'usage',
    message: '$file is not a valid file name: $problem.',
    hint: 'A name has 1 to 1,024 bytes of UTF-8, such as logs/a.txt. It must not start with / or contain NUL, and no part of its path may be "." or "..".',
  },
  DFS_REQUEST_INVALID: { kind: 'usage', message: 'The request is invalid: $problem.' },
  DFS_NOT_FOUND: {
    kind: 'not-found',
    message: 'Not found: $file.',
    hint: 'Check the name and the version: `dfs ls` lists the files, and `dfs versions NAME` lists their versions.',
  },
  DFS_CONFLICT: {
    kind: 'conflict',
    message: 'The condition for $file is not met: the newest version is $version.',
    hint: 'Read the newest version and try again with its number. Version 0 means that the file does not exist.',
  },
  DFS_NO_SERVERS: {
    kind: 'no-quorum',
    message: 'To store $file, $needed file servers with free space are needed; $usable of $known are available.',
    hint: 'Start more nodes with the role dfs, free some space, or lower the option replicas (--replicas). Give a node that stays alone dfsReplicas: 1 (--dfs-replicas 1).',
  },
  DFS_NO_QUORUM: {
    kind: 'no-quorum',
    message: 'To store $file, $needed file servers must confirm it; $acknowledged did: $problem.',
    hint: 'Nothing was stored. Try again; `dfs repair --status` shows which servers are running.',
  },
  DFS_META_UNREACHABLE: {
    kind: 'unreachable',
    message: 'The file store has not completed the request within $timeoutMs ms: $problem.',
    hint: 'A majority of the nodes that store the metadata must be running. A put may have succeeded: repeat it with the same request id.',
  },
  DFS_META_NO_QUORUM: {
    kind: 'no-quorum',
    message: 'The file store has no leader at the moment.',
    hint: 'A majority of the nodes that store the metadata must be running and connected.',
  },
  DFS_METADATA_LOST: {
    kind: 'failure',
    message: '$content has the content of a file store, but its metadata in $metadata is missing.',
    hint: 'Put that directory back, but never an old copy of it. Or join the other nodes of the store, or restore a backup with "grp restore". To begin an empty store instead, move the whole directory $content away.',
  },
  DFS_UNREADABLE: {
    kind: 'unreachable',
    message: 'Cannot read version $version of $file from any server that has it: $problem.',
    hint: 'Start the file servers that are down. If all run, the content may be gone: "grp dfs repair" shows that, and what to do. You can read an older version with the option version (--version).',
  },
  DFS_CORRUPT: {
    kind: 'violated',
    message: 'The received content of $file is corrupt: $problem.',
    hint: 'Nothing was saved. Try again: the corrupt replica was reported and will be replaced.',
  },
  DFS_SOURCE_CHANGED: {
    kind: 'failure',
    message: 'The source of $file changed or could not be read: $problem.',
    hint: 'Nothing was stored. Try again when no program writes to the source.',
  },
  DFS_ABORTED: { kind: 'failure', message: 'The request was cancelled.' },
  DFS_TIMEOUT: {
    kind: 'unreachable',
    message: '$call did not end within $timeoutMs ms.',
    hint: 'A put or removal may still take effect: repeat it with the same request id, which the store remembers for 65,536 writes (dfs.limits.requestsMax). Otherwise, try again and allow more time.',
  },
  DFS_FULL: {
    kind: 'failure',
    message: 'The store has reached a limit: $problem.',
    hint: 'Older versions take room, too, and a removed file keeps its room for a time, by default an hour. "grp dfs rm --erase NAME" frees it at once, also for a removed file; "grp dfs store" shows the names. Or raise that limit: dfs.limits.filesMax, objectsMax or quotaBytes on all nodes, or the memory of that node.',
  },
  DFS_DISK_FULL: {
    kind: 'failure',
    message: 'This file server has no free space.',
    hint: 'It gets no new files until there is space. Free some space, or add disks or nodes.',
  },
  DFS_BUSY: { kind: 'failure', message: 'The server is busy.', hint: 'Try again in a moment.' },
  DFS_SERVER_EXPELLED: {
    kind: 'conflict',
    message: 'The file server $node was declared lost.',
    hint: 'It joins again by itself.',
  },
  DFS_STORE_UNUSABLE: {
    kind: 'failure',
    message: 'Cannot use the data directory: $problem.',
    hint: 'Check that it exists, is writable, and that no other process uses it.',
  },
  DFS_SERVERS_MISSING: {
    kind: 'usage',
    message: 'The client has no server address.',
    hint: 'Give the dfs address of one running node, as host:port.',
  },
  DFS_SNAPSHOT_INVALID: {
    kind: 'failure',
    message: "The snapshot of the file store's metadata is invalid: $problem.",
    hint: 'Start this node with an empty metadata directory. It then fetches the metadata from another node.',
  },
});

/** The codes that `dfsError` accepts. */
export type DfsErrorCode = Parameters<typeof errorOf>[0];

/** A message shows at most this many characters of a file name. */
const shownMax = 200;

/** Creates an error of `@grp/dfs`. Codes never change. If the context has a `name`, the message names the file. */
export function dfsError(code: DfsErrorCode, details: ErrorDetails = {}): GrpError {
  const name = details.context?.['name'];
  const unnamed = code === 'DFS_NAME_INVALID' ? 'This' : 'the file';
  const named = name === undefined ? unnamed : JSON.stringify(String(name).slice(0, shownMax));
  const version = code === 'DFS_NOT_FOUND' ? details.context?.['version'] : undefined;
  const file = version === undefined ? named : `version ${version} of ${named}`;
  return errorOf(code, { ...details, context: { ...details.context, file } });
}
