// The options of `openRaft`, which `restoreRaft` and `recoverRaft` take, too.
import type { Codec, GrpError, Millis, OpenOptions } from '@grp/core';
import { checkOptions, checkValue, edgeError, is, openChecks, required, warn, type OptionChecks } from '@grp/core/edge';
import { codecCheck, nameCheck, serverChecks } from '../checks.ts';
import { raftConfig, raftPresets, type RaftConfig, type RaftPreset } from '../config.ts';
import { raftError } from '../errors.ts';
import { memoryCheck, type StateMemory } from '../managed/budget.ts';
import { checkMachine } from '../state/callbacks.ts';
import type { DatabaseStateMachine, TypedStateMachine, VersionedStateMachine } from '../state/state-machine.ts';
import { checkVersioned } from '../state/value-machine.ts';
import { keyChecks, type KeyOptions } from './keys.ts';

/** The options of a server. */
export interface RaftServerOptions<Command, Answer, Query, Result = Answer> extends OpenOptions, KeyOptions {
  /** The name of this server, one of `servers`. */
  readonly id: string;
  /**
   * The first servers by name, each with its `host:port` for other servers and clients; the same on all of them. Later,
   * the log contains the servers, and `change` or `autopilot` adds and removes them. Port 0 only suits a group of one server,
   * because the others could not find out which port was chosen.
   */
  readonly servers: Readonly<Record<string, string>>;
  /** The directory for this server's log. Each server needs its own. With an empty one, it joins as a new server. */
  readonly dataDir: string;
  /** Its state must be empty, unless it has `appliedIndex`. */
  readonly stateMachine:
    | VersionedStateMachine<Command, Answer, Query, Result>
    | DatabaseStateMachine<Command, Answer, Query, Result>;
  /**
   * The leader adds new servers, gives them votes, and replaces a server that returns with an empty directory (default
   * false). Set it on all servers.
   */
  readonly autopilot?: boolean | undefined;
  /** The size of the state. With it, commands fail with RAFT_FULL before a server runs out of memory. */
  readonly memory?: StateMemory<Command> | undefined;
  /** Encodes commands, responses, queries and snapshots (default JSON). */
  readonly codec?: Codec;
  /** `host:port` to listen on (default: this server's address in `servers`). */
  readonly bind?: string;
  /** Default `raft`. */
  readonly group?: string;
  /** Longest time for `propose` and `read`, including all attempts (default 5 s). */
  readonly timeoutMs?: Millis;
  /** Of the servers that are up to date, the one with the highest priority leads (default 0). */
  readonly priority?: number;
  readonly preset?: RaftPreset;
  readonly config?: Partial<RaftConfig>;
  /**
   * Called when this server has stopped for a reason that the others may not have: a failed disk, a lack of memory, an
   * error for which `isFatal` or `isCorruption` holds, a failed `restore` or `migrate`, code that is too old, a copy of its directory that
   * runs already, or a bug. The server then closes itself. Default: the error ends the process.
   */
  readonly onFault?: (error: GrpError) => void;
}

/** The options of a server, with the older name of `dataDir`. */
export interface OpenRaftOptions<Command, Answer, Query, Result = Answer> extends Omit<
  RaftServerOptions<Command, Answer, Query, Result>,
  'dataDir' | 'stateMachine'
> {
  readonly stateMachine: TypedStateMachine<Command, Answer, Query, Result>;
  /** @deprecated Use `dataDir`. */
  readonly folder: string;
}

type AnyOptions<Command, Answer, Query, Result> = RaftServerOptions<Command, Answer, Query, Result> & {
  readonly folder?: string;
};

/** The options after `checkedOptions`. */
export type CheckedOptions<Command, Answer, Query, Result> = RaftServerOptions<Command, Answer, Query, Result> & {
  readonly group: string;
};

const optionChecks: OptionChecks<AnyOptions<unknown, unknown, unknown, unknown>> = {
  ...openChecks,
  ...keyChecks,
  ...serverChecks,
  id: is.anything,
  servers: required(is.recordOf(is.string)),
  dataDir: is.name,
  folder: is.string,
  stateMachine: is.anything,
  autopilot: is.flag,
  memory: memoryCheck,
  codec: codecCheck,
  bind: is.string,
  timeoutMs: is.timeout,
  onFault: is.function,
};

/** Refuses what is wrong before anything is written. */
export function checkedOptions<Command, Answer, Query, Result>(
  call: string,
  passed: RaftServerOptions<Command, Answer, Query, Result> | OpenRaftOptions<Command, Answer, Query, Result>,
): CheckedOptions<Command, Answer, Query, Result> {
  const given = passed as AnyOptions<Command, Answer, Query, Result>;
  const meant = { dir: 'dataDir', path: 'dataDir', peers: 'servers', name: 'id' };
  // Released programs pass `folder`. They may use `dataDir`, `version` and `migrate` for another purpose.
  const isOlder = typeof given?.folder === 'string' && given.folder !== given.dataDir;
  const checks = isOlder ? { ...optionChecks, dataDir: is.anything } : optionChecks;
  const { folder, ...options } = checkOptions(call, given, checks, { meant });
  const { id, servers, stateMachine, preset = 'lan', config, signal } = options;
  const dataDir = folder ?? options.dataDir;
  if (typeof id === 'symbol' || !Object.hasOwn(servers, id)) {
    throw raftError('RAFT_SERVER_UNNAMED', {
      context: { id: typeof id === 'string' ? id : `The id (${typeof id})`, servers: Object.keys(servers).join(', ') },
    });
  }
  checkValue(call, 'id', id, nameCheck);
  checkValue(call, 'dataDir', dataDir, is.string);
  if (isOlder && options.dataDir !== undefined) {
    const reason = 'its older name folder is given, too';
    warn(edgeError('OPTION_IGNORED', { context: { call, name: 'dataDir', reason } }));
  }
  checkMachine(call, 'stateMachine', stateMachine);
  if (!isOlder) checkVersioned(call, stateMachine);
  raftConfig.resolve({ ...raftPresets[preset], ...config });
  signal?.throwIfAborted();
  return { ...options, dataDir, group: options.group ?? 'raft', servers: { ...servers }, config: { ...config } };
}
