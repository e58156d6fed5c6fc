// Keeps a replicated state within the memory of its smallest server. The leader decides before it proposes, so the log
// needs no new kind of entry, and servers of earlier releases are protected, too.
import { nodeOfServer, type Clock, type Logger, type Millis } from '@grp/core';
import {
  callbackError,
  callNow,
  checkValue,
  is,
  required,
  type BudgetStatus,
  type Check,
  type Report,
  type Shortfall,
  type SizedState,
} from '@grp/core/edge';
import type { ClientPayload } from '../protocol/effects.ts';
import { levelInEntry, versionInEntry } from './level/rules.ts';
import type { Ended, Replica } from '../server/replica.ts';
import type { Command, ServerId } from '../protocol/types.ts';

const mebibyte = 1_048_576;
/** The heap of a node without data, with its caches. */
const idleHeapBytes = 32 * mebibyte;
/** All memory of such a node. */
const idleBytes = 160 * mebibyte;

/**
 * The size of all states together that a process can hold. A server that gets a snapshot has its state twice, and the
 * last third is for the history, requests and garbage.
 */
export function budgetOf(limits: { readonly heapBytes: number; readonly containerBytes?: number | undefined }): number {
  const { heapBytes, containerBytes = Infinity } = limits;
  // A container below the requirements still holds a small state.
  const ofContainer = Math.max(containerBytes / 32, (containerBytes - idleBytes) / 3);
  return Math.max(mebibyte, Math.floor(Math.min((heapBytes - idleHeapBytes) / 3, ofContainer)));
}

/** A command adds at most this many times its length to a state of grp. The grant of a lease comes nearest. */
const growthMax = 64;
const warnShare = 0.8;
const pollMs: Millis = 5;
const noBytes = new Uint8Array(0);

interface BudgetPorts {
  readonly group: string;
  /** The name of this server in errors. */
  readonly name: string;
  /** The size of this state that this server can hold now. */
  readonly ownBytes: () => number;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** The other servers of the group, and the facts that each has sent last. */
interface Peers {
  servers(): readonly ServerId[];
  peer(id: ServerId): { readonly facts: object | undefined } | undefined;
}

/** The server whose proposals a budget judges. */
interface Proposer {
  readonly id: ServerId;
  readonly replica: Pick<Replica, 'propose' | 'read' | 'status'>;
  /** Whether the session of a command would not apply it. */
  readonly isSettled: (command: Command) => boolean;
}

/** How a proposal ends, on a server with a budget. */
export type Proposed = Ended | { readonly type: 'full'; readonly problem: string };

/** The memory for the state of one group, on one server. */
export class Budget {
  readonly #ports: BudgetPorts;
  readonly #state: SizedState;
  #server: Proposer | undefined;
  #smallestPeer = { server: '', maxBytes: Infinity };
  /** The growth of the commands that are proposed and not applied yet. */
  #pendingBytes = 0;
  #isTidying = false;
  #hasWarned = false;

  constructor(ports: BudgetPorts, state: SizedState) {
    this.#ports = ports;
    this.#state = state;
  }

  get status(): BudgetStatus {
    const maxBytes = this.#maxBytes;
    const server = maxBytes === this.#smallestPeer.maxBytes ? this.#smallestPeer.server : this.#ports.name;
    return { usedBytes: this.usedBytes, maxBytes, server };
  }

  get usedBytes(): number {
    return this.#state.usedBytes();
  }

  /** The facts for the other servers. */
  get facts(): { readonly budgetBytes: number } {
    return { budgetBytes: this.#ports.ownBytes() };
  }

  attach(server: Proposer): void {
    this.#server = server;
  }

  /** Call it about once a second. A server that tells no budget, as those of 0.1.0 do, is taken to be like the others. */
  look(peers: Peers): void {
    this.#smallestPeer = { server: '', maxBytes: Infinity };
    for (const id of peers.servers()) {
      const { budgetBytes: told } = (peers.peer(id)?.facts ?? {}) as { readonly budgetBytes?: unknown };
      if (id === this.#server?.id || !Number.isSafeInteger(told) || (told as number) < 0) continue;
      if ((told as number) < this.#smallestPeer.maxBytes)
        this.#smallestPeer = { server: nodeOfServer(id), maxBytes: told as number };
    }
    const { status } = this;
    const isNear = status.usedBytes >= warnShare * status.maxBytes;
    if (isNear && !this.#hasWarned) {
      const hint = `Delete data, or give ${status.server} more memory.`;
      this.#ports.logger.log('warn', 'raft.memory-low', { group: this.#ports.group, ...status, hint });
    }
    this.#hasWarned = isNear;
    this.#tidy();
  }

  /** Proposes as much of a command as fits. */
  propose(payload: ClientPayload, done: (ended: Proposed) => void): void {
    const { replica } = this.#server as Proposer;
    if (payload.type !== 'command') return replica.propose(payload, done);
    const { length } = payload.command;
    // Far from the limit, no command is decoded.
    const isFar = this.usedBytes + growthMax * (this.#pendingBytes + length) < this.#maxBytes;
    if (isFar || replica.status().role !== 'leader') return this.#store(payload, length, done);
    const { status } = this;
    const problem = problemOf(status);
    let takenBytes = 0;
    const take = (bytes: number): boolean => {
      if (bytes > 0 && status.usedBytes + this.#pendingBytes + takenBytes + bytes > status.maxBytes) return false;
      takenBytes += Math.max(0, bytes);
      return true;
    };
    const shortfall = this.#state.admit(payload.command, { ...status, problem, take });
    if (shortfall === undefined) return this.#store(payload, takenBytes, done);
    const { rest, answer } = shortfall;
    if (rest === undefined) return this.#refuse(payload, { shortfall, problem }, done);
    const { session, sequence, acknowledged } = payload;
    return this.#store({ type: 'command', session, sequence, acknowledged, command: rest }, takenBytes, (ended) =>
      done(ended.type === 'done' && answer !== undefined ? { ...ended, answer: answer(ended.answer) } : ended),
    );
  }

  get #maxBytes(): number {
    return Math.min(this.#ports.ownBytes(), this.#smallestPeer.maxBytes);
  }

  #store(payload: Command, bytes: number, done: (ended: Ended) => void): void {
    this.#pendingBytes += bytes;
    this.#server?.replica.propose(payload, (ended) => {
      this.#pendingBytes -= bytes;
      done(ended);
      if (ended.type === 'done') this.#tidy();
    });
  }

  /**
   * A refusal says that nothing was stored. But the log may have an earlier attempt of the same request, so the refusal
   * waits until this server is known to lead, and has applied what was proposed before.
   */
  #refuse(
    payload: Command,
    why: { readonly shortfall: Shortfall; readonly problem: string; readonly lastIndex?: number },
    done: (ended: Proposed) => void,
  ): void {
    const { replica, isSettled } = this.#server as Proposer;
    const { clock } = this.#ports;
    const decide = (): void => {
      const status = replica.status();
      const { shortfall, problem, lastIndex = status.lastIndex } = why;
      if (status.role !== 'leader' || isSettled(payload) || this.#state.isRepeated?.(payload.command) === true)
        return replica.propose(payload, done);
      if (status.appliedIndex < lastIndex)
        return void clock.wakeAt(clock.now() + pollMs, () => this.#refuse(payload, { ...why, lastIndex }, done));
      const answer = shortfall.answer?.(noBytes);
      return done(answer === undefined ? { type: 'full', problem } : { type: 'done', index: lastIndex, answer });
    };
    replica.read(
      'read-index',
      (give) => give(undefined),
      (ended) => (ended.type === 'done' ? decide() : done(ended)),
    );
  }

  #tidy(): void {
    const command = this.#isTidying ? undefined : this.#state.tidying?.(this.#maxBytes);
    if (command === undefined || this.#server?.replica.status().role !== 'leader') return;
    this.#isTidying = true;
    const payload: Command = { type: 'command', session: 0, sequence: 0, acknowledged: 0, command };
    this.#server.replica.propose(payload, () => (this.#isTidying = false));
  }
}

function problemOf({ usedBytes, maxBytes, server }: BudgetStatus): string {
  const text = (bytes: number): string => `${(bytes / mebibyte).toFixed(1)} MiB`;
  return `the memory of ${server} has room for ${text(maxBytes)}, and ${text(usedBytes)} are in use`;
}

/** The size of a program's state. With it, the leader refuses commands before a server runs out of memory. */
export interface StateMemory<Command> {
  /** About how much memory the state needs. It is called for each command, so keep a running sum. */
  usedBytes(): number;
  /** Whether a command can make the state larger. All others pass also when the state is full. */
  grows(command: Command): boolean;
}

/** The check of a `StateMemory`. */
export const memoryCheck: Check = is.options({ usedBytes: required(is.function), grows: required(is.function) });

const sizeCheck = is.number({ min: 0, max: Number.MAX_SAFE_INTEGER });

/** A program's state. If `usedBytes` fails, its last result counts, and if `grows` fails, the command grows. */
export function sizedValues<Command>(
  memory: StateMemory<Command>,
  { decode, report }: { readonly decode: (command: Uint8Array) => unknown; readonly report: Report },
): SizedState {
  const reported = new Set<string>();
  const ask = <Result>(what: string, check: Check, call: () => Result, otherwise: Result): Result => {
    try {
      const result = callNow(what, call);
      checkValue(what, 'its result', result, check);
      return result;
    } catch (cause) {
      if (!reported.has(what)) report(callbackError(what, cause));
      reported.add(what);
      return otherwise;
    }
  };
  let usedBytes = 0;
  const measure = (): number => memory.usedBytes();
  return {
    usedBytes: () => (usedBytes = ask('memory.usedBytes', sizeCheck, measure, usedBytes)),
    admit(command, { take }) {
      // The entries that raise the format level or the version are no commands of the program.
      if (levelInEntry(command) !== undefined || versionInEntry(command) !== undefined) return undefined;
      const grows = ask('memory.grows', is.boolean, () => memory.grows(decode(command) as Command), true);
      return !grows || take(Math.max(1, command.length)) ? undefined : {};
    },
  };
}
