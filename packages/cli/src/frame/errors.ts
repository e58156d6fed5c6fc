// The errors that the CLI itself reports, and helpers that create them.
//
// Most of this file is the table of `cliError`. Each entry has a kind, which determines the exit code, a message, and
// usually a hint that tells the user what to do. Placeholders such as `$file` are filled in from the error's context.
// Errors that a node reports are not in the table: `errorFromResponse` rebuilds them from the HTTP response. exit.ts
// converts all other exceptions, and `runCli` in main.ts prints the result.
//
// The kind `violated` means that a check has found a broken guarantee, such as corrupt content, and `failure` is for
// errors that fit no other kind. A "role" is a service that a node runs, such as kv or dfs.
import { defineErrors, GrpError, sanitizeText, type ErrorKind } from '@grp/core';
import { isRecord, problemOf } from '@grp/core/internal';

/**
 * Returns what the user types to run grp, for use in hints: `grp`, or `npm run grp --` in a clone of the repository.
 */
export function invocation(): string {
  return process.env['GRP_INVOCATION'] ?? 'grp';
}

const grp = invocation();

/** Returns the command line that starts a first node with this role, for use in hints. */
export function startCommandOf(role: string): string {
  const keepsData = ['raft', 'chat', 'dfs', 'kv'].includes(role);
  return `${invocation()} node start --role ${role}${keepsData ? ' --data-dir DIR' : ''}`;
}

/**
 * Returns the hint for when no node listens at the HTTP port.
 * @param topic the first word of the failed command, such as `kv`. If it needs a role, the hint suggests that role.
 */
export function noNodeHint(topic = ''): string {
  // Jobs are stored in the role kv, and that role also provides a Raft group for the `raft` commands.
  const role = topic === 'raft' || topic === 'job' ? 'kv' : topic;
  const hasRole = ['gms', 'tracker', 'chat', 'dfs', 'kv'].includes(role);
  const [node, cluster] = hasRole ? [startCommandOf(role), ` --role ${role}`] : [`${grp} node start`, ''];
  return `Start one with "${node}" or "${grp} cluster up${cluster}", or name one with --node HOST. A node on another host needs --http 0.0.0.0 and --key-file.`;
}

/**
 * Returns the hint for a user who has passed a cluster file with the wrong flag. That file (`cluster_config.json`)
 * lists the servers of a cluster, whereas the file in `--config` holds values for flags.
 * @param flags the names of the command's flags
 */
export function clusterFileHint(flags: readonly string[]): string {
  if (flags.includes('cluster-config')) return 'To use it, give it to --cluster-config instead of --config.';
  return 'This command reads no cluster file. To ask one of its servers, use --node HOST.';
}

/** Creates the error with the given code, as in `cliError('CLUSTER_NONE', { context: { dir } })`. */
export const cliError = defineErrors({
  // The command line, and the files and custom roles that it names.
  CLI_USAGE: { kind: 'usage', message: '$what', hint: 'Add --help to see the usage.' },
  CLI_UNKNOWN_COMMAND: {
    kind: 'usage',
    message: 'There is no command "$command".',
    hint: `To list all commands: ${grp} help commands`,
  },
  CLI_UNKNOWN_FLAG: { kind: 'usage', message: 'There is no flag $flags.', hint: 'Add --help to see the flags.' },
  CLI_FLAG_REMOVED: {
    kind: 'usage',
    message: 'The command "$command" does not take $setting.',
    hint: 'Add --help to see the flags.',
  },
  CLI_ARGUMENT: { kind: 'usage', message: '$what', hint: 'Add --help to see the arguments.' },
  CLI_FLAG_VALUE: { kind: 'usage', message: '--$flag: $what', hint: 'Add --help to see the allowed values.' },
  CLI_VALUE: { kind: 'usage', message: '$what', hint: 'Add --help to see the allowed values.' },
  CLI_CONFIG_UNREADABLE: {
    kind: 'not-found',
    message: 'The config file $file cannot be read: $reason.',
    hint: 'Check the path given by --config or GRP_CONFIG.',
  },
  CLI_CONFIG_INVALID: {
    kind: 'usage',
    message: 'The config file $file is invalid: $problems.',
    hint: 'Keys are names of flags without the leading dashes (base-port: 7946), or sections with the options and settings of a role (dfs:) or of the node itself (host:).',
  },
  CLI_JOBS_INVALID: {
    kind: 'usage',
    message: 'The file of jobs $file is invalid: $problems.',
    hint: `Each key is the name of a job, with cron and command. "${grp} job once --help" lists the other options.`,
  },
  CLI_ROLE_NOT_FOUND: {
    kind: 'not-found',
    message: 'Cannot find the role $role: $problem.',
    hint: 'Give the path of its file, such as ./my-role.js, or the name of a package that is installed in this directory.',
  },
  CLI_ROLE_BROKEN: {
    kind: 'usage',
    message: 'Cannot load the role $role: $problem.',
    hint: 'To see where it fails, run its file with node, or repeat the command with GRP_DEBUG=1.',
  },
  CLI_ROLE_MISSING: {
    kind: 'usage',
    message: 'The default export of $role is not a role.',
    hint: 'Write: export default defineRole({ name, summary, open }), with defineRole of @grp/host.',
  },
  CLI_ROLE_CLASH: {
    kind: 'usage',
    message: 'The role $role cannot have $what, because $owner has it.',
    hint: 'Give the role another name, or leave out one of the two.',
  },
  CLI_FILE_UNREADABLE: { kind: 'not-found', message: '$file cannot be read: $reason.', hint: 'Check the path.' },
  CLI_KEY_FILE_OPEN: {
    kind: 'denied',
    message: 'The secret in $file can be read by other users of this machine (mode $mode).',
    hint: 'Run: chmod 600 $file',
  },
  CLI_KEY_FILE: {
    kind: 'usage',
    message: 'The key file $file cannot be used: $problem.',
    hint: `Give --key-file a copy of the file that "${grp} keygen" has created for the cluster.`,
  },
  CLI_KEY_FILE_EXISTS: {
    kind: 'conflict',
    message: '$file already exists, and was not changed.',
    hint: 'A cluster may depend on the key in it. For a new key, choose another name.',
  },

  // Reaching a node, or joining a cluster.
  CLI_LOCAL_KEY: {
    kind: 'denied',
    message: 'The node at $url needs its cluster key or a token. It names the key file $file, but $problem.',
    hint: "Run the command as the node's user, or pass --key-file with a copy of the key, or --token-file FILE.",
  },
  CLI_NODE_UNREACHABLE: {
    kind: 'unreachable',
    message: 'No node responds at $url ($reason).',
    hint: noNodeHint(),
  },
  CLI_NODE_TIMEOUT: {
    kind: 'unreachable',
    message: 'The node at $url did not respond within $timeoutMs ms.',
    hint: 'It may be paused or busy. To wait longer, add --timeout 30s.',
  },
  CLI_NODE_NO_QUORUM: {
    kind: 'no-quorum',
    message: 'The role $role of the node at $url has no quorum: $reason.',
    hint: `Start the missing nodes; "${grp} top" names them. A write without a response may still take effect.`,
  },
  CLI_JOIN_TIMEOUT: {
    kind: 'unreachable',
    message: 'None of the seeds responded within $timeoutMs ms: $seeds. The role $role needs one to join.',
    hint: `Check their addresses, and that they run with the same --key-file and --label: ${grp} doctor --peer HOST:PORT. With --timeout 0, the node waits without a limit.`,
  },
  CLI_NODE_ANSWER: {
    kind: 'failure',
    message: 'The program at $url is not a grp node, or it has another version ($reason).',
    hint: "Give --node the node's host, or its address in --join.",
  },

  // Failures that any command can have.
  CLI_IO: {
    kind: 'failure',
    message: '$what',
    hint: 'Check that the file or directory exists, that you may use it, and that the disk has space.',
  },
  CLI_INTERRUPTED: { kind: 'failure', message: 'Interrupted by $signal: $what.' },
  CLI_INTERNAL: {
    kind: 'failure',
    message: 'grp failed: $what',
    hint: 'This is a bug in grp. Run the command again with GRP_DEBUG=1 and report the output.',
  },

  // The chat, the messenger, and multicast groups (the role gms).
  CHAT_PASSWORD_NEEDED: {
    kind: 'usage',
    message: 'The password is missing.',
    hint: 'Type it in a terminal, or pass it on stdin with --password-stdin.',
  },
  CHAT_PASSWORDS_DIFFER: { kind: 'usage', message: 'The two passwords differ.', hint: 'Type the same password twice.' },
  CHAT_NO_SERVERS: {
    kind: 'not-found',
    message: '$place has no chat server.',
    hint: `Start one with "${grp} cluster up --role chat", or name another node with --node.`,
  },
  MESSENGER_NO_TRACKER: {
    kind: 'not-found',
    message: '$place does not run the role tracker.',
    hint: 'Use another node, or also start this one with --role tracker.',
  },
  MESSENGER_UNSAID: {
    kind: 'failure',
    message: 'Lines that may not have reached the channel: $count.',
    hint: 'The errors above give the reasons. Lines after !q are not sent; with --commands none, !q is text, too.',
  },
  GMS_WORKERS_DIVERGED: {
    kind: 'violated',
    message: 'Workers showed different colours after message $sequence.',
    hint: 'This is a bug in grp: keep the logs of the nodes and report it.',
  },
  GMS_NO_GROUP: {
    kind: 'unreachable',
    message:
      'Other nodes have responded, but the role $role has not found its group $group within $timeoutMs ms: $reason.',
    hint: 'Check --role and --group of the other nodes. In a new cluster, start all nodes with --expect and their number.',
  },
  GMS_NO_MEMBERS: {
    kind: 'not-found',
    message: 'No node of the cluster in $dir has the role gms.',
    hint: `Start one with: ${grp} cluster up --role swim,gms`,
  },

  // The local cluster, which `cluster up` starts on this machine.
  CLUSTER_NONE: {
    kind: 'not-found',
    message: '"cluster up" has started no cluster in $dir.',
    hint: `Start one with "${grp} cluster up", or use another directory with --dir. "${grp} top" shows nodes that were started by hand.`,
  },
  CLUSTER_EXISTS: {
    kind: 'conflict',
    message: 'A cluster is already running in $dir ($running of $count nodes).',
    hint: `Stop it with "${grp} cluster down", or use another --dir.`,
  },
  CLUSTER_TOO_SMALL: {
    kind: 'conflict',
    message: '$dir has the data of a larger cluster, which has no majority without $names.',
    hint: 'To continue with this data, start it with -n $count. For a new cluster, use another --dir, or delete $dir.',
  },
  CLUSTER_STATE_INVALID: {
    kind: 'failure',
    message: 'This version cannot read the cluster state in $file.',
    hint: 'If no node of this cluster is running, delete the file.',
  },
  CLUSTER_BUSY: {
    kind: 'conflict',
    message: 'Another grp command is still using $file.',
    hint: 'Wait until it ends. If no grp command is running, delete the file.',
  },
  CLUSTER_NODE_UNKNOWN: { kind: 'not-found', message: 'There is no node $id.', hint: 'The nodes are: $ids.' },
  CLUSTER_NODE_STATE: {
    kind: 'conflict',
    message: 'Node $id is $state. This command needs a node that is $wanted.',
    hint: `To see its state: ${grp} top`,
  },
  CLUSTER_NO_FREE_PORTS: {
    kind: 'usage',
    message: 'The range $range does not have $count free ports.',
    hint: 'Set GRP_FREE_PORTS to a larger range, such as 12000-31999, or choose a --base-port.',
  },
  CLUSTER_PORT_IN_USE: {
    kind: 'conflict',
    message: 'Port $port on $host is in use.',
    hint: 'Choose another --base-port, or use --base-port 0 for free ports.',
  },
  CLUSTER_START_FAILED: { kind: 'failure', message: 'Node $id did not start: $reason', hint: 'Its log is $log' },
  CLUSTER_START_TIMEOUT: {
    kind: 'unreachable',
    message: 'Node $id was not ready within $timeoutMs ms.',
    hint: 'Its log is $log. To wait longer, add --timeout 2m.',
  },
  CLUSTER_WAIT_TIMEOUT: {
    kind: 'unreachable',
    message: 'After $timeoutMs ms, $reason.',
    hint: `To see its state: ${grp} top`,
  },
  CLUSTER_NO_LEADER_ROLE: {
    kind: 'usage',
    message: 'No role of this cluster elects a leader.',
    hint: 'Use --for ready or --for converged. Only the role gms and roles with a replicated log have leaders.',
  },

  // The demo.
  DEMO_PROMISE_BROKEN: {
    kind: 'violated',
    message: 'The demo found violated guarantees: $promises.',
    hint: 'Run it again on a less busy machine. If it fails again, report it.',
  },
  DEMO_FAILED: {
    kind: 'failure',
    message: 'The demo could not finish: $reason',
    hint: `To check this machine: ${grp} doctor`,
  },

  // The simulator. Here, a seed is that of the random generator, not a node to join.
  SIM_SEEDS: {
    kind: 'usage',
    message: '"$text" is not a valid range of seeds.',
    hint: 'Give the first and the last seed: --seeds 1..100',
  },
  SIM_PROTOCOL: {
    kind: 'usage',
    message: 'The simulator has no protocol "$protocol".',
    hint: 'Available protocols: $protocols.',
  },
  SIM_SCENARIO: {
    kind: 'usage',
    message: 'The protocol $protocol has no scenario "$scenario".',
    hint: 'Available scenarios: $scenarios.',
  },
  SIM_VIOLATED: { kind: 'violated', message: '$count checks failed.', hint: 'To repeat the first one: $command' },
  SIM_TRACE_UNWRITABLE: { kind: 'failure', message: 'Cannot write the trace to $file: $reason.' },
  SIM_TRACE_INVALID: {
    kind: 'usage',
    message: '$file is not a trace of a simulation (line $line).',
    hint: 'To create one: grp sim run swim --seed 1 --trace FILE',
  },

  // TLS certificates and keys.
  CLI_TLS_FILE: {
    kind: 'usage',
    message: '$file (--$flag) has no valid $wanted: $problem.',
    hint: 'Use a PEM file. It is plain text with a line -----BEGIN $block-----.',
  },
  CLI_TLS_PAIR: {
    kind: 'usage',
    message: '--$given also needs --$missing.',
    hint: 'Give a certificate and its private key: --tls-cert FILE --tls-key FILE',
  },

  // The web console.
  CONSOLE_BUILD_FAILED: {
    kind: 'failure',
    message: 'The console could not be built: $reason',
    hint: 'To see the reason, run: pnpm --filter @grp/console build',
  },
  CONSOLE_NONE: {
    kind: 'not-found',
    message: 'The console is not part of this installation: there is no $folder.',
    hint: 'Install @grp/cli again, or build it with: pnpm --filter @grp/cli... build',
  },
  CONSOLE_NOT_SERVED: {
    kind: 'not-found',
    message: 'The node at $url runs without the console.',
    hint: 'Name another node in --node, such as one that "grp node start" runs.',
  },

  // The file store. The "source" is the local file of an upload, and the "target" that of a download.
  DFS_SOURCE_UNREADABLE: {
    kind: 'not-found',
    message: 'Cannot store $file: $problem.',
    hint: 'Give a file that you can read, or - for stdin.',
  },
  DFS_SOURCE_NAMELESS: {
    kind: 'usage',
    message: '$folder is a directory, and content from stdin has no file name.',
    hint: 'Give the complete name, such as backup/home.tar.',
  },
  DFS_SOURCE_CHANGED: {
    kind: 'failure',
    message: '$file changed while it was read: $problem.',
    hint: 'Nothing was stored. Try again when no program writes to the file.',
  },
  DFS_TARGET_UNWRITABLE: {
    kind: 'failure',
    message: '$file cannot be written: $problem.',
    hint: 'The old content is unchanged. Choose another file, or free some space.',
  },
  DFS_TARGET_NAME: {
    kind: 'usage',
    message: 'Cannot save "$name" in the directory $folder, because the name does not end with a file name.',
    hint: 'Give the name of the file to write.',
  },
  DFS_CUT_SHORT: {
    kind: 'unreachable',
    message: 'The node sent only $received of $expected bytes: it cannot read the rest, or the connection has failed.',
    hint: 'Nothing was saved. Try again, or use another node with --node. "grp dfs repair" shows whether the file is corrupt.',
  },
  DFS_ALTERED: {
    kind: 'violated',
    message: 'The received content is corrupt: its SHA-256 is $found instead of $expected.',
    hint: 'Nothing was saved. Try again. If this happens again, report it.',
  },
  DFS_JSON_TOO_LONG: {
    kind: 'usage',
    message: '--json prints at most $max bytes; the file has $bytes.',
    hint: 'Leave out --json, add --range, or save the file with: dfs get',
  },
  DFS_STDOUT_TAKEN: {
    kind: 'usage',
    message: 'Cannot write both the file and JSON to stdout.',
    hint: 'Leave out --json, or give the name of a file to write.',
  },
  DFS_RANGE: {
    kind: 'usage',
    message: '"$text" is not a valid range.',
    hint: 'Use 0-99 for the first hundred bytes, 100- for all bytes after them, or -100 for the last hundred.',
  },

  // The lab, which simulates and replays runs of the protocols.
  LAB_SCENARIO: {
    kind: 'not-found',
    message: 'There is no lesson or study "$scenario".',
    hint: `To list them: ${grp} lab ls`,
  },
  LAB_LEVEL: { kind: 'usage', message: 'There is no level "$level".', hint: 'Available levels: $levels.' },
  LAB_VIOLATED: {
    kind: 'violated',
    message: '$level should pass $scenario, but $count checks failed. The first one: $first',
    hint: 'This is a bug in grp. Save the run with --out FILE and report it.',
  },
  LAB_NO_OPERATIONS: {
    kind: 'not-found',
    message: '"$title" has no requests of clients, so there is nothing to write for Porcupine.',
    hint: 'Use a simulated run of raft or dfs, or the recording of a node with the role raft that received HTTP requests.',
  },
  LAB_EXPORT_UNWRITABLE: { kind: 'failure', message: 'Cannot write $file: $reason.' },
  LAB_RECORDING_INVALID: {
    kind: 'usage',
    message: '$file is not a recording: $problem.',
    hint: `To create one: ${grp} lab run gms2-crash --out FILE, or ${grp} node start --record FILE`,
  },
  LAB_RECORDING_UNWRITABLE: { kind: 'failure', message: 'Cannot write the recording to $file: $reason.' },
  LAB_HASH_DIFFERS: {
    kind: 'violated',
    message: 'This run has the trace hash $hash, the recorded one $recorded.',
    hint: 'The file was changed, or another version of grp wrote it. Without traceHash in the file, nothing is compared.',
  },

  // Backup, restore and recovery.
  BACKUP_NOTHING: {
    kind: 'not-found',
    message: 'The node at $url has no Raft group and no files to back up.',
    hint: 'Give --node a node with one of the roles kv, chat or dfs.',
  },
  BACKUP_NONE: {
    kind: 'not-found',
    message: 'There is no backup in $dir: $problem.',
    hint: `Give the directory of "${grp} backup". For a single file, use "${grp} raft restore" or "${grp} dfs restore".`,
  },
  BACKUP_UNLOADABLE: {
    kind: 'failure',
    message: 'The checksums of $file are right, but its state does not load: $problem.',
    hint: `Earlier backups are unchanged; keep them. Try the backup of another server. "${grp} raft backup" saves a group without loading it.`,
  },
  BACKUP_INVALID: {
    kind: 'failure',
    message: 'The backup $path cannot be used: $problem.',
    hint: 'Use another backup.',
  },
  RESTORE_DIRECTORY_TAKEN: {
    kind: 'conflict',
    message: '$dataDir already has Raft groups: $groups.',
    hint: `Use an empty --data-dir, or stop the node and run "${grp} node set-aside --data-dir $dataDir". If you are repeating an interrupted restore, that one is complete: start the node.`,
  },
  RECOVERY_DATA_DIR_NEEDED: {
    kind: 'usage',
    message: 'The data directory of the server is missing.',
    hint: 'Set --data-dir.',
  },
  RECOVERY_FIRST_SERVER_NEEDED: {
    kind: 'usage',
    message: 'The first server of the new Raft group is missing.',
    hint: 'Set --data-dir to its empty data directory, and --name to its name.',
  },
  RECOVERY_NOT_CONFIRMED: {
    kind: 'usage',
    message: 'Nothing was changed, because you did not confirm that data may be lost.',
    hint: 'Type the name of the Raft group ($group) when asked, or add --accept-data-loss.',
  },
});

/** Returns a handler for `.catch()` that throws CLI_FILE_UNREADABLE with the name of the file and the reason. */
export function unreadable(file: string): (cause: unknown) => never {
  return (cause) => {
    throw cliError('CLI_FILE_UNREADABLE', { context: { file, reason: problemOf(cause) }, cause });
  };
}

/** The kind of error for each HTTP status of a node's response. Any other status is a `failure`. */
const kindOfStatus: Readonly<Record<number, ErrorKind>> = {
  400: 'usage',
  401: 'denied',
  403: 'denied',
  404: 'not-found',
  409: 'conflict',
  416: 'usage',
  503: 'no-quorum',
  504: 'unreachable',
};

/** The errors with which a node turns away a client that lacks credentials. */
const credentialCodes: readonly string[] = ['NODE_KEY_NEEDED', 'NODE_TOKEN_REFUSED', 'NODE_TLS_NEEDED'];
/** Replaces the node's own hint for these errors with advice in terms of the CLI's flags. */
const tokenHint =
  'Pass the cluster key with --key-file FILE, or a token with --token-file FILE. On another host, a token also needs --tls-ca FILE.';

/**
 * Rebuilds the error that a node has sent as an HTTP response. Its texts are sanitized, because they will be printed on
 * a terminal. Returns CLI_NODE_ANSWER if the body is not a grp error, as when another program listens at `url`.
 */
export function errorFromResponse(status: number, body: unknown, url: string): GrpError {
  const error = isRecord(body) && isRecord(body['error']) ? body['error'] : undefined;
  if (typeof error?.['code'] !== 'string' || typeof error['message'] !== 'string') {
    return cliError('CLI_NODE_ANSWER', { context: { url, status, reason: `status ${status}` } });
  }
  const hint = credentialCodes.includes(error['code']) ? tokenHint : error['hint'];
  return new GrpError({
    code: sanitizeText(error['code'], { lengthMax: 80 }),
    message: sanitizeText(error['message'], { lengthMax: 1_000 }),
    kind: kindOfStatus[status] ?? 'failure',
    context: { status },
    hint: typeof hint === 'string' ? sanitizeText(hint, { lengthMax: 1_000 }) : undefined,
  });
}

/** Creates the error for an invalid value of a flag or argument. `what` is the whole message. */
export function valueError(what: string, hint?: string): GrpError {
  return cliError('CLI_VALUE', { context: { what }, hint });
}

/** Creates the error for a command line that cannot be run as given. `what` is the whole message. */
export function usageError(what: string, hint?: string): GrpError {
  return cliError('CLI_USAGE', { context: { what }, hint });
}
