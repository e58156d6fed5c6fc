// State machines for values. The same code runs them for `openRaft` and for roles.
import { causeText, InvariantError, jsonCodec, type Codec, type GrpError } from '@grp/core';
import { callbackError, callNow, checkValue, is, isThenable, required, warn, type Report } from '@grp/core/edge';
import { digestOf } from '@grp/core/wire';
import {
  decoded,
  encoded,
  checkMachine,
  errorOfText,
  failureOf,
  isOutOfMemory,
  lackOf,
  reportsTo,
  textOfThrown,
} from './callbacks.ts';
import { CorruptionGuard } from './corruption.ts';
import { databaseMembers } from './database-members.ts';
import { DiskState, midMigration } from './disk-state.ts';
import type { CheckedState } from '../managed/check/rules.ts';
import { codecCheck, commandBytes } from '../checks.ts';
import { answerLost, resultNotKept, raftError } from '../errors.ts';
import type { VersionedState } from '../managed/level/group-version.ts';
import {
  levelInEntry,
  versionInEntry,
  versionMax,
  type LeveledState,
  type LevelRefusal,
} from '../managed/level/rules.ts';
import type {
  DatabaseMembers,
  PiecePlace,
  StateMachine,
  TypedStateMachine,
  VersionedStateMachine,
} from './state-machine.ts';
import { onePart, partsOf } from './state-parts.ts';
import { checkKnown, ValueSnapshots, type Numbers } from './value-snapshots.ts';

/** How the outcome of a command becomes its response. */
export interface AnswerFormat {
  /** Throws if the value cannot be encoded. */
  done(value: unknown, encode: (value: unknown) => Uint8Array): Uint8Array;
  /** `apply` has thrown. If this throws, the server stops. */
  refused(thrown: unknown): Uint8Array;
  /** The command was applied, but its response cannot be sent. */
  lost(thrown: unknown): Uint8Array;
}

interface ValueMachineOptions {
  readonly codec: Codec;
  readonly report: Report;
  /** The machine has declared an error as corruption, and all its calls fail from now on (default: `report`). */
  readonly onCorrupt?: (error: GrpError) => void;
  /** Default: the format that `RaftClient` reads. */
  readonly answers?: AnswerFormat;
  /** Absent: the group has no format levels, so there are no versions, and snapshots must be plain JSON. */
  readonly levels?: () => { obtain(level: number): Promise<LevelRefusal | undefined> };
}

/** The first byte of a response. Clients of 0.1.0 take all but `done` for a refusal. */
const marks = { done: 0, refused: 1, lost: 2 } as const;
const encoder = new TextEncoder();
const decoder = new TextDecoder();

/**
 * Turns a state machine for values into one for bytes, which servers need. Only `openRaft` and roles can store a `Map`,
 * `Set`, `bigint` or typed array with `jsonCodec`; here, such a snapshot fails.
 * @throws GrpError ARGUMENT_INVALID
 */
export function typedStateMachine<Command, Answer, Query = Command, Result = Answer>(
  machine: TypedStateMachine<Command, Answer, Query, Result>,
  codec: Codec,
): StateMachine {
  checkMachine('typedStateMachine', 'machine', machine);
  checkValue('typedStateMachine', 'codec', codec, codecCheck);
  let report: Report = warn;
  const { stateMachine } = valueMachine(machine, { codec, report: (error) => report(error) });
  return Object.assign(stateMachine, { [reportsTo]: (given: Report) => void (report = given) });
}

/** A state machine for values, as the parts of a server need it. */
export interface ValueMachine<Result = unknown, Query = unknown> {
  readonly stateMachine: StateMachine;
  readonly leveled: LeveledState;
  readonly versioned: VersionedState;
  readonly checked: CheckedState;
  /** Undefined: the state starts empty. */
  readonly onDisk: DiskState | undefined;
  /** Calls `query` of the machine. */
  readonly query: (query: Query) => Result | undefined;
  /** Resolves when the state is whole again, or at `stopWaiting`; undefined: it is whole. */
  readonly restoring: () => Promise<void> | undefined;
  /** Call it when the server has stopped, because a restore may then never end. */
  readonly stopWaiting: () => void;
}

const versionCheck = is.whole({ min: 1, max: versionMax });
/** The digests of outcomes without a response. The text of an error may change from one deployment to the next. */
const outcomes = { none: 0, refused: 1, lost: 2, unknown: 3 } as const;

/** As `typedStateMachine`, for a group with a `ReplicaConsistency`. */
export function valueMachine<Command, Answer, Query, Result>(
  machine: VersionedStateMachine<Command, Answer, Query, Result>,
  options: ValueMachineOptions,
): ValueMachine<Result, Query> {
  const { codec, report, answers = markedResults, levels } = options;
  const isJson = codec === jsonCodec;
  const encode = isJson ? lenientJson(report) : (value: unknown) => encoded(value, codec);
  const lack = lackOf(machine);
  if (lack !== undefined) report(lack);
  const declared = levels === undefined ? undefined : declaredVersion(machine, report);
  const numbers: Numbers = { level: 1, version: 1, known: declared ?? 1 };
  // The functions of a released program may have further parameters with defaults.
  const versionArgument = (): number => (declared === undefined ? undefined : numbers.version) as number;
  const neededBy = (command: Command): number => (declared === undefined ? 1 : (machine.versionOf?.(command) ?? 1));

  const { calls, onDisk, isFatal } = guardedCalls(machine, { ...options, answers, versionArgument, numbers });
  const { query, digest } = calls;
  const state = (): unknown => callNow('snapshot', calls.snapshot);
  const restore = (saved: unknown): unknown =>
    onDisk === undefined ? calls.restore(saved) : onDisk.replace(() => calls.restore(saved));
  const snapshots = new ValueSnapshots(numbers, { ...options, restore, onDisk }, machine);
  const commands = commandsOf(calls.apply, { ...options, answers, encode, neededBy, numbers, isFatal });
  const runQuery = (bytes: Uint8Array): unknown => callNow('query', () => query(decoded(bytes, codec) as Query));

  const stateMachine: StateMachine = {
    apply(bytes, index) {
      const version = levels === undefined ? undefined : versionInEntry(bytes);
      if (version === undefined && levelInEntry(bytes) === undefined) {
        return onDisk?.skips(index) === true ? onDisk.lostAnswer : commands.apply(bytes, index);
      }
      if (version !== undefined) {
        const migrate = onDisk === undefined ? calls.migrate : migrationOnDisk(calls, onDisk, { version, index });
        migrateTo(version, { migrate, isFatal }, numbers);
      }
      commands.note(outcomes.none);
      return new Uint8Array(0);
    },
    ...(machine.query && { query: (bytes: Uint8Array) => answers.done(runQuery(bytes), encode) }),
    snapshot() {
      if (lack !== undefined) throw lack;
      return snapshots.write(state());
    },
    // A released program may call it with the bytes alone.
    restore: (piece, position?: PiecePlace) =>
      snapshots.read(piece, position ?? { isFirst: true, isLast: true }) as void,
    ...(levels && { inPieces: true }),
  };

  return {
    stateMachine,
    leveled: { level: () => numbers.level, raise: (to) => void (numbers.level = to) },
    versioned: { known: numbers.known, current: () => numbers.version, neededBy: commands.neededBy },
    checked: {
      isStrict: declared !== undefined,
      outcome: commands.outcome,
      needsLevel: !isJson,
      ...(lack === undefined && { digests: () => computeDigests(state(), codec) }),
      ...(digest && { digests: ownDigests(digest, report), hasOwnDigest: true }),
      ...(onDisk && { skippedThrough: () => onDisk.through }),
    },
    onDisk,
    query,
    restoring: () => snapshots.restoring ?? onDisk?.unconfirmed?.then(() => snapshots.restoring),
    stopWaiting() {
      snapshots.stopWaiting();
      onDisk?.stopWaiting();
    },
  };
}

/** The program's functions, with the version as their last argument, behind the guard against corruption. */
function guardedCalls<Command, Answer, Query, Result>(
  machine: VersionedStateMachine<Command, Answer, Query, Result>,
  ports: ValueMachineOptions & {
    readonly answers: AnswerFormat;
    readonly versionArgument: () => number;
    readonly numbers: Numbers;
  },
) {
  const { report, onCorrupt = report, levels, answers, versionArgument, numbers } = ports;
  const { appliedIndex, isFatal, isCorruption, digest } = databaseMembers(machine, report, levels !== undefined);
  const guard: CorruptionGuard = new CorruptionGuard(isCorruption, (error) => {
    onDisk?.markCorrupt();
    onCorrupt(error);
  });
  const onDisk = appliedIndex && diskStateOf(guard.wrap(appliedIndex), answers, numbers);

  const calls = {
    apply: guard.wrap((command: Command, index: number) => machine.apply(command, index, versionArgument())),
    query: guard.wrap((asked: Query) => machine.query?.(asked, versionArgument())),
    migrate: guard.wrap((...step: [version: number, index?: number]) => machine.migrate?.(...step)),
    snapshot: guard.wrapParts(() => machine.snapshot(versionArgument())),
    restore: guard.wrap((saved: unknown): unknown => machine.restore(saved, versionArgument())),
    digest: digest && guard.wrapParts(() => digest(versionArgument())),
  };
  return { calls, onDisk, isFatal: (error: unknown) => guard.error !== undefined || isFatal?.(error) === true };
}

function diskStateOf(appliedIndex: () => unknown, format: AnswerFormat, numbers: Numbers): DiskState {
  const lostAnswer = format.lost(resultNotKept());
  return new DiskState({ appliedIndex, lostAnswer, isNewestVersion: () => numbers.version === numbers.known });
}

interface CommandPorts<Command> extends ValueMachineOptions {
  readonly answers: AnswerFormat;
  readonly encode: (value: unknown) => Uint8Array;
  readonly neededBy: (command: Command) => number;
  readonly numbers: Numbers;
  readonly isFatal: DatabaseMembers['isFatal'];
}

/** Applies the program's commands, and keeps the last outcome. */
function commandsOf<Command>(
  applyCommand: (command: Command, index: number) => unknown,
  { codec, answers, encode, neededBy, numbers, isFatal }: CommandPorts<Command>,
) {
  /** Undefined: the last command has the response `lastResult`. */
  let lastOutcome: number | undefined = outcomes.none;
  let lastResult: unknown;
  const note = (outcome: number | undefined, result?: unknown): void => {
    lastOutcome = outcome;
    lastResult = result;
  };

  function apply(bytes: Uint8Array, index: number): Uint8Array {
    let result: unknown;
    let isCalled = false;
    try {
      const command = decoded(bytes, codec) as Command;
      // A leader with older code has stored it.
      if (neededBy(command) > numbers.version) {
        throw new Error(`it needs version ${neededBy(command)}, but the group has version ${numbers.version}`);
      }
      isCalled = true;
      result = applyCommand(command, index);
    } catch (thrown) {
      // The command stays in the log. If it stopped this server, it would stop all, and again after each restart.
      if (isOutOfMemory(thrown) || (isCalled && isFatal?.(thrown))) throw thrown;
      note(outcomes.refused);
      return answers.refused(thrown);
    }
    try {
      const done = answers.done(
        callNow('apply', () => result),
        encode,
      );
      note(undefined, result);
      return done;
    } catch (thrown) {
      note(outcomes.lost);
      return answers.lost(thrown);
    }
  }

  return {
    apply,
    note,
    /** Call it right after the command, because the response may be a part of the state. */
    outcome: (): number => {
      try {
        return lastOutcome ?? computeDigest(codec, lastResult, false);
      } catch {
        return outcomes.unknown;
      }
    },
    neededBy: (bytes: Uint8Array): number => {
      try {
        return Math.ceil(neededBy(decoded(bytes, codec) as Command)) || 1;
      } catch {
        return 1; // `apply` refuses it
      }
    },
  };
}

/**
 * Release 0.3.0 raises several versions with one entry. Only the last step gets its index: after a crash between the
 * steps 2 and 3, the index would say that the state has both.
 */
function migrationOnDisk(
  machine: Pick<VersionedStateMachine, 'migrate'>,
  onDisk: DiskState,
  { version, index }: { readonly version: number; readonly index: number },
): (next: number) => void {
  if (onDisk.skips(index)) return () => {};
  return (next) => {
    callNow('migrate', () => machine.migrate?.(next, next < version ? midMigration : index));
    if (next === version && onDisk.appliedIndex() === midMigration) throw new Error('migrate has not stored its index');
  };
}

/** An error stops the server. The entry stays in the log, so corrected code migrates at its start. */
function migrateTo(
  version: number,
  machine: Pick<VersionedStateMachine & DatabaseMembers, 'migrate' | 'isFatal'>,
  numbers: Numbers,
): void {
  checkKnown(version, numbers);
  while (numbers.version < version) {
    const next = numbers.version + 1;
    try {
      callNow('migrate', () => machine.migrate?.(next));
    } catch (cause) {
      if (machine.isFatal?.(cause)) throw cause; // the code needs no correction
      throw raftError('RAFT_MIGRATION_FAILED', { context: { version: next, reason: causeText(cause) }, cause });
    }
    numbers.version = next;
  }
}

/** The digest of a value as every server would have it, also one that has restored it. */
function computeDigest(codec: Codec, value: unknown, isState: boolean): number {
  return codec === jsonCodec ? digestOf(value, isState) : digestOf(decoded(encoded(value, codec), codec), true);
}

async function* computeDigests(state: unknown, codec: Codec): AsyncGenerator<number> {
  const parts = partsOf(state) ?? onePart(state);
  try {
    // A whole state is read before the first `await`, because later commands change it.
    for (let next = parts.next(); ; next = parts.next()) {
      const { done, value } = isThenable(next) ? await next : next;
      if (done === true) return;
      yield computeDigest(codec, value, true);
    }
  } finally {
    await parts.end();
  }
}

/** The digests of the program's `digest`, which do not pass through its codec. A failure is reported once, until it works again. */
function ownDigests(digest: () => unknown, report: Report): () => AsyncGenerator<number> {
  let hasReported = false;
  return async function* () {
    try {
      const given = digest();
      yield* computeDigests(isThenable(given) ? await given : given, jsonCodec);
      hasReported = false;
    } catch (cause) {
      if (!hasReported) {
        report(callbackError('The digest of the state machine, by which replicas are compared,', cause));
      }
      hasReported = true;
      throw cause;
    }
  };
}

/** Without a version, `versionOf` and `migrate` would never be called. @throws GrpError ARGUMENT_INVALID */
export function checkVersioned(call: string, machine: object): void {
  const given = machine as Readonly<Record<string, unknown>>;
  for (const name of ['versionOf', 'migrate']) {
    if (given[name] === undefined || given[name] === null) continue;
    checkValue(call, `${name} of the state machine`, given[name], is.function);
    checkValue(call, `version of a state machine with ${name}`, given['version'], required(versionCheck));
  }
}

/** A released program may have a field `version` for another purpose, so a wrong one is only reported. */
function declaredVersion({ version }: { readonly version?: unknown }, report: Report): number | undefined {
  try {
    if (version !== undefined) checkValue('The state machine', 'version, which is ignored,', version, versionCheck);
    return version as number | undefined;
  } catch (error) {
    report(error as GrpError);
    return undefined;
  }
}

/** `apply: (key) => map.set(key, 1)` returns a `Map` that nobody wants, so such a response must not fail the call. */
function lenientJson(report: Report): (value: unknown) => Uint8Array {
  let hasReported = false;
  return (value) => {
    try {
      return jsonCodec.encode(value);
    } catch (cause) {
      let text: string | undefined;
      try {
        text = JSON.stringify(value);
      } catch {
        throw cause;
      }
      if (!hasReported) report(raftError('RAFT_ANSWER_CHANGED', { context: { reason: causeText(cause) }, cause }));
      hasReported = true;
      return encoder.encode(text ?? '');
    }
  };
}

const markedResults: AnswerFormat = {
  done: (value, encode) => marked(marks.done, encode(value)),
  refused(thrown) {
    if (thrown instanceof InvariantError) throw thrown;
    return marked(marks.refused, encoder.encode(textOfThrown(thrown)));
  },
  lost: (thrown) => marked(marks.lost, encoder.encode(textOfThrown(thrown))),
};

function marked(mark: number, bytes: Uint8Array): Uint8Array {
  const whole = new Uint8Array(1 + bytes.length);
  whole[0] = mark;
  whole.set(bytes, 1);
  return whole;
}

/**
 * Encodes a command or query into bytes that the caller does not have.
 * @throws GrpError RAFT_COMMAND_NOT_BYTES, VALUE_NOT_JSON, CALLBACK_FAILED
 */
export function encodeValue(value: unknown, codec: Codec | undefined): Uint8Array {
  if (codec === jsonCodec) return codec.encode(value);
  if (codec === undefined) return new Uint8Array(commandBytes(value));
  try {
    return new Uint8Array(encoded(value, codec));
  } catch (thrown) {
    throw failureOf('codec.encode', thrown);
  }
}

/**
 * Decodes the response of a typed state machine; without a codec, returns the bytes.
 * @throws GrpError RAFT_COMMAND_REFUSED, RAFT_ANSWER_LOST, CALLBACK_FAILED
 */
export function decodeValue(bytes: Uint8Array, codec: Codec | undefined, request: 'command' | 'query'): unknown {
  if (codec === undefined) return bytes;
  const value = bytes.subarray(1);
  if (bytes[0] !== marks.done) {
    const cause = errorOfText(decoder.decode(value));
    if (bytes[0] === marks.lost) throw answerLost(cause);
    throw raftError('RAFT_COMMAND_REFUSED', { context: { reason: cause.message }, cause });
  }
  try {
    return decoded(value, codec);
  } catch (thrown) {
    throw request === 'command' ? answerLost(thrown) : failureOf('codec.decode', thrown);
  }
}
