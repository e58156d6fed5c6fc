// A simulated server for `checkStateMachine`, which the probes in probes.ts drive.
//
// No Raft runs here. Raft would give every server the same log, so the probes apply the commands directly. The user's
// machine is wrapped in the same `valueMachine` as on a real server, so encoding, versions and snapshots behave as in
// production. What a server produces is returned as a `Seen`, whose digest the probes compare between servers.
//
// A "digest" is a 32-bit hash. The "version" is the number that an application gives to its machine's behaviour. A log
// entry raises it for the whole group, which runs the machine's migration. A test is a list of "steps", each of which
// is a command or `raise`.
import { type Codec, GrpError } from '@grp/core';
import { causeText, crc32, digestOf, joined, mix, stateDigest } from '@grp/core/internal';
import { inspect } from 'node:util';
import { versionEntry } from '../../managed/level/rules.ts';
import { isDatabase } from '../../state/database-members.ts';
import { machineOfState, type StateFunctions } from '../../state/state-functions.ts';
import {
  SessionedStateMachine,
  type DatabaseStateMachine,
  type VersionedStateMachine,
} from '../../state/state-machine.ts';
import { encodeValue, valueMachine, decodeValue, type ValueMachine } from '../../state/value-machine.ts';

/** A member of a `@grp/gms` group to test: its handler for delivered messages, and its `state` option. */
export interface GroupMember<Message> {
  deliver(message: Message): unknown;
  query?(query: never): unknown;
  readonly state: {
    capture(): Iterable<Uint8Array> | AsyncIterable<Uint8Array>;
    restore(chunks: AsyncIterable<Uint8Array>): Promise<void>;
    restoreChunk?(chunk: Uint8Array, position: { readonly isFirst: boolean; readonly isLast: boolean }): void;
  };
}

/** What can be tested: a state machine as for `openRaft` or for `replicate`, or a member of a `@grp/gms` group. */
export type TestedMachine<Command> =
  | VersionedStateMachine<Command, unknown, never, unknown>
  | DatabaseStateMachine<Command, unknown, never, unknown>
  // oxlint-disable-next-line typescript/no-explicit-any -- the state is both an argument and a result
  | StateFunctions<any, Command, unknown>
  | GroupMember<Command>;

/** A test step that raises the group's version to the newest that the machine knows. All other steps are commands. */
export const raise = Symbol('raise');

/** An observation on which all servers must agree: a command's outcome, a query's response, or the state. */
export interface Seen {
  /** Names the observation in an error message. */
  readonly what: string;
  readonly digest: number;
  /** Formats the observed value for an error message. */
  readonly shown: () => string;
}

/** Formats a value on one line, for an error message. */
export function show(value: unknown): string {
  return value === raise ? '(the version rises)' : inspect(value, { depth: 6, breakLength: Infinity }).slice(0, 400);
}

/** Whether this is a group member. It also checks `apply`, because a state machine may have an unrelated `deliver`. */
export function isMember(machine: object): machine is GroupMember<unknown> {
  return 'deliver' in machine && !('apply' in machine);
}

/**
 * Adapts each kind of tested machine to the state machine interface. A member's binary chunks become Latin-1 strings,
 * which preserve every byte and can be encoded as JSON.
 */
function asStateMachine(machine: TestedMachine<unknown>): VersionedStateMachine<unknown, unknown, never> {
  if ('initial' in machine) return machineOfState(machine);
  if (!isMember(machine)) return machine;
  return {
    apply: (message) => void machine.deliver(message),
    query: (query) => machine.query?.(query),
    async *snapshot() {
      for await (const chunk of machine.state.capture()) yield Buffer.from(chunk).toString('latin1');
    },
    async restore(parts: AsyncIterable<string>) {
      const chunks = async function* (): AsyncGenerator<Uint8Array> {
        for await (const part of parts) yield Buffer.from(part, 'latin1');
      };
      const { state } = machine;
      if (state.restoreChunk === undefined) return state.restore(chunks());
      let count = 0;
      for await (const chunk of chunks()) state.restoreChunk(chunk, { isFirst: count++ === 0, isLast: false });
      state.restoreChunk(new Uint8Array(0), { isFirst: count === 0, isLast: true });
    },
  };
}

/**
 * Computes the digest of a member's state in the same way as a group's `verify`. How the bytes are split into chunks
 * does not matter. A state made by `valueState` brings its own digest, which also ignores the order of keys.
 */
async function digestOfMember({ state }: GroupMember<unknown>): Promise<number> {
  const own = (state as { readonly [stateDigest]?: () => Promise<number> })[stateDigest];
  if (own !== undefined) return own();
  let digest = 0;
  for await (const chunk of state.capture()) digest = crc32(chunk, 0, chunk.length, digest);
  return digest;
}

/**
 * The clocks that a server can have, as functions of the real Unix time in ms. `ahead` is more than a year later, by an
 * offset that is not a whole number of seconds, minutes or any larger unit. `past` stands still in 1970.
 */
const clocks = { real: undefined, ahead: (now: number) => now + 34_567_890_123, past: () => 1_234 } as const;
export type ClockName = keyof typeof clocks;

/** Replaces the global `Date` with the named clock while the synchronous part of `run` executes. */
function withClock<Value>(name: ClockName, run: () => Value): Value {
  const [real, shifted] = [globalThis.Date, clocks[name]];
  if (shifted === undefined) return run();
  const now = (): number => shifted(real.now());
  globalThis.Date = new Proxy(real, {
    construct: (target, args, newTarget) =>
      Reflect.construct(target, args.length === 0 ? [now()] : args, newTarget) as object,
    get: (target, key) => (key === 'now' ? now : (Reflect.get(target, key) as unknown)),
  });
  try {
    return run();
  } finally {
    globalThis.Date = real;
  }
}

/** One replica of the tested machine, with its own clock. */
export class Server {
  /**
   * The user's machine, wrapped so that it takes and returns bytes. Its `versioned` has the current version and the
   * newest `known` one, `checked` computes digests, and `onDisk` is set if the machine keeps its state on disk.
   */
  readonly values: ValueMachine<unknown, never>;
  /** The outcomes of the commands that were replayed from a backup. */
  readonly replayed: Seen[] = [];
  /** The index of the last entry that this server has applied. */
  index = 0;
  /** The entries applied since this server started, which `resume` replays after a restart. */
  readonly #log: { readonly command: Uint8Array; readonly index: number }[] = [];
  readonly #machine: VersionedStateMachine<unknown, unknown, never>;
  readonly #member: GroupMember<unknown> | undefined;
  readonly #codec: Codec;
  readonly #clock: ClockName;

  constructor(machine: TestedMachine<unknown>, codec: Codec, clock: ClockName) {
    this.#machine = asStateMachine(machine);
    // A real server only reports a failing callback such as `isFatal`, and carries on. A test should fail instead.
    const report = (error: GrpError): void => {
      if (error.code === 'CALLBACK_FAILED') throw error;
    };
    this.values = valueMachine(this.#machine, { codec, report });
    this.#member = isMember(machine) ? machine : undefined;
    this.#codec = codec;
    this.#clock = clock;
  }

  /** Returns the version of the state machine that a step needs. */
  neededBy(step: unknown): number {
    const { versioned } = this.values;
    return step === raise ? versioned.known : versioned.neededBy(encodeValue(step, this.#codec));
  }

  /**
   * Raises the version as far as the step needs and the machine knows, as a leader does before it proposes a command.
   */
  prepare(step: unknown): void {
    const version = Math.min(this.neededBy(step), this.values.versioned.known);
    for (let next = this.values.versioned.current() + 1; next <= version; next++) {
      this.applyEntry(versionEntry(next), ++this.index);
    }
  }

  /**
   * Applies a step as the next log entry. `isRefused` is true if the command was refused, usually by `apply` throwing.
   */
  apply(step: unknown): Seen & { readonly isRefused: boolean } {
    this.prepare(step);
    if (step === raise) return { what: show(step), digest: 0, shown: () => '', isRefused: false };
    const result = this.applyEntry(encodeValue(step, this.#codec), ++this.index);
    // The first byte is 1 for a refused command, and 2 if the response is lost, for example because it cannot be
    // encoded. All servers would lose it and seem to agree, so we fail the test by letting `decodeValue` throw.
    if (result[0] === 2) decodeValue(result, this.#codec, 'command');
    return { ...this.outcome(`the outcome of ${show(step)}`, result), isRefused: result[0] === 1 };
  }

  /** Applies an encoded entry under this server's clock, and returns the encoded response. */
  applyEntry(command: Uint8Array, index: number): Uint8Array {
    this.#log.push({ command, index });
    try {
      return withClock(this.#clock, () => this.values.stateMachine.apply(command, index));
    } catch (cause) {
      if (cause instanceof GrpError && cause.code === 'RAFT_STATE_CORRUPT') throw cause;
      if (!isDatabase(this.#machine) || !this.#machine.isFatal?.(cause)) throw cause;
      throw new Error(
        `isFatal holds for an error that a command causes, which stops all servers: ${causeText(cause)}`,
        { cause },
      );
    }
  }

  /**
   * Completes a restart by replaying the log of `stopped`, which must have started empty. As on a real server, entries
   * that the state on disk already contains are skipped.
   */
  async resume(stopped: Server): Promise<void> {
    const restored = { log: { last: stopped.index }, snapshot: undefined, damage: { log: false, hardState: false } };
    const { onDisk, stateMachine } = this.values;
    // The last argument says that there is no other server from which to fetch lost entries.
    await onDisk?.resume(new SessionedStateMachine(stateMachine), { restored, snapshot: undefined }, false);
    for (const { command, index } of stopped.#log) this.applyEntry(command, index);
    this.index = stopped.index;
  }

  /**
   * Returns the outcome of the last command. Call it before the next command, because the response may refer to a part
   * of the state, which that command could change.
   */
  outcome(what: string, result: Uint8Array): Seen {
    const shown = (): string => textOrError(() => show(decodeValue(result, this.#codec, 'command')));
    return { what, digest: this.values.checked.outcome?.() ?? 0, shown };
  }

  /** Runs a query. If it throws, `hasFailed` is true and the digest is 0. */
  query(query: unknown): Seen & { readonly hasFailed: boolean } {
    const what = `the response to the query ${show(query)}`;
    try {
      const bytes = this.values.stateMachine.query?.(encodeValue(query, this.#codec));
      const result = bytes && decodeValue(bytes, this.#codec, 'query');
      return { what, digest: digestOf(result, true), shown: () => show(result), hasFailed: false };
    } catch (cause) {
      return { what, digest: 0, shown: () => causeText(cause), hasFailed: true };
    }
  }

  /**
   * Returns the digest of the state. The digests of a snapshot's parts are added up, so their order does not matter.
   * @param clock the time that the machine's `snapshot` or `digest` sees
   */
  async state(clock: ClockName = 'real'): Promise<Seen> {
    const member = this.#member;
    let digest = 0;
    if (member !== undefined) digest = await withClock(clock, () => digestOfMember(member));
    else {
      // `withClock` covers only synchronous code, so each step of the iterator has to be wrapped separately.
      const parts = withClock(clock, () => this.values.checked.digests?.()) as AsyncIterator<number> | undefined;
      for (let next; (next = await withClock(clock, () => parts?.next()))?.done === false;) {
        digest = (digest + (next?.value as number)) | 0;
      }
    }
    return { what: 'the state', digest, shown: () => `the digest ${(digest >>> 0).toString(16)}` };
  }

  /**
   * Like `state`, but the digest also depends on the order of the parts. A running cluster does not compare that order,
   * because it cannot know whether the order matters to the application.
   */
  async order(): Promise<number> {
    let digest = 0;
    if (this.#member === undefined) {
      for await (const part of this.values.checked.digests?.() ?? []) digest = mix(digest, part);
    }
    return digest;
  }

  /** Begins a snapshot, and returns a function that reads it. The caller may apply more commands in between. */
  snapshot(): () => Promise<Snapshot> {
    const { index } = this;
    const content = this.values.stateMachine.snapshot();
    const pieces = ArrayBuffer.isView(content) ? [new Uint8Array(content)] : content;
    return async () => {
      const all: Uint8Array[] = [];
      for await (const piece of pieces) all.push(piece);
      return { index, bytes: joined(all) };
    };
  }

  async restore({ index, bytes }: Snapshot): Promise<void> {
    this.index = index;
    await Promise.resolve<unknown>(this.values.stateMachine.restore(bytes, { isFirst: true, isLast: true }));
  }
}

interface Snapshot {
  readonly index: number;
  readonly bytes: Uint8Array;
}

/** Returns the result of `text`, or a description of the error that it throws. */
function textOrError(text: () => string): string {
  try {
    return text();
  } catch (cause) {
    return causeText(cause);
  }
}
