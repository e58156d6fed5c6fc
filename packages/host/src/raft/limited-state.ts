// Makes a state machine's limits, such as the maximum number of files, part of its replicated state.
//
// Limits decide whether a command succeeds, so every server must apply each entry under the same limits, even when it
// replays its log after an operator has changed them. `LimitedState` therefore wraps a state machine and takes the
// limits from the log: a special entry changes them, and from then on snapshots begin with them. agreed-limits.ts
// decides when the leader proposes that entry.
//
// Until the log contains such an entry, the "first limits" apply. They are normally the defaults, but some stored logs
// were applied with each server's options, so they can differ between servers (see first-limits.ts). To detect this, the
// entry also records the limits that the leader was using before it.
//
// The entry and the prefix of a snapshot are both encoded as a "frame": the bytes of `marker`, the length of the JSON
// in two bytes (big-endian), and the JSON itself.
import type { ConfigDefinition, ConfigTable } from '@grp/core';
import { parseRecord, joined } from '@grp/core/internal';
import type { StateMachine } from '@grp/raft';
import { nodeError } from '../errors.ts';

/** The format level that a log needs before it may contain limits. The level says which features a log may use. */
export const limitsLevel = 4;

/** The value of each limit, by name. */
export type Limits = Readonly<Record<string, number | boolean>>;

/** Says whether a piece of a snapshot is its first piece, its last, or both. */
type PiecePlace = Parameters<StateMachine['restore']>[1];

/** The state machine to wrap, and the definition of its limits. */
export interface LimitedParts {
  /** The machine must restore snapshots piece by piece, and must ignore commands that begin with `marker`. */
  readonly machine: {
    apply(command: Uint8Array, index: number): Uint8Array;
    snapshot(): Iterable<Uint8Array>;
    restore(piece: Uint8Array, place: PiecePlace): void;
    setLimits(limits: {}): void;
  };
  /** The default limits, and a function that validates given limits and fills in the missing ones. */
  readonly table: Pick<ConfigDefinition<ConfigTable>, 'defaults'> & { resolve(given: {}): Limits };
}

/** How a `LimitedState` notifies the running server. */
export interface LimitsListener {
  /** Called after an entry with limits has been applied or a snapshot has set the limits. */
  onChange(): void;
  /** Called at the log's first entry with limits, if the limits before it were not the defaults. */
  onFirst(): void;
  /**
   * Called at the log's first entry with limits, if the leader applied the earlier entries under `leaders` but this
   * server used different limits. Its state may then differ from the leader's.
   */
  onDiverged(leaders: Limits): void;
}

/** The marker at the start of a frame. */
const marker = Buffer.from('\u00ffgrp-limits', 'latin1');
/** The offset of the JSON in a frame. */
const jsonAt = marker.length + 2;

function encodeFrame(document: object): Uint8Array {
  const json = Buffer.from(JSON.stringify(document));
  return joined([marker, Uint8Array.of(json.length >> 8, json.length & 0xff), json]);
}

/**
 * Returns the size of the frame at the start of `bytes`, or 0 if they do not start with a frame. Returns undefined if
 * more bytes are needed to tell or to complete the frame.
 */
function frameSize(bytes: Uint8Array): number | undefined {
  for (let at = 0; at < marker.length && at < bytes.length; at++) if (bytes[at] !== marker[at]) return 0;
  if (bytes.length < jsonAt) return undefined;
  const size = jsonAt + ((bytes[jsonAt - 2] as number) << 8) + (bytes[jsonAt - 1] as number);
  return bytes.length < size ? undefined : size;
}

/** The names of the limits that differ. */
export function differing(one: Limits, other: Limits): readonly string[] {
  return Object.keys(one).filter((name) => one[name] !== other[name]);
}

/** Describes the differences for an operator. `where` says where `other` applies, such as "on the leader". */
export function differenceText(own: Limits, other: Limits, where: string): string {
  return differing(own, other)
    .map((name) => `${name} is ${own[name]} here and ${other[name]} ${where}`)
    .join(', ');
}

/** A state machine whose limits come from its log. */
export class LimitedState implements StateMachine {
  /** Tells Raft to call `restore` once for each piece of a snapshot. */
  readonly inPieces = true;
  readonly #parts: LimitedParts;
  readonly #listener: LimitsListener | undefined;
  #firstLimits: Limits;
  #limits: Limits;
  #isInLog = false;
  /** Whether a command that may depend on the limits has been applied since the start or the last `restore`. */
  #hasApplied = false;
  /** Set when `onDiverged` is called. It blocks snapshots, because one would make the wrong state permanent. */
  #hasDiverged = false;
  /** The first bytes of the snapshot being restored, buffered while they might be an incomplete frame. */
  #partialFrame: Uint8Array | undefined;

  /**
   * Omit the listener to replay the log of a stopped server. Diverged limits then do not prevent snapshots, because a
   * recovery has to take one.
   */
  constructor(parts: LimitedParts, listener?: LimitsListener) {
    this.#parts = parts;
    this.#listener = listener;
    this.#firstLimits = parts.table.defaults;
    this.#limits = parts.table.defaults;
  }

  get limits(): Limits {
    return this.#limits;
  }

  /** Whether the current limits come from an entry or a snapshot, as opposed to being the first limits. */
  get isInLog(): boolean {
    return this.#isInLog;
  }

  /** The first limits, which apply until the log contains an entry with limits. */
  get first(): Limits {
    return this.#firstLimits;
  }

  /** Sets the first limits. Call it before the log is read. @throws GrpError CONFIG_INVALID */
  beginWith(limits: {}): void {
    this.#firstLimits = this.#parts.table.resolve(limits);
    this.#use(this.#firstLimits);
  }

  /** Includes the current limits in all later snapshots. Use this only on a state that a new group will start from. */
  keepInSnapshots(): void {
    this.#isInLog = true;
  }

  /** Returns the log entry that replaces the current limits with `limits`. */
  entryFor(limits: Limits): Uint8Array {
    return encodeFrame({ limits, before: this.#limits });
  }

  apply(command: Uint8Array, index: number): Uint8Array {
    // The entry that raises the format level starts with the same byte as a frame. It does not depend on any limit, so
    // it must not set `#hasApplied` either.
    if (command[0] !== marker[0]) this.#hasApplied = true;
    else if (frameSize(command) === command.length) this.#applyLimits(command);
    return this.#parts.machine.apply(command, index);
  }

  snapshot(): Iterable<Uint8Array> {
    if (this.#hasDiverged) throw invalid('this server has applied entries with other limits than the leader');
    const pieces = this.#parts.machine.snapshot();
    return this.#isInLog ? prepend(encodeFrame({ limits: this.#limits }), pieces) : pieces;
  }

  /**
   * Takes the limits from the frame at the start of a snapshot, and passes the rest to the wrapped machine. The frame
   * may span several pieces. A snapshot without a frame gets the first limits.
   * @throws GrpError NODE_LIMITS_INVALID, and whatever the wrapped machine throws
   */
  restore(piece: Uint8Array, { isFirst, isLast }: PiecePlace): void {
    const { machine } = this.#parts;
    // Once the start of the snapshot has been dealt with, pieces pass straight through.
    if (!isFirst && this.#partialFrame === undefined) return machine.restore(piece, { isFirst, isLast });

    // Buffer the pieces until the size of the frame is known. A size of 0 means that there is no frame.
    const bytes = isFirst || this.#partialFrame === undefined ? piece : joined([this.#partialFrame, piece]);
    const size = frameSize(bytes) ?? (isLast ? 0 : undefined);
    this.#partialFrame = size === undefined ? Uint8Array.from(bytes) : undefined;
    if (size === undefined) return;

    const limits = size === 0 ? this.#firstLimits : this.#readLimits(bytes.subarray(0, size), 'limits');
    if (limits === undefined) throw invalid('a snapshot has limits that this release does not know', { isNewer: true });
    this.#isInLog = size > 0;
    this.#hasApplied = false;
    this.#use(limits);
    machine.restore(bytes.subarray(size), { isFirst: true, isLast });
    this.#listener?.onChange();
  }

  /** Switches to the limits in an entry. At the log's first such entry, also compares our limits with the leader's. */
  #applyLimits(entry: Uint8Array): void {
    const limits = this.#readLimits(entry, 'limits');
    const before = this.#readLimits(entry, 'before');
    // No leader writes an invalid entry, so this is a client's command that only looks like one.
    if (limits === undefined || before === undefined) return;

    // `before` holds the limits that the leader used up to this entry. If ours were different and we have applied a
    // command under them, that command may have had a different result here.
    const { table } = this.#parts;
    if (!this.#isInLog && this.#hasApplied && differing(before, this.#limits).length > 0) {
      this.#hasDiverged = this.#listener !== undefined;
      this.#listener?.onDiverged(before);
    } else if (!this.#isInLog && differing(before, table.defaults).length > 0) this.#listener?.onFirst();
    this.#isInLog = true;
    this.#use(limits);
    this.#listener?.onChange();
  }

  /** Returns one set of limits from a frame, or undefined if it is missing or invalid. */
  #readLimits(frame: Uint8Array, field: 'limits' | 'before'): Limits | undefined {
    const values = parseRecord(frame.subarray(jsonAt))?.[field];
    try {
      return typeof values === 'object' && values !== null ? this.#parts.table.resolve(values) : undefined;
    } catch {
      return undefined;
    }
  }

  #use(limits: Limits): void {
    this.#limits = limits;
    this.#parts.machine.setLimits(limits);
  }
}

/**
 * Yields `first` and then `pieces`. This is not a generator, because `return` must reach the machine's iterator even if
 * the reader stops after `first`, so that the machine can clean up.
 */
function prepend(first: Uint8Array, pieces: Iterable<Uint8Array>): IterableIterator<Uint8Array> {
  const rest = pieces[Symbol.iterator]();
  // Fetch the machine's first piece now, because a machine may rely on that happening before the next command.
  const ahead: IteratorResult<Uint8Array>[] = [{ done: false, value: first }, rest.next()];
  return {
    next: () => ahead.shift() ?? rest.next(),
    return: () => rest.return?.() ?? { done: true, value: undefined },
    [Symbol.iterator]() {
      return this;
    },
  };
}

function invalid(problem: string, facts: { readonly isNewer?: boolean } = {}): Error {
  return nodeError('NODE_LIMITS_INVALID', { context: { problem, ...facts } });
}
