// One simulated server of the test kit. Raft gives all servers the same log, so the kit hands it over directly.
import { causeText, type Codec, GrpError } from '@grp/core';
import { crc32, digestOf, joined, mix, stateDigest } from '@grp/core/wire';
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

/** A member of a group of `@grp/gms`: what it does with a message, and its option `state`. */
export interface GroupMember<Message> {
  deliver(message: Message): unknown;
  query?(query: never): unknown;
  readonly state: {
    capture(): Iterable<Uint8Array> | AsyncIterable<Uint8Array>;
    restore(chunks: AsyncIterable<Uint8Array>): Promise<void>;
    restoreChunk?(chunk: Uint8Array, position: { readonly isFirst: boolean; readonly isLast: boolean }): void;
  };
}

/** The machine of `openRaft`, that of `replicate`, or a member of a group. */
export type TestedMachine<Command> =
  | VersionedStateMachine<Command, unknown, never, unknown>
  | DatabaseStateMachine<Command, unknown, never, unknown>
  // oxlint-disable-next-line typescript/no-explicit-any -- the state is both an argument and a result
  | StateFunctions<any, Command, unknown>
  | GroupMember<Command>;

/** A step of a test that is no command: the group's version rises to the newest one. */
export const raise = Symbol('raise');

/** Something that all servers must agree on. */
export interface Seen {
  readonly what: string;
  readonly digest: number;
  readonly shown: () => string;
}

/** Shows a value in one line. */
export function show(value: unknown): string {
  return value === raise ? '(the version rises)' : inspect(value, { depth: 6, breakLength: Infinity }).slice(0, 400);
}

/** A state machine may have a method `deliver` for another purpose. */
export function isMember(machine: object): machine is GroupMember<unknown> {
  return 'deliver' in machine && !('apply' in machine);
}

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

/** As `verify` of a group: the sizes of the chunks do not count, and with `valueState` neither does the order of keys. */
async function digestOfMember({ state }: GroupMember<unknown>): Promise<number> {
  const own = (state as { readonly [stateDigest]?: () => Promise<number> })[stateDigest];
  if (own !== undefined) return own();
  let digest = 0;
  for await (const chunk of state.capture()) digest = crc32(chunk, 0, chunk.length, digest);
  return digest;
}

/** The clocks of the servers, in Unix ms. `ahead` is more than a year later, and no whole number of any unit. */
const clocks = { real: undefined, ahead: (now: number) => now + 34_567_890_123, past: () => 1_234 } as const;
export type ClockName = keyof typeof clocks;

/** Runs a function with another `Date`. */
function withClock<Value>(name: ClockName, run: () => Value): Value {
  const [real, shifted] = [globalThis.Date, clocks[name]];
  if (shifted === undefined) return run();
  const now = (): number => shifted(real.now());
  globalThis.Date = new Proxy(real, {
    construct: (target, args, made) => Reflect.construct(target, args.length === 0 ? [now()] : args, made) as object,
    get: (target, key) => (key === 'now' ? now : (Reflect.get(target, key) as unknown)),
  });
  try {
    return run();
  } finally {
    globalThis.Date = real;
  }
}

export class Server {
  readonly values: ValueMachine<unknown, never>;
  /** The outcomes of the commands of a backup. */
  readonly replayed: Seen[] = [];
  /** The last entry that it has. */
  index = 0;
  /** The entries that it has got since its start. */
  readonly #log: { readonly command: Uint8Array; readonly index: number }[] = [];
  readonly #machine: VersionedStateMachine<unknown, unknown, never>;
  readonly #member: GroupMember<unknown> | undefined;
  readonly #codec: Codec;
  readonly #clock: ClockName;

  constructor(machine: TestedMachine<unknown>, codec: Codec, clock: ClockName) {
    const levels = () => ({ obtain: async () => undefined });
    this.#machine = asStateMachine(machine);
    // A real server only reports an `isFatal` that fails.
    const report = (error: GrpError): void => {
      if (error.code === 'CALLBACK_FAILED') throw error;
    };
    this.values = valueMachine(this.#machine, { codec, report, levels });
    this.#member = isMember(machine) ? machine : undefined;
    this.#codec = codec;
    this.#clock = clock;
  }

  /** The version that a step needs. */
  neededBy(step: unknown): number {
    const { versioned } = this.values;
    return step === raise ? versioned.known : versioned.neededBy(encodeValue(step, this.#codec));
  }

  /** Raises the version if a step needs that, as a leader would. */
  prepare(step: unknown): void {
    const version = Math.min(this.neededBy(step), this.values.versioned.known);
    for (let next = this.values.versioned.current() + 1; next <= version; next++) {
      this.applyEntry(versionEntry(next), ++this.index);
    }
  }

  apply(step: unknown): Seen & { readonly isRefused: boolean } {
    this.prepare(step);
    if (step === raise) return { what: show(step), digest: 0, shown: () => '', isRefused: false };
    const result = this.applyEntry(encodeValue(step, this.#codec), ++this.index);
    // All servers lose this response alike, but that is no agreement.
    if (result[0] === 2) decodeValue(result, this.#codec, 'command');
    return { ...this.outcome(`the outcome of ${show(step)}`, result), isRefused: result[0] === 1 };
  }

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

  /** Starts with the log of a server that began empty, as after its restart. */
  async resume(stopped: Server): Promise<void> {
    const restored = { log: { last: stopped.index }, snapshot: undefined, damage: { log: false, hardState: false } };
    const { onDisk, stateMachine } = this.values;
    await onDisk?.resume(new SessionedStateMachine(stateMachine), { restored, snapshot: undefined }, false);
    for (const { command, index } of stopped.#log) this.applyEntry(command, index);
    this.index = stopped.index;
  }

  /** Call it right after the command. */
  outcome(what: string, result: Uint8Array): Seen {
    const shown = (): string => attempt(() => show(decodeValue(result, this.#codec, 'command')));
    return { what, digest: this.values.checked.outcome?.() ?? 0, shown };
  }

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

  /** @param clock the time that `snapshot` sees */
  async state(clock: ClockName = 'real'): Promise<Seen> {
    const member = this.#member;
    let digest = 0;
    if (member !== undefined) digest = await withClock(clock, () => digestOfMember(member));
    else {
      const parts = withClock(clock, () => this.values.checked.digests?.()) as AsyncIterator<number> | undefined;
      for (let next; (next = await withClock(clock, () => parts?.next()))?.done === false;) {
        digest = (digest + (next?.value as number)) | 0;
      }
    }
    return { what: 'the state', digest, shown: () => `the digest ${(digest >>> 0).toString(16)}` };
  }

  /** A digest in which the order of the parts counts. A running cluster cannot know whether it has a meaning. */
  async order(): Promise<number> {
    let digest = 0;
    if (this.#member === undefined) {
      for await (const part of this.values.checked.digests?.() ?? []) digest = mix(digest, part);
    }
    return digest;
  }

  /** Begins a snapshot. The returned function reads it, perhaps after later commands. */
  snapshot(): () => Promise<Snapshot> {
    const { index } = this;
    const given = this.values.stateMachine.snapshot();
    const pieces = ArrayBuffer.isView(given) ? [new Uint8Array(given)] : given;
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

function attempt(text: () => string): string {
  try {
    return text();
  } catch (cause) {
    return causeText(cause);
  }
}
