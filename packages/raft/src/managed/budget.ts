// Keeps a replicated state small enough to fit into the memory of every server in the group. All servers hold the same
// state, so without a limit they would run out of memory together.
//
// Each server has a "budget": the size of state that it can hold. There are two limits, one for the JavaScript heap and
// one for all memory, because large values live outside the heap. Servers report their budgets to each other, and the
// leader enforces the smallest:
// - Before it proposes a command, it asks the state how much the command would add, and refuses what does not fit.
// - "Vital" commands, such as taking a lock, may use a small reserve when the state is full.
// - If the state keeps a history, such as old revisions of keys, the leader proposes a command that drops some of it
//   when memory is short. This is called "tidying".
//
// The leader decides before it proposes, so the log needs no new kind of entry. The limit is not exact: a new leader,
// for example, can exceed it briefly. See docs/adr/0028-the-leader-keeps-the-budget.md.
import {
  defineErrors,
  type Clock,
  type Logger,
  type Millis,
  type Allowance,
  type BudgetStatus,
  type Check,
  type Report,
  type Shortfall,
  type SizedState,
} from '@grp/core';
import {
  firstNodeOf,
  callbackError,
  callNow,
  checkValue,
  is,
  required,
  warnThrough,
  type MemorySize,
} from '@grp/core/internal';
import type { ClientPayload } from '../protocol/effects.ts';
import { levelInEntry, versionInEntry } from './level/rules.ts';
import { RequestGate, type Proposed } from './request-gate.ts';
import type { Ended, Replica } from '../server/replica.ts';
import type { Command, LogIndex, ServerId } from '../protocol/types.ts';

const mebibyte = 1_048_576;
/** The heap that a node uses when it holds no data, including its caches. */
const idleHeapBytes = 32 * mebibyte;
/** The total memory that a node uses when it holds no data. */
const idleBytes = 160 * mebibyte;

const atLeastOneMebibyte = (bytes: number): number => Math.max(mebibyte, Math.floor(bytes));

/**
 * Returns the total size of the replicated states that a process with these limits can hold. This is well under half of
 * its memory, because a server holds its state twice while it installs a snapshot. The rest is left for history,
 * requests and garbage, and more garbage accumulates outside the heap than inside it.
 * @param givenBytes the setting `memoryBudgetBytes`, which replaces the calculation unless it is 0
 */
export function budgetOf({ heapBytes, memoryBytes }: MemorySize, givenBytes = 0): MemorySize {
  if (givenBytes > 0) return { heapBytes: givenBytes, memoryBytes: givenBytes };
  // Subtract what an idle node needs, and allow the state 40% of the remaining heap and a third of the remaining memory.
  return {
    heapBytes: atLeastOneMebibyte(0.4 * (heapBytes - idleHeapBytes)),
    // The first term lets a container that is smaller than `idleBytes` still hold a small state.
    memoryBytes: atLeastOneMebibyte(Math.max(memoryBytes / 32, (memoryBytes - idleBytes) / 3)),
  };
}

/**
 * A command grows the state of one of grp's services by at most this many times its own length. Granting a lease comes
 * closest to this bound.
 */
const growthMax = 64;
/** A warning is logged when the state reaches this fraction of the budget. */
const warnShare = 0.8;
/**
 * The state and its history together may use this multiple of the budget. A server without peers gets more, because it
 * never has to hold a second copy of the state while it installs a snapshot from a peer.
 */
const historyFactors = { withPeers: 9 / 8, alone: 2 };
/** The budget of a learner is ignored after it has been silent for this long. */
const downMs: Millis = 5_000;
/** The minimum time between two warnings about dropped history. Drops in between are added up for the next warning. */
const dropWarningIntervalMs: Millis = 600_000;
/** How often `#refuse` checks whether the log has been applied. */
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
  /** Returns how large this server currently allows the state to be. */
  readonly ownBytes: () => MemorySize;
  readonly clock: Clock;
  readonly logger: Logger;
  /** True if nobody reads the log output. Dropped history is then reported as a process warning instead. */
  readonly isUnread?: boolean;
}

/**
 * The group's servers. For each, `facts` is what it last reported about itself, `heardAt` is when, and `reach` is
 * `answers` while it responds.
 */
interface Peers {
  servers(): readonly ServerId[];
  peer(
    id: ServerId,
  ): { readonly facts: object | undefined; readonly reach?: string; readonly heardAt?: Millis } | undefined;
}

/** The budget that a server reports to its peers. */
export interface BudgetFacts {
  /** Both limits as one number: the total size at which the state is full if all further growth is in the heap. */
  readonly budgetBytes: number;
  readonly heapBudgetBytes: number;
  readonly memoryBudgetBytes: number;
}

/** The server with the smallest budget for one kind of memory, and that budget. */
interface SmallestBudget {
  readonly server: string;
  readonly maxBytes: number;
}

const unlimited: SmallestBudget = { server: '', maxBytes: Infinity };
const zeroSize: MemorySize = { heapBytes: 0, memoryBytes: 0 };

/** Returns the smaller of `known` and the budget that a peer has reported. A missing or invalid report is ignored. */
function smallerOf(known: SmallestBudget, server: string, reported: unknown): SmallestBudget {
  const isSmaller =
    Number.isSafeInteger(reported) && (reported as number) >= 0 && (reported as number) < known.maxBytes;
  return isSmaller ? { server, maxBytes: reported as number } : known;
}

/** The local server, whose proposals the budget checks. */
interface Proposer {
  readonly id: ServerId;
  readonly replica: Pick<Replica, 'propose' | 'read' | 'status'> & Partial<Pick<Replica, 'summary'>>;
  /** Whether the command's session would skip it, because it is a duplicate or the session refuses it. */
  readonly isSettled: (command: Command) => boolean;
}

export type { Proposed };

/** Enforces the memory budget for one group's state. Every server has one, but only the leader's refuses commands. */
export class Budget {
  readonly #ports: BudgetPorts;
  readonly #state: SizedState;
  #server: Proposer | undefined;
  /** Filters out duplicate requests. Undefined if the state does not remember request ids. */
  #gate: RequestGate | undefined;
  #smallestPeers = { heap: unlimited, memory: unlimited };
  #isAlone = true;
  /**
   * The expected growth from commands that are proposed but not yet applied. For a command that was not decoded, its
   * length is used instead.
   */
  readonly #pending = { heapBytes: 0, memoryBytes: 0 };
  /**
   * `lentBytes` is how much of the reserve is in use. `atBytes` is the size of the state including the last command
   * that used the reserve.
   */
  #reserve = { lentBytes: 0, atBytes: 0 };
  #isTidying = false;
  /** The history that was dropped since the last warning. */
  #dropped: { readonly freedBytes: number; readonly what: string } | undefined;
  /** No warning about dropped history is given before this time. */
  #quietUntil: Millis = -Infinity;
  #hasWarnedNearlyFull = false;

  constructor(ports: BudgetPorts, state: SizedState) {
    this.#ports = ports;
    this.#state = state;
  }

  /** The usage and the group's limit for the kind of memory that is closer to being full. */
  get status(): BudgetStatus {
    const [used, max] = [this.used, this.#max];
    // Positive if the heap is fuller than memory as a whole. This cross-multiplies because a limit can be 0.
    const heapExcess = used.heapBytes * max.memoryBytes - used.memoryBytes * max.heapBytes;
    const limit = heapExcess > 0 || (heapExcess === 0 && max.heapBytes < max.memoryBytes) ? 'heap' : 'memory';
    const [usedBytes, maxBytes] = [used[`${limit}Bytes`], max[`${limit}Bytes`]];
    const peer = this.#smallestPeers[limit];
    return { limit, usedBytes, maxBytes, server: maxBytes === peer.maxBytes ? peer.server : this.#ports.name };
  }

  /** The size of the state. `memoryBytes` is the total, which includes `heapBytes`. */
  get used(): MemorySize {
    const memoryBytes = this.#state.usedBytes();
    return { heapBytes: this.#state.heapBytes?.() ?? memoryBytes, memoryBytes };
  }

  /** This server's own budget, as it reports it to its peers. */
  get facts(): BudgetFacts {
    const [used, { heapBytes, memoryBytes }] = [this.used, this.#ports.ownBytes()];
    const budgetBytes = Math.min(memoryBytes, Math.floor(heapBytes + used.memoryBytes - used.heapBytes));
    return { budgetBytes, heapBudgetBytes: heapBytes, memoryBudgetBytes: memoryBytes };
  }

  /** Connects the budget to its server. This must be called before `propose`. */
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

  /**
   * Finds the smallest budgets among the peers, warns if the state is nearly full, and drops history if necessary. Call
   * this about once a second. A peer that reports no budget does not lower the limit.
   */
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
      // Prefer the node name that the server reports. The id contains the name of the node that created the server, but
      // the server's directory may have moved to another node since.
      const node = typeof reported.node === 'string' ? reported.node : firstNodeOf(id);
      heap = smallerOf(heap, node, reported.heapBudgetBytes ?? reported.budgetBytes);
      memory = smallerOf(memory, node, reported.memoryBudgetBytes ?? reported.budgetBytes);
    }
    this.#smallestPeers = { heap, memory };
    this.#isAlone = others.length === 0;

    const { status } = this;
    const isNear = status.usedBytes >= warnShare * status.maxBytes;
    if (isNear && !this.#hasWarnedNearlyFull) {
      const hint = `Delete data, or give ${status.server} more ${status.limit}.`;
      logger.log('warn', 'raft.memory-low', { group, ...status, hint });
    }
    this.#hasWarnedNearlyFull = isNear;

    this.#tidy();
    this.#reportDropped();
  }

  /**
   * Proposes a command, or as much of it as fits into the budget. A command with a request id first passes through the
   * `RequestGate`, which filters out duplicates.
   * @param position an index that was committed before the first attempt of the request. The gate refuses the
   * request if the state may have forgotten the ids of entries after that index.
   */
  propose(payload: ClientPayload, done: (ended: Proposed) => void, position?: LogIndex): void {
    if (payload.type !== 'command') return (this.#server as Proposer).replica.propose(payload, done);
    const id = this.#state.requests?.idOf(payload.command);
    if (id === undefined) return this.#proposeWhatFits(payload, done);
    return this.#gate?.propose({ id, payload, position, done });
  }

  /** Proposes the whole command, proposes the part of it that fits, or refuses it. */
  #proposeWhatFits(payload: Command, done: (ended: Proposed) => void): void {
    const { replica } = this.#server as Proposer;
    const { length } = payload.command;
    const [used, max] = [this.used, this.#max];
    // Skip the cost of decoding the command if it would fit even with the worst possible growth.
    const freeBytes = Math.min(max.heapBytes - used.heapBytes, max.memoryBytes - used.memoryBytes);
    const surelyFits = growthMax * (this.#pending.memoryBytes + length) < freeBytes;
    if (surelyFits || replica.status().role !== 'leader') {
      return this.#proposeAndTrack(payload, { heapBytes: length, memoryBytes: length }, done);
    }

    const { status } = this;
    const problem = problemOf(status);
    // The state decodes the command and calls `take` for each part that needs memory. `taken` adds up the parts that
    // fit, and `admit` returns a "shortfall" if the command must be reduced or refused.
    let taken = zeroSize;
    const take: Allowance['take'] = (bytes, { heapBytes = bytes, isVital = false } = {}) => {
      if (bytes <= 0) return true;
      const next = { heapBytes: taken.heapBytes + Math.max(0, heapBytes), memoryBytes: taken.memoryBytes + bytes };
      const after = (kind: keyof MemorySize): number => used[kind] + this.#pending[kind] + next[kind];
      const fits = after('memoryBytes') <= max.memoryBytes && (heapBytes <= 0 || after('heapBytes') <= max.heapBytes);
      if (!fits && !(isVital && this.#borrowFromReserve(bytes, after('memoryBytes')))) return false;
      taken = next;
      return true;
    };
    const shortfall = this.#state.admit(payload.command, { ...status, problem, take });
    if (shortfall === undefined) return this.#proposeAndTrack(payload, taken, done);

    // Not everything fits. A command can be a batch from several clients, so the state may supply a reduced command
    // (`rest`) to propose instead, and a function (`answer`) that adds the refusals to its response.
    const { rest, answer } = shortfall;
    if (rest === undefined) return this.#refuse(payload, { shortfall, problem }, done);
    const { session, sequence, acknowledged } = payload;
    return this.#proposeAndTrack({ type: 'command', session, sequence, acknowledged, command: rest }, taken, (ended) =>
      done(ended.type === 'done' && answer !== undefined ? { ...ended, answer: answer(ended.answer) } : ended),
    );
  }

  /** The group's limits: the smallest budget of any server, for each kind of memory. */
  get #max(): MemorySize {
    const [own, { heap, memory }] = [this.#ports.ownBytes(), this.#smallestPeers];
    return {
      heapBytes: Math.min(own.heapBytes, heap.maxBytes),
      memoryBytes: Math.min(own.memoryBytes, memory.maxBytes),
    };
  }

  /**
   * Takes memory for a vital command from the reserve, which is 1/32 of the budget and at least 1 MiB. Returns false if
   * the reserve is used up. Whatever the state shrinks by is returned to the reserve.
   *
   * The reserve is counted on top of the state's actual size, not on top of the budget, because a state can be far over
   * its budget after an upgrade. For example, a state of 100 MiB with a budget of 64 MiB may still grow to 102 MiB.
   * @param atBytes the size of the state including these bytes
   */
  #borrowFromReserve(bytes: number, atBytes: number): boolean {
    const shrunkBytes = Math.max(0, this.#reserve.atBytes - (atBytes - bytes));
    const lentBytes = Math.max(0, this.#reserve.lentBytes - shrunkBytes) + bytes;
    const { heapBytes, memoryBytes } = this.#max;
    if (lentBytes > Math.max(mebibyte, Math.min(heapBytes, memoryBytes) / 32)) return false;
    this.#reserve = { lentBytes, atBytes };
    return true;
  }

  /** Proposes a command, and counts its expected growth in `#pending` until the proposal has ended. */
  #proposeAndTrack(payload: Command, { heapBytes, memoryBytes }: MemorySize, done: (ended: Ended) => void): void {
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
   * Refuses a command that does not fit, unless it turns out to be a retry.
   *
   * A refusal promises that nothing was stored, but the log may contain an earlier attempt of the same request. So this
   * first confirms with a linearizable read that the server still leads, and waits until it has applied its log up to
   * `lastIndex`, the end of the log at the first check. A command that is then recognized as a duplicate is proposed
   * after all, since it adds nothing.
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
      // The state may express the refusal as an ordinary response. Otherwise, the proposal ends as `full`.
      const answer = shortfall.answer?.(noBytes);
      return done(answer === undefined ? { type: 'full', problem } : { type: 'done', index: lastIndex, answer });
    };
    replica.read(
      'read-index',
      (give) => give(undefined),
      (ended) => (ended.type === 'done' ? decide() : done(ended)),
    );
  }

  /**
   * On the leader, proposes a command that drops history, if the state asks for one. Only one is in flight at a time.
   */
  #tidy(): void {
    if (this.#isTidying || this.#state.tidying === undefined) return;
    const [max, factor] = [this.#max, historyFactors[this.#isAlone ? 'alone' : 'withPeers']];
    const command = this.#state.tidying(factor * max.memoryBytes, factor * max.heapBytes);
    if (command === undefined || this.#server?.replica.status().role !== 'leader') return;
    this.#isTidying = true;
    const { freedBytes, what } = this.#state.lossOf?.(command) ?? { freedBytes: 0, what: 'history' };
    // Session 0 means that the command belongs to no session.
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
    this.#quietUntil = clock.now() + dropWarningIntervalMs;
  }
}

const sizeText = (bytes: number): string => `${(bytes / mebibyte).toFixed(1)} MiB`;

function problemOf({ limit, usedBytes, maxBytes, server }: BudgetStatus): string {
  const where = limit === 'heap' ? ' in its heap' : '';
  return `the memory of ${server} has room for ${sizeText(maxBytes)}${where}, and ${sizeText(usedBytes)} are in use`;
}

/** Describes the size of your state, so that the leader can refuse commands before a server runs out of memory. */
export interface StateMemory<Command> {
  /** Returns roughly how much memory the state uses. It is called for every command, so keep a running total. */
  usedBytes(): number;
  /** Whether a command can make the state larger. Commands that cannot are accepted even when the state is full. */
  grows(command: Command): boolean;
}

/** Validates a `StateMemory` option. */
export const memoryCheck: Check = is.options({ usedBytes: required(is.function), grows: required(is.function) });

const sizeCheck = is.number({ min: 0, max: Number.MAX_SAFE_INTEGER });

/**
 * Adapts an application's `StateMemory` to the interface that `Budget` uses. If `usedBytes` fails, its last valid
 * result is used. If `grows` fails, the command is assumed to grow the state. Only the first failure of each is
 * reported.
 */
export function sizedValues<Command>(
  memory: StateMemory<Command>,
  { decode, report }: { readonly decode: (command: Uint8Array) => unknown; readonly report: Report },
): SizedState {
  const reported = new Set<string>();
  const callChecked = <Result>(what: string, check: Check, call: () => Result, otherwise: Result): Result => {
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
    usedBytes: () => (usedBytes = callChecked('memory.usedBytes', sizeCheck, measure, usedBytes)),
    admit(command, { take }) {
      // Entries that raise the version of the log's format or of the state machine are internal, so `grows` must not
      // see them.
      if (levelInEntry(command) !== undefined || versionInEntry(command) !== undefined) return undefined;
      const grows = callChecked('memory.grows', is.boolean, () => memory.grows(decode(command) as Command), true);
      // Undefined admits the command. An empty `Shortfall` refuses all of it.
      return !grows || take(Math.max(1, command.length)) ? undefined : {};
    },
  };
}
