// Limits that decide what a log entry does, such as the number of files. They are a part of the replicated state: an
// entry changes them, and snapshots have them. So every server applies each entry with the same limits, also when it
// replays its log after an operator has changed them.
import { parseRecord, type ConfigDefinition, type ConfigTable } from '@grp/core';
import { joined } from '@grp/core/wire';
import type { StateMachine } from '@grp/raft';
import { nodeError } from '../errors.ts';

/** The format level of a log that has limits. */
export const limitsLevel = 4;

/** The values of a table of limits. */
export type Limits = Readonly<Record<string, number | boolean>>;

type PiecePlace = Parameters<StateMachine['restore']>[1];

/** A state machine with limits. */
export interface LimitedParts {
  /** It restores snapshots in pieces, and skips a command that begins with `head`. */
  readonly machine: {
    apply(command: Uint8Array, index: number): Uint8Array;
    snapshot(): Iterable<Uint8Array>;
    restore(piece: Uint8Array, place: PiecePlace): void;
    setLimits(limits: {}): void;
  };
  readonly table: Pick<ConfigDefinition<ConfigTable>, 'defaults'> & { resolve(given: {}): Limits };
}

/** What a running server learns from its state. */
export interface LimitsListener {
  /** The log has changed the limits. */
  onChange(): void;
  /** The first entry with limits has come, and the limits before it were not the defaults. */
  onFirst(): void;
  /** The leader has applied the entries so far under these limits, but this server has used others. */
  onDiverged(leaders: Limits): void;
}

/** Begins the entry with limits, and a snapshot with them. Then come their length (two bytes) and JSON. */
const head = Buffer.from('\u00ffgrp-limits', 'latin1');
const jsonAt = head.length + 2;

function framed(document: object): Uint8Array {
  const json = Buffer.from(JSON.stringify(document));
  return joined([head, Uint8Array.of(json.length >> 8, json.length & 0xff), json]);
}

/** The size of the frame at the beginning of these bytes. 0: there is none. Undefined: more bytes are needed. */
function frameSize(bytes: Uint8Array): number | undefined {
  for (let at = 0; at < head.length && at < bytes.length; at++) if (bytes[at] !== head[at]) return 0;
  if (bytes.length < jsonAt) return undefined;
  const size = jsonAt + ((bytes[jsonAt - 2] as number) << 8) + (bytes[jsonAt - 1] as number);
  return bytes.length < size ? undefined : size;
}

/** The names of the limits that differ. */
export function differing(one: Limits, other: Limits): readonly string[] {
  return Object.keys(one).filter((name) => one[name] !== other[name]);
}

/** The limits that differ, in words. */
export function differenceText(own: Limits, other: Limits, where: string): string {
  return differing(own, other)
    .map((name) => `${name} is ${own[name]} here and ${other[name]} ${where}`)
    .join(', ');
}

/** A state machine whose limits come from its log. */
export class LimitedState implements StateMachine {
  readonly inPieces = true;
  readonly #parts: LimitedParts;
  readonly #listener: LimitsListener | undefined;
  /** The limits until the log has some. */
  #first: Limits;
  #limits: Limits;
  #isInLog = false;
  #hasApplied = false;
  #hasDiverged = false;
  /** The beginning of a snapshot, until it shows whether it has limits. */
  #beginning: Uint8Array | undefined;

  /** Without a listener, the state is that of a stopped server, which must stay recoverable. */
  constructor(parts: LimitedParts, listener?: LimitsListener) {
    this.#parts = parts;
    this.#listener = listener;
    this.#first = parts.table.defaults;
    this.#limits = parts.table.defaults;
  }

  get limits(): Limits {
    return this.#limits;
  }

  get isInLog(): boolean {
    return this.#isInLog;
  }

  /** The limits for the entries before the first one with limits. */
  get first(): Limits {
    return this.#first;
  }

  /** Sets the first limits. Call it before the log is read. @throws GrpError CONFIG_INVALID */
  beginWith(limits: {}): void {
    this.#first = this.#parts.table.resolve(limits);
    this.#use(this.#first);
  }

  /** Snapshots have the present limits from now on. Only for a state that becomes the first one of a new group. */
  keepInSnapshots(): void {
    this.#isInLog = true;
  }

  /** The entry that changes the present limits to these. */
  entryFor(limits: Limits): Uint8Array {
    return framed({ limits, before: this.#limits });
  }

  apply(command: Uint8Array, index: number): Uint8Array {
    // The entry that raises the format level begins with the same byte, and depends on no limit.
    if (command[0] !== head[0]) this.#hasApplied = true;
    else if (frameSize(command) === command.length) this.#applyLimits(command);
    return this.#parts.machine.apply(command, index);
  }

  snapshot(): Iterable<Uint8Array> {
    if (this.#hasDiverged) throw invalid('this server has applied entries with other limits than the leader');
    const pieces = this.#parts.machine.snapshot();
    return this.#isInLog ? after(framed({ limits: this.#limits }), pieces) : pieces;
  }

  /** @throws GrpError NODE_LIMITS_INVALID, and as the machine */
  restore(piece: Uint8Array, { isFirst, isLast }: PiecePlace): void {
    const { machine } = this.#parts;
    if (!isFirst && this.#beginning === undefined) return machine.restore(piece, { isFirst, isLast });
    const bytes = isFirst || this.#beginning === undefined ? piece : joined([this.#beginning, piece]);
    const size = frameSize(bytes) ?? (isLast ? 0 : undefined);
    this.#beginning = size === undefined ? Uint8Array.from(bytes) : undefined;
    if (size === undefined) return;
    const limits = size === 0 ? this.#first : this.#read(bytes.subarray(0, size), 'limits');
    if (limits === undefined) throw invalid('a snapshot has limits that this release does not know', { isNewer: true });
    this.#isInLog = size > 0;
    this.#hasApplied = false;
    this.#use(limits);
    machine.restore(bytes.subarray(size), { isFirst: true, isLast });
    this.#listener?.onChange();
  }

  #applyLimits(entry: Uint8Array): void {
    const [limits, before] = [this.#read(entry, 'limits'), this.#read(entry, 'before')];
    if (limits === undefined || before === undefined) return; // no leader writes this, so a client has made it up
    const { table } = this.#parts;
    if (!this.#isInLog && this.#hasApplied && differing(before, this.#limits).length > 0) {
      this.#hasDiverged = this.#listener !== undefined;
      this.#listener?.onDiverged(before);
    } else if (!this.#isInLog && differing(before, table.defaults).length > 0) this.#listener?.onFirst();
    this.#isInLog = true;
    this.#use(limits);
    this.#listener?.onChange();
  }

  #read(frame: Uint8Array, field: 'limits' | 'before'): Limits | undefined {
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

/** No generator, because the machine must also learn of a reader that stops after the first piece. */
function after(first: Uint8Array, pieces: Iterable<Uint8Array>): IterableIterator<Uint8Array> {
  const rest = pieces[Symbol.iterator]();
  // A machine may expect that its first piece is read before the next command.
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
