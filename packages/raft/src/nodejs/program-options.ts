// The options of `openRaft` and their validation. `restoreRaft` and `recoverRaft` take the same options.
import type { Codec, GrpError, Millis, OpenOptions } from '@grp/core';
import { checkOptions, checkValue, is, openChecks, required, type OptionChecks } from '@grp/core/internal';
import { codecCheck, nameCheck, serverChecks } from '../checks.ts';
import { raftConfig, raftPresets, type RaftConfig, type RaftPreset } from '../config.ts';
import { raftError } from '../errors.ts';
import { memoryCheck, type StateMemory } from '../managed/budget.ts';
import { checkMachine } from '../state/callbacks.ts';
import type { DatabaseStateMachine, VersionedStateMachine } from '../state/state-machine.ts';
import { checkVersioned } from '../state/value-machine.ts';
import { keyChecks, type KeyOptions } from './keys.ts';

/** The options of `openRaft`. */
export interface OpenRaftOptions<Command, Answer, Query, Result = Answer> extends OpenOptions, KeyOptions {
  /** The name of this server. It must be one of the keys of `servers`. */
  readonly id: string;
  /**
   * The servers with which the group begins: each name with the `host:port` at which other servers and clients reach
   * it. Pass the same list to all servers. Once the group exists, its log records the servers, and `change` or
   * `autopilot` adds and removes them. Port 0 only works for a group of one server, because the others could not find
   * out which port was chosen.
   */
  readonly servers: Readonly<Record<string, string>>;
  /**
   * The directory for this server's log. Each server needs its own. If the directory is empty and the group already
   * exists, the server joins as a new server.
   */
  readonly dataDir: string;
  /** The state machine to replicate. Its state must be empty at the start, unless it has `appliedIndex`. */
  readonly stateMachine:
    | VersionedStateMachine<Command, Answer, Query, Result>
    | DatabaseStateMachine<Command, Answer, Query, Result>;
  /**
   * If true, the leader automatically adds new servers, makes them voters, and replaces a server that returns with an
   * empty directory (default false). Set it on all servers.
   */
  readonly autopilot?: boolean | undefined;
  /**
   * Tells the server how large the state is, so that commands fail with RAFT_FULL before a server runs out of memory.
   */
  readonly memory?: StateMemory<Command> | undefined;
  /** Encodes commands, responses, queries and snapshots (default JSON). */
  readonly codec?: Codec;
  /** `host:port` to listen on (default: this server's address in `servers`). Beyond loopback, it needs `keys`. */
  readonly bind?: string;
  /**
   * Allows a `bind` beyond loopback without `keys`, which lets anybody who can reach the port read and write.
   * The default is false, unless the environment variable `GRP_INSECURE` is 1. It has no effect if there are keys.
   */
  readonly insecure?: boolean | undefined;
  /** The name of the group (default `raft`). */
  readonly group?: string;
  /** The time limit for `propose` and `read`, including all retries (default 5 s). */
  readonly timeoutMs?: Millis;
  /** Of the servers that are up to date, the one with the highest priority leads (default 0). */
  readonly priority?: number;
  /** Timings for one data centre (`lan`, the default) or for longer distances (`wan`). */
  readonly preset?: RaftPreset;
  /** Individual settings, which override those of `preset`. */
  readonly config?: Partial<RaftConfig>;
  /**
   * Called when this server has stopped for a reason that may not affect the other servers:
   * - Its disk has failed, or it has run out of memory.
   * - The state machine has thrown an error for which `isFatal` or `isCorruption` returns true.
   * - `restore` or `migrate` has failed, or the server's code is too old for the group.
   * - Another server is already running on a copy of its directory.
   * - There is a bug.
   *
   * The server then closes itself. By default, the error ends the process.
   */
  readonly onFault?: (error: GrpError) => void;
}

/** The options as `checkedOptions` returns them. */
export type CheckedOptions<Command, Answer, Query, Result> = OpenRaftOptions<Command, Answer, Query, Result> & {
  readonly group: string;
};

const optionChecks: OptionChecks<OpenRaftOptions<unknown, unknown, unknown, unknown>> = {
  ...openChecks,
  ...keyChecks,
  ...serverChecks,
  id: is.anything,
  servers: required(is.recordOf(is.string)),
  dataDir: required(is.name),
  stateMachine: is.anything,
  autopilot: is.boolean,
  memory: memoryCheck,
  codec: codecCheck,
  bind: is.string,
  insecure: is.boolean,
  timeoutMs: is.timeout,
  onFault: is.function,
};

/**
 * Validates the options before anything is written to disk, and returns a copy in which `group` is set.
 * @param call the name of the calling function, for error messages
 */
export function checkedOptions<Command, Answer, Query, Result>(
  call: string,
  given: OpenRaftOptions<Command, Answer, Query, Result>,
): CheckedOptions<Command, Answer, Query, Result> {
  // Likely mistakes in option names, each with the option that was probably meant.
  const meant = { dir: 'dataDir', folder: 'dataDir', key: 'keys', path: 'dataDir', peers: 'servers', name: 'id' };
  const options = checkOptions(call, given, optionChecks, { meant });
  const { id, servers, stateMachine, preset = 'lan', config, signal } = options;
  if (typeof id === 'symbol' || !Object.hasOwn(servers, id)) {
    throw raftError('RAFT_SERVER_UNNAMED', {
      context: { id: typeof id === 'string' ? id : `The id (${typeof id})`, servers: Object.keys(servers).join(', ') },
    });
  }
  checkValue(call, 'id', id, nameCheck);
  checkMachine(call, 'stateMachine', stateMachine);
  checkVersioned(call, stateMachine);
  raftConfig.resolve({ ...raftPresets[preset], ...config });
  signal?.throwIfAborted();
  return { ...options, group: options.group ?? 'raft', servers: { ...servers }, config: { ...config } };
}
