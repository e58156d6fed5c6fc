// Keeps a replicated state within the memory of its smallest server. The leader decides before it proposes, so the log
// needs no new kind of entry, and servers of earlier releases are protected, too.
import { defineErrors, type Clock, type Logger, type Millis } from '@grp/core';
import { firstNodeOf } from '@grp/core/judgement';
import {
  callbackError,
  callNow,
  checkValue,
  is,
  required,
  warnThrough,
  type Allowance,
  type BudgetStatus,
  type Check,
  type MemorySize,
  type Report,
  type Shortfall,
  type SizedState,
} from '@grp/core/edge';
import type { ClientPayload } from '../protocol/effects.ts';
import { levelInEntry, versionInEntry } from './level/rules.ts';
import { RequestGate, type Proposed } from './request-gate.ts';
import type { Ended, Replica } from '../server/replica.ts';
import type { Command, LogIndex, ServerId } from '../protocol/types.ts';

const mebibyte = 1_048_576;
/** The heap of a node without data, with its caches. */
const idleHeapBytes = 32 * mebibyte;
/** All memory of such a node. */
const idleBytes = 160 * mebibyte;

/** The limits of a process as release 0.2.0 has them. `memoryLimits` has these fields and those of `MemorySize`. */
interface OlderLimits {
  readonly heapBytes: number;
  readonly containerBytes?: number | undefined;
}

/** For `memoryLimits`, the size also counts as one number, with which programs of release 0.2.0 calculate. */
export function budgetOf(limits: MemorySize & Required<OlderLimits>): MemorySize & number;
/**
 * The size of all states together that a process can hold. A server that gets a snapshot has its state twice. The rest is for
 * history, requests and garbage, of which more piles up outside the heap.
 * @param givenBytes the setting `memoryBudgetBytes`
 */
export function budgetOf(limits: MemorySize, givenBytes?: number): MemorySize;
/** Without `memoryBytes`, the budget is one number, and all data counts against a third of the heap. */
export function budgetOf(limits: OlderLimits): number;
export function budgetOf(limits: OlderLimits & Partial<MemorySize>, givenBytes = 0): MemorySize | number {
  if (givenBytes > 0) return { heapBytes: givenBytes, memoryBytes: givenBytes };

  const { heapBytes, containerBytes = Infinity, memoryBytes = containerBytes } = limits;
  const size = sizeWithin({ heapBytes, memoryBytes });
  const bytes = Math.min(atLeast((heapBytes - idleHeapBytes) / 3), size.memoryBytes);

  if (limits.memoryBytes === undefined) return bytes;
  return Object.defineProperty(size, Symbol.toPrimitive, { value: () => bytes });
}

const atLeast = (bytes: number): number => Math.max(mebibyte, Math.floor(bytes));

function sizeWithin({ heapBytes, memoryBytes }: MemorySize): MemorySize {
  return {
    heapBytes: atLeast(0.4 * (heapBytes - idleHeapBytes)),
    // A container below the requirements still holds a small state.
    memoryBytes: atLeast(Math.max(memoryBytes / 32, (memoryBytes - idleBytes) / 3)),
  };
}

/** A command adds at most this many times its length to a state of grp. The grant of a lease comes nearest. */
const growthMax = 64;
const warnShare = 0.8;
/** State and history together may take this many budgets. A server without peers never has its state twice. */
const historyFactors = { withPeers: 9 / 8, alone: 2 };
/** A learner that has been silent for this time is down. */
const downMs: Millis = 5_000;
/** Later losses of history are added up, and reported after this time. */
const quietMs: Millis = 600_000;
const pollMs: Millis = 5;
const noBytes = new Uint8Array(0);

const budgetWarning = defineErrors({
  RAFT_HISTORY_DROPPED: {
    kind: 'failure',
    message: 'The memory of $server is short, so the leader has dropped $what, which frees $size.',
    hint: 'To keep more history, delete data, give that server more memory, or raise the setting memoryBudgetBytes.',
  },
});

interface BudgetPorts {
  readonly group: string;
  /** The name of this server in errors. */
  readonly name: string;
  /** The size of this state that this server can hold now. A number limits both the heap and all memory. */
  readonly ownBytes: () => MemorySize | number;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Nobody reads the logger, so a loss of history is a warning of the process. */
  readonly isUnread?: boolean;
}

/** The other servers of the group, and the facts that each has sent last. */
interface Peers {
  servers(): readonly ServerId[];
  peer(
    id: ServerId,
  ): { readonly facts: object | undefined; readonly reach?: string; readonly heardAt?: Millis } | undefined;
}

/** What a server tells the others. Release 0.1.0 reports nothing, and 0.2.0 knows only `budgetBytes`. */
export interface BudgetFacts {
  /** The size at which the state is full if it grows in the heap. */
  readonly budgetBytes: number;
  readonly heapBudgetBytes: number;
  readonly memoryBudgetBytes: number;
}

/** The server that has the least of one kind of memory. */
interface Smallest {
  readonly server: string;
  readonly maxBytes: number;
}

const unlimited: Smallest = { server: '', maxBytes: Infinity };
const nothing: MemorySize = { heapBytes: 0, memoryBytes: 0 };

function smallerOf(known: Smallest, server: string, reported: unknown): Smallest {
  const isSmaller =
    Number.isSafeInteger(reported) && (reported as number) >= 0 && (reported as number) < known.maxBytes;
  return isSmaller ? { server, maxBytes: reported as number } : known;
}

/** The server whose proposals a budget judges. */
interface Proposer {
  readonly id: ServerId;
  readonly replica: Pick<Replica, 'propose' | 'read' | 'status'> & Partial<Pick<Replica, 'summary'>>;
  /** Whether the session of a command would not apply it. */
  readonly isSettled: (command: Command) => boolean;
}

export type { Proposed };

/** The memory for the state of one group, on one server. */
export class Budget {
  readonly #ports: BudgetPorts;
  readonly #state: SizedState;
  #server: Proposer | undefined;
  #gate: RequestGate | undefined;
  #smallestPeers = { heap: unlimited, memory: unlimited };
  #isAlone = true;
  /** The growth of the commands that are proposed and not applied yet. */
  readonly #pending = { heapBytes: 0, memoryBytes: 0 };
  /** How much of the reserve is in use, and the size of the state with the last command that has used it. */
  #reserve = { lentBytes: 0, atBytes: 0 };
  #isTidying = false;
  /** The history that was dropped since the last warning. */
  #dropped: { readonly freedBytes: number; readonly what: string } | undefined;
  #quietUntil: Millis = -Infinity;
  #hasWarned = false;

  constructor(ports: BudgetPorts, state: SizedState) {
    this.#ports = ports;
    this.#state = state;
  }

  get status(): BudgetStatus {
    const [used, max] = [this.used, this.#max];
    // Compares the two shares without a division, because a limit can be 0.
    const lead = used.heapBytes * max.memoryBytes - used.memoryBytes * max.heapBytes;
    const limit = lead > 0 || (lead === 0 && max.heapBytes < max.memoryBytes) ? 'heap' : 'memory';
    const [usedBytes, maxBytes] = [used[`${limit}Bytes`], max[`${limit}Bytes`]];
    const peer = this.#smallestPeers[limit];
    return { limit, usedBytes, maxBytes, server: maxBytes === peer.maxBytes ? peer.server : this.#ports.name };
  }

  /** @deprecated Use `used`. */
  get usedBytes(): number {
    return this.#state.usedBytes();
  }

  get used(): MemorySize {
    const memoryBytes = this.#state.usedBytes();
    return { heapBytes: this.#state.heapBytes?.() ?? memoryBytes, memoryBytes };
  }

  get facts(): BudgetFacts {
    const [used, { heapBytes, memoryBytes }] = [this.used, this.#own];
    const budgetBytes = Math.min(memoryBytes, Math.floor(heapBytes + used.memoryBytes - used.heapBytes));
    return { budgetBytes, heapBudgetBytes: heapBytes, memoryBudgetBytes: memoryBytes };
  }

  attach(server: Proposer): void {
    this.#server = server;
    const { requests } = this.#state;
    if (requests === undefined) return;

    const budget = (): BudgetStatus => this.status;
    this.#gate = new RequestGate({
      replica: server.replica,
      propose: (payload, done) => this.#proposeWhatFits(payload, done),
      responseTo: (id, command) => requests.responseTo(id, command, budget),
      forgottenThrough: (appliedIndex) => requests.forgottenThrough(appliedIndex),
    });
  }

  /** Call it about once a second. A server that reports no budget, as those of 0.1.0 do, is taken to be like the others. */
  look(peers: Peers): void {
    const { clock, logger, group } = this.#ports;
    const others = peers.servers().filter((id) => id !== this.#server?.id);
    const learners = this.#server?.replica.status().configuration.learners ?? [];
    let [heap, memory] = [unlimited, unlimited];
    for (const id of others) {
      const peer = peers.peer(id);
      const isDown =
        peer === undefined || (peer.reach !== 'answers' && clock.now() - (peer.heardAt ?? Infinity) > downMs);
      if (isDown && learners.includes(id)) continue;
      const reported = (peer?.facts ?? {}) as Partial<Record<keyof BudgetFacts | 'node', unknown>>;
      // The directory of the server may have moved to another node.
      const node = typeof reported.node === 'string' ? reported.node : firstNodeOf(id);
      heap = smallerOf(heap, node, reported.heapBudgetBytes ?? reported.budgetBytes);
      memory = smallerOf(memory, node, reported.memoryBudgetBytes ?? reported.budgetBytes);
    }
    this.#smallestPeers = { heap, memory };
    this.#isAlone = others.length === 0;
    const { status } = this;
    const isNear = status.usedBytes >= warnShare * status.maxBytes;
    if (isNear && !this.#hasWarned) {
      const hint = `Delete data, or give ${status.server} more ${status.limit}.`;
      logger.log('warn', 'raft.memory-low', { group, ...status, hint });
    }
    this.#hasWarned = isNear;
    this.#tidy();
    this.#reportDropped();
  }

  /**
   * Proposes as much of a command as fits. A command with a request id passes the `RequestGate` first.
   * @param position an index that was committed before the first attempt of the request
   */
  propose(payload: ClientPayload, done: (ended: Proposed) => void, position?: LogIndex): void {
    if (payload.type !== 'command') return (this.#server as Proposer).replica.propose(payload, done);
    const id = this.#state.requests?.idOf(payload.command);
    if (id === undefined) return this.#proposeWhatFits(payload, done);
    return this.#gate?.propose({ id, payload, position, done });
  }

  #proposeWhatFits(payload: Command, done: (ended: Proposed) => void): void {
    const { replica } = this.#server as Proposer;
    const { length } = payload.command;
    const [used, max] = [this.used, this.#max];
    // Far from the limits, no command is decoded.
    const freeBytes = Math.min(max.heapBytes - used.heapBytes, max.memoryBytes - used.memoryBytes);
    const isFar = growthMax * (this.#pending.memoryBytes + length) < freeBytes;
    if (isFar || replica.status().role !== 'leader') {
      return this.#store(payload, { heapBytes: length, memoryBytes: length }, done);
    }
    const { status } = this;
    const problem = problemOf(status);
    let taken = nothing;
    const take: Allowance['take'] = (bytes, { heapBytes = bytes, isVital = false } = {}) => {
      if (bytes <= 0) return true;
      const next = { heapBytes: taken.heapBytes + Math.max(0, heapBytes), memoryBytes: taken.memoryBytes + bytes };
      const after = (kind: keyof MemorySize): number => used[kind] + this.#pending[kind] + next[kind];
      const fits = after('memoryBytes') <= max.memoryBytes && (heapBytes <= 0 || after('heapBytes') <= max.heapBytes);
      if (!fits && !(isVital && this.#lend(bytes, after('memoryBytes')))) return false;
      taken = next;
      return true;
    };
    const shortfall = this.#state.admit(payload.command, { ...status, problem, take });
    if (shortfall === undefined) return this.#store(payload, taken, done);
    const { rest, answer } = shortfall;
    if (rest === undefined) return this.#refuse(payload, { shortfall, problem }, done);
    const { session, sequence, acknowledged } = payload;
    return this.#store({ type: 'command', session, sequence, acknowledged, command: rest }, taken, (ended) =>
      done(ended.type === 'done' && answer !== undefined ? { ...ended, answer: answer(ended.answer) } : ended),
    );
  }

  get #own(): MemorySize {
    const own = this.#ports.ownBytes();
    return typeof own === 'number' ? { heapBytes: own, memoryBytes: own } : own;
  }

  get #max(): MemorySize {
    const [own, { heap, memory }] = [this.#own, this.#smallestPeers];
    return {
      heapBytes: Math.min(own.heapBytes, heap.maxBytes),
      memoryBytes: Math.min(own.memoryBytes, memory.maxBytes),
    };
  }

  /**
   * Takes memory from the reserve. That lies above the size of the full state, which can be far above its budget after an
   * upgrade. Whatever the state shrinks by goes back to the reserve.
   */
  #lend(bytes: number, atBytes: number): boolean {
    const shrunkBytes = Math.max(0, this.#reserve.atBytes - (atBytes - bytes));
    const lentBytes = Math.max(0, this.#reserve.lentBytes - shrunkBytes) + bytes;
    const { heapBytes, memoryBytes } = this.#max;
    if (lentBytes > Math.max(mebibyte, Math.min(heapBytes, memoryBytes) / 32)) return false;
    this.#reserve = { lentBytes, atBytes };
    return true;
  }

  #store(payload: Command, { heapBytes, memoryBytes }: MemorySize, done: (ended: Ended) => void): void {
    this.#pending.heapBytes += heapBytes;
    this.#pending.memoryBytes += memoryBytes;
    this.#server?.replica.propose(payload, (ended) => {
      this.#pending.heapBytes -= heapBytes;
      this.#pending.memoryBytes -= memoryBytes;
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
      if (status.role !== 'leader' || isSettled(payload) || this.#state.isRepeated?.(payload.command) === true) {
        return replica.propose(payload, done);
      }
      if (status.appliedIndex < lastIndex) {
        return void clock.wakeAt(clock.now() + pollMs, () => this.#refuse(payload, { ...why, lastIndex }, done));
      }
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
    if (this.#isTidying || this.#state.tidying === undefined) return;
    // A program that gives one number expects its state to get that number, as in release 0.2.0.
    const isNumber = typeof this.#ports.ownBytes() === 'number';
    const [max, factor] = [this.#max, isNumber ? 1 : historyFactors[this.#isAlone ? 'alone' : 'withPeers']];
    const command = this.#state.tidying(factor * max.memoryBytes, factor * max.heapBytes);
    if (command === undefined || this.#server?.replica.status().role !== 'leader') return;
    this.#isTidying = true;
    const { freedBytes, what } = this.#state.lossOf?.(command) ?? { freedBytes: 0, what: 'history' };
    this.#server.replica.propose({ type: 'command', session: 0, sequence: 0, acknowledged: 0, command }, ({ type }) => {
      this.#isTidying = false;
      if (type !== 'done') return;
      this.#dropped = { freedBytes: freedBytes + (this.#dropped?.freedBytes ?? 0), what };
      this.#reportDropped();
    });
  }

  #reportDropped(): void {
    const { clock, logger, isUnread } = this.#ports;
    if (this.#dropped === undefined || clock.now() < this.#quietUntil) return;
    const context = { server: this.status.server, what: this.#dropped.what, size: sizeText(this.#dropped.freedBytes) };
    warnThrough(
      isUnread ? undefined : logger,
      'raft.history-dropped',
      budgetWarning('RAFT_HISTORY_DROPPED', { context }),
    );
    this.#dropped = undefined;
    this.#quietUntil = clock.now() + quietMs;
  }
}

const sizeText = (bytes: number): string => `${(bytes / mebibyte).toFixed(1)} MiB`;

function problemOf({ limit, usedBytes, maxBytes, server }: BudgetStatus): string {
  const where = limit === 'heap' ? ' in its heap' : '';
  return `the memory of ${server} has room for ${sizeText(maxBytes)}${where}, and ${sizeText(usedBytes)} are in use`;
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
