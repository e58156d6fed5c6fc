// Adapts an application's state machine, whose commands, responses and state are JavaScript values, to the byte-level
// `StateMachine` that a server runs. `valueMachine` is called by `openRaft`, and by `replicate` for the services
// ("roles") of a grp node. The public `typedStateMachine` is a reduced form without versions.
//
// The adapter does the following:
// - It decodes each command and encodes the response. If `apply` throws, the command is refused, and the error becomes
//   the response. An error that is specific to this server, such as a lack of memory, stops the server instead. If
//   the command was applied but its result cannot be encoded, the response says that the result is "lost".
// - It runs the application's migrations when a log entry raises the state machine's "version" (ADR 26). This number
//   belongs to the application, whereas the "format level" (ADR 20) says which of grp's formats the group may use.
// - It computes digests of each command's outcome and of the whole state, which servers compare to detect replicas that
//   have diverged.
// - It encodes and restores snapshots, through value-snapshots.ts.
// - It supports a state in a database. Such a state can survive a restart (`onDisk`, see disk-state.ts), and then skips
//   the commands that it already has. If it turns out to be corrupt, all further calls fail (corruption.ts).
//
// The client's side of the encoding, `encodeValue` and `decodeValue`, is at the end of the file.
import { jsonCodec, type Codec, type GrpError, type Report } from '@grp/core';
import {
  causeText,
  InvariantError,
  callbackError,
  callNow,
  checkValue,
  is,
  isThenable,
  required,
  warn,
  digestOf,
} from '@grp/core/internal';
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
import { answerLost, changedByJson, resultNotKept, raftError } from '../errors.ts';
import type { VersionedState } from '../managed/level/group-version.ts';
import { levelInEntry, versionInEntry, versionMax, type LeveledState } from '../managed/level/rules.ts';
import type { DatabaseMembers, StateMachine, TypedStateMachine, VersionedStateMachine } from './state-machine.ts';
import { onePart, partsOf } from './state-parts.ts';
import { checkKnown, ValueSnapshots, type Numbers } from './value-snapshots.ts';

/** Encodes the three possible outcomes of a command as a response. */
export interface AnswerFormat {
  /** Encodes the value that `apply` has returned. Throws if it cannot be encoded. */
  done(value: unknown, encode: (value: unknown) => Uint8Array): Uint8Array;
  /** Encodes the error with which a command was refused. If this function itself throws, the server stops. */
  refused(thrown: unknown): Uint8Array;
  /** Encodes the reason why the response of an applied command is not available. */
  lost(thrown: unknown): Uint8Array;
  /**
   * Stands for `lost(changedByJson())` where that would be too long. It must not be longer than any result of `done`.
   * Spaces may be appended to both.
   */
  readonly lostBriefly: Uint8Array;
}

interface ValueMachineOptions {
  readonly codec: Codec;
  readonly report: Report;
  /**
   * Called when the machine's `isCorruption` has recognized an error. All calls of the machine fail from then on. The
   * default is `report`.
   */
  readonly onCorrupt?: (error: GrpError) => void;
  /** The format of responses. The default is the format that `RaftClient` reads. */
  readonly answers?: AnswerFormat;
  /**
   * For a server that knows no format levels, as one of `createRaft`. The machine can then have neither versions nor a
   * state on disk, and a snapshot is a single plain value (default false).
   */
  readonly isPlain?: boolean;
}

/** The first byte of a response in the default format. */
const marks = { done: 0, refused: 1, lost: 2 } as const;
const encoder = new TextEncoder();
const decoder = new TextDecoder();

/**
 * Turns a state machine for values into the state machine for bytes that a server needs. With `jsonCodec`, a snapshot
 * fails if the state contains a `Map`, a `Set`, a `bigint`, `NaN` or a typed array. Use `openRaft` or a role to store
 * such values.
 * @throws GrpError ARGUMENT_INVALID
 */
export function typedStateMachine<Command, Answer, Query = Command, Result = Answer>(
  machine: TypedStateMachine<Command, Answer, Query, Result>,
  codec: Codec,
): StateMachine {
  checkMachine('typedStateMachine', 'machine', machine);
  checkValue('typedStateMachine', 'codec', codec, codecCheck);
  // Errors become process warnings until a server calls the hidden method `reportsTo` with its own reporter.
  let report: Report = warn;
  const { stateMachine } = valueMachine(machine, { codec, report: (error) => report(error), isPlain: true });
  return Object.assign(stateMachine, { [reportsTo]: (serverReport: Report) => void (report = serverReport) });
}

/** An adapted state machine, with the views of it that the various parts of a server need. */
export interface ValueMachine<Result = unknown, Query = unknown> {
  readonly stateMachine: StateMachine;
  /** For `GroupLevel`, which manages the format level. */
  readonly leveled: LeveledState;
  /** For the code that raises the version, in managed/level/group-version.ts. */
  readonly versioned: VersionedState;
  /** For `ReplicaCheck`, which compares replicas. */
  readonly checked: CheckedState;
  /** Set if the machine keeps its state on disk. Otherwise, the state is empty at each start. */
  readonly onDisk: DiskState | undefined;
  /** Calls the application's `query` directly, without encoding anything. */
  readonly query: (query: Query) => Result | undefined;
  /**
   * Returns undefined if the state may be read. Otherwise, for example during a restore, returns a promise to wait for.
   * `stopWaiting` also resolves that promise, so check again afterwards.
   */
  readonly restoring: () => Promise<void> | undefined;
  /** Releases those who wait for `restoring`. Call it when the server has stopped, as a restore may then never end. */
  readonly stopWaiting: () => void;
}

const versionCheck = is.whole({ min: 1, max: versionMax });
/**
 * Fixed digests for the outcomes that have no result value. An error's text is deliberately left out of the digest,
 * because it may change from one deployment to the next. `none` is for an entry that the application does not see, and
 * `unknown` for a result whose digest cannot be computed.
 */
const outcomes = { none: 0, refused: 1, lost: 2, unknown: 3 } as const;

/**
 * Like `typedStateMachine`, but also returns what `ReplicaConsistency` needs to manage a group's format level and
 * version, and to compare its replicas.
 */
export function valueMachine<Command, Answer, Query, Result>(
  machine: VersionedStateMachine<Command, Answer, Query, Result>,
  options: ValueMachineOptions,
): ValueMachine<Result, Query> {
  const { codec, report, answers = markedResults, isPlain = false } = options;
  const encode = (value: unknown): Uint8Array => encoded(value, codec);
  // A machine without `snapshot` or `restore` can run, but each attempt to take a snapshot fails with this error.
  const incompleteError = lackOf(machine);
  if (incompleteError !== undefined) report(incompleteError);

  const declared = isPlain ? undefined : machine.version;
  // The state's current format level and version, and the newest version that this code knows. Log entries and restores
  // update the first two.
  const numbers: Numbers = { level: 1, version: 1, known: declared ?? 1 };
  const neededBy = (command: Command): number => (declared === undefined ? 1 : (machine.versionOf?.(command) ?? 1));

  const { calls, onDisk, isFatal } = guardedCalls(machine, { ...options, answers, numbers });
  const { query, digest } = calls;
  const captureState = (): unknown => callNow('snapshot', calls.snapshot);
  const restore = (saved: unknown): unknown =>
    onDisk === undefined ? calls.restore(saved) : onDisk.replace(() => calls.restore(saved));
  const snapshots = new ValueSnapshots(numbers, { ...options, restore, onDisk }, machine);
  const commands = commandsOf(calls.apply, { ...options, answers, encode, neededBy, numbers, isFatal });
  const runQuery = (bytes: Uint8Array): unknown => callNow('query', () => query(decoded(bytes, codec) as Query));

  const stateMachine: StateMachine = {
    apply(bytes, index) {
      const version = isPlain ? undefined : versionInEntry(bytes);
      // The entries that raise the version or the format level look like commands, but `apply` must not see them.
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
      if (incompleteError !== undefined) throw incompleteError;
      return snapshots.write(captureState());
    },
    restore: (piece, position) => snapshots.read(piece, position) as void,
    ...(!isPlain && { inPieces: true }),
  };

  return {
    stateMachine,
    leveled: { level: () => numbers.level, raise: (to) => void (numbers.level = to) },
    versioned: { known: numbers.known, current: () => numbers.version, neededBy: commands.neededBy },
    checked: {
      outcome: commands.outcome,
      ...(incompleteError === undefined && { digests: () => computeDigests(captureState(), codec) }),
      ...(digest && { digests: ownDigests(digest, report), hasOwnDigest: true }),
      // The state already had the entries up to this index at startup, so this server has no digests for them.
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

/**
 * Wraps the application's functions so that they get the version argument and go through the `CorruptionGuard`. Also
 * creates the `DiskState` if the machine has `appliedIndex`. The returned `isFatal` is true for every error once
 * corruption has been found.
 */
function guardedCalls<Command, Answer, Query, Result>(
  machine: VersionedStateMachine<Command, Answer, Query, Result>,
  ports: ValueMachineOptions & {
    readonly answers: AnswerFormat;
    readonly numbers: Numbers;
  },
) {
  const { report, onCorrupt = report, isPlain = false, answers, numbers } = ports;
  const { appliedIndex, isFatal, isCorruption, digest } = databaseMembers(machine, report, !isPlain);
  const guard: CorruptionGuard = new CorruptionGuard(isCorruption, (error) => {
    onDisk?.markCorrupt();
    onCorrupt(error);
  });
  const onDisk = appliedIndex && diskStateOf(guard.wrap(appliedIndex), answers, numbers);

  const calls = {
    apply: guard.wrap((command: Command, index: number) => machine.apply(command, index, numbers.version)),
    query: guard.wrap((query: Query) => machine.query?.(query, numbers.version)),
    migrate: guard.wrap((...step: [version: number, index?: number]) => machine.migrate?.(...step)),
    snapshot: guard.wrapParts(() => machine.snapshot(numbers.version)),
    restore: guard.wrap((saved: unknown): unknown => machine.restore(saved, numbers.version)),
    digest: digest && guard.wrapParts(() => digest(numbers.version)),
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

/** Creates the functions that apply the application's commands, and that remember the last outcome for its digest. */
function commandsOf<Command>(
  applyCommand: (command: Command, index: number) => unknown,
  { codec, answers, encode, neededBy, numbers, isFatal }: CommandPorts<Command>,
) {
  /** One of `outcomes`, or undefined if the last command succeeded and returned `lastResult`. */
  let lastOutcome: number | undefined = outcomes.none;
  let lastResult: unknown;
  const recordOutcome = (outcome: number | undefined, result?: unknown): void => {
    lastOutcome = outcome;
    lastResult = result;
  };

  function apply(bytes: Uint8Array, index: number): Uint8Array {
    let result: unknown;
    let hasCalledApply = false;
    try {
      const command = decoded(bytes, codec) as Command;
      // A leader with older code may have appended this command without knowing that it needs a newer version.
      if (neededBy(command) > numbers.version) {
        throw new Error(`it needs version ${neededBy(command)}, but the group has version ${numbers.version}`);
      }
      hasCalledApply = true;
      result = applyCommand(command, index);
    } catch (thrown) {
      // Refuse the command instead of stopping. It stays in the log, so it would stop every server, and again after
      // each restart. The exception is a failure of this server alone: the others apply the command, so refusing it
      // here would make the replicas diverge.
      if (isOutOfMemory(thrown) || (hasCalledApply && isFatal?.(thrown))) throw thrown;
      recordOutcome(outcomes.refused);
      return answers.refused(thrown);
    }

    // The command has been applied, so it can no longer be refused. If the result is a promise, for which `callNow`
    // throws, or cannot be encoded, only the response is lost.
    try {
      const response = answers.done(
        callNow('apply', () => result),
        encode,
      );
      recordOutcome(undefined, result);
      return response;
    } catch (thrown) {
      // Stored logs were applied with responses that held what `JSON.stringify` makes of a result such as a `Map`. The
      // response must keep that length, which decides when sessions are closed (sessions.ts), and thereby which later
      // commands a replay applies. The digest must stay too, because servers of different releases compare it.
      const length = codec === jsonCodec ? stringifiedLength(result, answers) : undefined;
      recordOutcome(length === undefined ? outcomes.lost : undefined, result);
      const lost = answers.lost(thrown);
      return length === undefined ? lost : padded(lost.length <= length ? lost : answers.lostBriefly, length);
    }
  }

  return {
    apply,
    note: recordOutcome,
    /**
     * Returns the digest of the last outcome. Call it before the next command, which may change the result if that
     * refers to the state.
     */
    outcome: (): number => {
      try {
        return lastOutcome ?? computeDigest(codec, lastResult, { isState: false });
      } catch {
        return outcomes.unknown;
      }
    },
    /** Returns the version that an encoded command needs. A `versionOf` that returns 0 or `NaN` is taken to mean 1. */
    neededBy: (bytes: Uint8Array): number => {
      try {
        return Math.ceil(neededBy(decoded(bytes, codec) as Command)) || 1;
      } catch {
        return 1; // `apply` will run into the same error, and refuse the command
      }
    },
  };
}

/**
 * Returns the function that runs one migration step on a state on disk, for the entry at `index` that raises the
 * version to `version`. That function does nothing if the state already contains the entry.
 *
 * An entry in a stored log may raise the version by several steps. Only the last step gets the entry's index, and
 * earlier ones get `midMigration`. Otherwise, after a crash between the steps to versions 2 and 3, the stored index
 * would claim that the state has both.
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

/**
 * Runs the migrations from the current version up to `version`. An error stops the server. The entry stays in the log,
 * so the migration runs again when the server is restarted with corrected code.
 */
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
      if (machine.isFatal?.(cause)) throw cause; // a failure of this server, not a bug in the migration
      throw raftError('RAFT_MIGRATION_FAILED', { context: { version: next, reason: causeText(cause) }, cause });
    }
    numbers.version = next;
  }
}

/**
 * Computes a digest that is the same whether or not the value has been through the codec, so that a server that has
 * restored a snapshot agrees with one that has not. `digestOf` already guarantees this for JSON.
 *
 * With JSON, `isState` includes the contents of a `Map` or `Set`, which a snapshot preserves but a response does not.
 */
function computeDigest(codec: Codec, value: unknown, { isState }: { readonly isState: boolean }): number {
  return codec === jsonCodec
    ? digestOf(value, isState)
    : digestOf(decoded(encoded(value, codec), codec), /* isExtended */ true);
}

/** Yields a digest for each part of a state, or a single digest if the state is not in parts. */
async function* computeDigests(state: unknown, codec: Codec): AsyncGenerator<number> {
  const parts = partsOf(state) ?? onePart(state);
  try {
    // Await only real promises. A whole state must be digested synchronously, before later commands change it.
    for (let next = parts.next(); ; next = parts.next()) {
      const { done, value } = isThenable(next) ? await next : next;
      if (done === true) return;
      yield computeDigest(codec, value, { isState: true });
    }
  } finally {
    await parts.end();
  }
}

/**
 * Adapts the application's own `digest` function, whose values bypass the codec. Only the first of several consecutive
 * failures is reported.
 */
function ownDigests(digest: () => unknown, report: Report): () => AsyncGenerator<number> {
  let hasReported = false;
  return async function* () {
    try {
      const result = digest();
      yield* computeDigests(isThenable(result) ? await result : result, jsonCodec);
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

/**
 * Checks a machine's `version`. One with `versionOf` or `migrate` must declare it, or neither would ever be called.
 * @throws GrpError ARGUMENT_INVALID
 */
export function checkVersioned(call: string, machine: object): void {
  const members = machine as Readonly<Record<string, unknown>>;
  if (members['version'] !== undefined) {
    checkValue(call, 'version of the state machine', members['version'], versionCheck);
  }
  for (const name of ['versionOf', 'migrate']) {
    if (members[name] === undefined || members[name] === null) continue;
    checkValue(call, `${name} of the state machine`, members[name], is.function);
    checkValue(call, `version of a state machine with ${name}`, members['version'], required(versionCheck));
  }
}

/**
 * Returns the length of the response that `JSON.stringify` makes of a result, even if it drops parts of it. Returns
 * undefined for a promise, and if `JSON.stringify` throws.
 */
function stringifiedLength(result: unknown, answers: AnswerFormat): number | undefined {
  try {
    if (isThenable(result)) return undefined;
    return answers.done(result, (value) => encoder.encode(JSON.stringify(value) ?? '')).length;
  } catch {
    return undefined;
  }
}

/** Appends spaces to a response until it has this length. */
function padded(response: Uint8Array, length: number): Uint8Array {
  const whole = new Uint8Array(length).fill(0x20);
  whole.set(response);
  return whole;
}

/** The default format of responses: one byte of `marks`, followed by the encoded value or the text of the error. */
const markedResults: AnswerFormat = {
  done: (value, encode) => marked(marks.done, encode(value)),
  refused(thrown) {
    // A failed assertion is a bug rather than a refusal, so it stops the server.
    if (thrown instanceof InvariantError) throw thrown;
    return marked(marks.refused, encoder.encode(textOfThrown(thrown)));
  },
  lost: (thrown) => marked(marks.lost, encoder.encode(textOfThrown(thrown))),
  lostBriefly: Uint8Array.of(marks.lost),
};

function marked(mark: number, bytes: Uint8Array): Uint8Array {
  const whole = new Uint8Array(1 + bytes.length);
  whole[0] = mark;
  whole.set(bytes, 1);
  return whole;
}

/**
 * Encodes a command or query. The result is a fresh array, so the caller cannot change it while the request is pending.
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
    const text = decoder.decode(value);
    const cause = errorOfText(text);
    if (bytes[0] === marks.lost) throw answerLost(text.trim() === '' ? changedByJson() : cause);
    throw raftError('RAFT_COMMAND_REFUSED', { context: { reason: cause.message }, cause });
  }
  try {
    return decoded(value, codec);
  } catch (thrown) {
    throw request === 'command' ? answerLost(thrown) : failureOf('codec.decode', thrown);
  }
}
