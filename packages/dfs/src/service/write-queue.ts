// Batches the commands of request-machine.ts into log entries, and tracks the entries in flight. Commands that arrive
// while the log is busy share the next entry.
//
// Just before it proposes a write, the leader "decides" it: it checks for duplicates (once.ts), and applies the rules
// for S3 buckets (write-rules.ts). A decision reads the applied state, so the write has to wait while an entry in
// flight could still change the answer. See `#decidableCount`.
//
// The log recognizes a duplicate by its request id, but remembers only recent ids. So a write can be "positioned": it
// carries `since`, a position from before its first attempt. Such a write is "settled" without being applied if the log
// already has its result, or if ids after `since` may have been forgotten (`too-old`).
import type { Millis } from '@grp/core';
import type { ServiceConfig } from '../config.ts';
import type { MetaReply, MetaRequest, RequestOf } from '../messages.ts';
import { encodeCommands, type Command } from '../meta/commands.ts';
import type { DfsMeta } from '../meta/meta.ts';
import { insteadOfSettled, isPositioned, settledAs, type Settled } from './once.ts';
import { isAllowed, refusalCommand, refused, withVersioning, type WriteLock } from './write-rules.ts';

/** How much each replica or blob that a command lists counts towards `entryBytesMax`. */
const itemBytes = 128;
/**
 * Limits the total length of the names and attributes in an entry. Even at three bytes per character, the entry stays
 * far below raft's limit of 1 MiB.
 */
const entryCharactersMax = 65_536;
const noOp: Command = { kind: 'add-holders', items: [] };

/** A client's request that has not been answered yet. */
export interface Call<Request extends MetaRequest = MetaRequest> {
  readonly ticket: number;
  readonly request: Request;
  /** When the request arrived, in Unix ms. */
  readonly wallMs: number;
}

export type InlinePut = Call<RequestOf<'commit-put'>>;

/** A command that is queued or in flight, and the request that is waiting for its result. */
export interface Waiter {
  readonly ticket: number;
  readonly command: Command;
  /** Undefined if the command comes from the master. */
  readonly request: MetaRequest | undefined;
  /**
   * Set if the leader has already refused the request. The command then only records the refusal in the log, and this
   * reply replaces the conflict that it produces.
   */
  readonly refusal?: MetaReply | undefined;
  /** A readers-writer lock on the file whose attributes the decision reads, such as the file of the put's bucket. */
  readonly lock?: WriteLock | undefined;
  /** Set if the command records that this inline put has exceeded a limit. */
  readonly overLimit?: InlinePut;
  /** Set if the write is a duplicate or too old (see once.ts). This is its outcome, and `command` is a placeholder. */
  readonly settled?: Settled;
  /** If the command is still queued at this time, it is replaced by a no-op, whose result goes to the master. */
  readonly expiresAt?: Millis | undefined;
}

interface WriteQueueOptions {
  readonly meta: DfsMeta;
  readonly config: ServiceConfig;
}

export class WriteQueue {
  readonly #options: WriteQueueOptions;
  /** Returns a number for a new entry, which is greater than all earlier ones. It is unrelated to log indexes. */
  readonly #nextNumber: () => number;
  readonly #queued: Waiter[] = [];
  /** The proposed entries, by their numbers. */
  readonly #inFlight = new Map<number, readonly Waiter[]>();
  #lastEntry = 0;
  /**
   * Set while the log may contain unapplied entries that this queue does not track: those of an earlier leader, or
   * its own that failed or timed out. The value is `#lastEntry` at the time the doubt arose. Once an entry with a
   * higher number is applied, those entries have been applied too, or never will be. A new queue starts in doubt.
   */
  #inDoubtTo: number | undefined = 0;

  constructor(options: WriteQueueOptions, nextNumber: () => number) {
    this.#options = options;
    this.#nextNumber = nextNumber;
  }

  add(waiter: Waiter): void {
    this.#queued.push(waiter);
  }

  /** Returns the next entry to propose, which is then in flight, or undefined if there is none for now. */
  startEntry(now: Millis): { readonly entry: number; readonly bytes: Uint8Array } | undefined {
    if (this.#queued.length === 0 || this.#inFlight.size >= this.#options.config.entriesInFlightMax) return undefined;
    const count = this.#decidableCount(this.#fittingCount());
    // If the first command cannot be decided yet, wait for the entries in flight. If none is in flight, `#inDoubtTo` is
    // blocking it. Then propose an empty entry, which clears the doubt once it is applied.
    if (count === 0 && this.#inFlight.size > 0) return undefined;

    const waiters = this.#queued
      .splice(0, count)
      .map((waiter) => (now < (waiter.expiresAt ?? Infinity) ? this.#decide(waiter) : { ...waiter, command: noOp }));
    const entry = this.#nextNumber();
    this.#lastEntry = entry;
    this.#inFlight.set(entry, waiters);
    return { entry, bytes: encodeCommands(commandsOf(waiters)) };
  }

  isInFlight(entry: number): boolean {
    return this.#inFlight.has(entry);
  }

  /** Ends an entry that has been applied. Returns its waiters, in the order of its results. */
  onApplied(entry: number): readonly Waiter[] {
    if (this.#inDoubtTo !== undefined && entry > this.#inDoubtTo) this.#inDoubtTo = undefined;
    return this.#take(entry) ?? [];
  }

  /** Ends an entry that has failed or timed out, but may still be committed. Returns the waiters that fail with it. */
  onFailed(entry: number): readonly Waiter[] {
    this.suspectUnknownEntries();
    const waiters = this.#take(entry);
    // An empty entry was proposed on behalf of the queued commands, so they fail with it. Otherwise, they would wait
    // indefinitely while the log is unavailable.
    return waiters?.length === 0 ? this.#queued.splice(0) : (waiters ?? []);
  }

  /** Holds back the writes that need a decision, until an entry that is proposed from now on has been applied. */
  suspectUnknownEntries(): void {
    this.#inDoubtTo = this.#lastEntry;
  }

  #take(entry: number): readonly Waiter[] | undefined {
    const waiters = this.#inFlight.get(entry);
    this.#inFlight.delete(entry);
    return waiters;
  }

  /**
   * Returns how many of the first `max` queued commands can be decided now. Commands never overtake each other, so the
   * count stops at the first one that must wait.
   *
   * Invariant: no command in flight changes what a decision reads. For example, while an entry that enables a bucket's
   * versioning is in flight, a put into that bucket waits, and afterwards keeps all versions. Likewise, a write with
   * `since` waits for an earlier attempt with the same request id. While `#inDoubtTo` is set, unknown commands may be
   * in flight, so every write that needs a decision waits.
   */
  #decidableCount(max: number): number {
    const held = new Map<string, WriteLock>();
    const pendingIds = new Set<string>();
    const hold = ({ lock, request }: Waiter): void => {
      if (lock !== undefined) held.set(lock.name, lock);
      if (request?.kind === 'commit-put' || request?.kind === 'remove') pendingIds.add(request.requestId);
    };
    const mustWait = ({ lock, request }: Waiter): boolean => {
      const isInDoubt = this.#inDoubtTo !== undefined;
      if (isPositioned(request) && (isInDoubt || pendingIds.has(request.requestId))) return true;
      if (lock === undefined) return false;
      const other = held.get(lock.name);
      return isInDoubt || (other !== undefined && (other.isExclusive || lock.isExclusive));
    };
    for (const waiters of this.#inFlight.values()) waiters.forEach(hold);

    for (let count = 0; count < max; count++) {
      const waiter = this.#queued[count] as Waiter;
      if (mustWait(waiter)) return count;
      hold(waiter);
    }
    return max;
  }

  /** Applies the rules of once.ts and write-rules.ts to a write. Returns the waiter with the command to propose. */
  #decide(waiter: Waiter): Waiter {
    const { state } = this.#options.meta;
    const { request, command, lock } = waiter;
    if (isPositioned(request)) {
      const settled = settledAs(state, request);
      if (settled !== undefined) return { ...waiter, settled, command: insteadOfSettled(request), refusal: undefined };
    }
    if (request === undefined || lock === undefined) return waiter;
    if (isAllowed(state, request)) return { ...waiter, command: withVersioning(state, request, command) };
    // A condition that only the leader checks has failed. `refused` makes the command produce a conflict in the log.
    // The reply has version 0 even if the file exists.
    return { ...waiter, command: refused(command), refusal: { kind: 'conflict', version: 0, deleted: false } };
  }

  /** Returns how many of the queued commands fit into the next entry. The first one always does. */
  #fittingCount(): number {
    const { entryCommandsMax, entryBytesMax } = this.#options.config;
    const countMax = Math.min(entryCommandsMax, this.#queued.length);
    let [count, bytes, characters] = [0, 0, 0];
    while (count < countMax && bytes < entryBytesMax) {
      const { command } = this.#queued[count] as Waiter;
      characters += charactersOf(command);
      if (count > 0 && characters > entryCharactersMax) break;
      bytes += bytesOf(command);
      count++;
    }
    return count;
  }
}

/** How much a command counts towards `entryCharactersMax`. */
function charactersOf(command: Command): number {
  const name = 'name' in command ? command.name.length : 0;
  const attributes = 'attributes' in command ? (command.attributes?.length ?? 0) : 0;
  // `commandsOf` may add a second command with the same name.
  return (command.kind === 'annotate' ? 2 * name : name) + attributes;
}

/** How much a command counts towards `entryBytesMax`. */
function bytesOf(command: Command): number {
  if (command.kind === 'put') return command.content?.length ?? 0;
  // Applying an entry blocks the event loop, so spread commands that list many replicas over several entries.
  if ('items' in command) return command.items.length * itemBytes;
  return 'blobs' in command ? command.blobs.length * itemBytes : 0;
}

/**
 * Returns the commands of one entry, or a no-op if there are no waiters.
 *
 * An `annotate` command, which changes a version's attributes, has no field for a request id. So it is accompanied by a
 * `refusalCommand`, which changes no file but makes the log remember the id. These extra commands go at the end, so
 * that the results line up with `waiters`.
 */
function commandsOf(waiters: readonly Waiter[]): readonly Command[] {
  if (waiters.length === 0) return [noOp];

  const commands = waiters.map(({ command }) => command);
  for (const { request } of waiters) {
    if (request?.kind === 'annotate' && request.requestId !== undefined) {
      commands.push(refusalCommand({ name: request.name, requestId: request.requestId }));
    }
  }
  return commands;
}
