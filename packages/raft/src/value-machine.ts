// State machines for values. Every call of their functions and of a codec is here, for `openRaft` and for roles.
import { causeText, InvariantError, jsonCodec, type Codec } from '@grp/core';
import { callNow, checkValue, is, isThenable, warn, type Report } from '@grp/core/edge';
import {
  bytesFrom,
  checkMachine,
  errorOfText,
  failureOf,
  isOutOfMemory,
  lackOf,
  reportsTo,
  textOfThrown,
} from './callbacks.ts';
import { codecCheck } from './checks.ts';
import { answerLost, raftError } from './errors.ts';
import type { GroupLevel, LeveledState } from './level/group-level.ts';
import { levelInEntry } from './level/rules.ts';
import { decodeState, encodeState, type EncodedState } from './state-json.ts';
import type { StateMachine, TypedStateMachine } from './state-machine.ts';

/** How the outcome of a command becomes its answer. */
export interface AnswerFormat {
  /** Throws if the value cannot be encoded. */
  done(value: unknown, encode: (value: unknown) => Uint8Array): Uint8Array;
  /** `apply` has thrown. If this throws, the server stops. */
  refused(thrown: unknown): Uint8Array;
  /** The command was applied, but its answer cannot be sent. */
  lost(thrown: unknown): Uint8Array;
}

interface ValueMachineOptions {
  readonly codec: Codec;
  readonly report: Report;
  /** Default: the format that `RaftClient` reads. */
  readonly answers?: AnswerFormat;
  /** Absent: the group has no format levels, so snapshots must be plain JSON. */
  readonly levels?: () => Pick<GroupLevel, 'obtain'>;
}

/** The first byte of an answer. Clients of 0.1.0 take all but `done` for a refusal. */
const marks = { done: 0, refused: 1, lost: 2 } as const;
const encoder = new TextEncoder();
const decoder = new TextDecoder();

/**
 * Turns a state machine for values into one for bytes, which servers need. Only `openRaft` and roles can store a `Map`,
 * `Set` or `bigint` with `jsonCodec`; here, such a snapshot fails.
 * @throws GrpError ARGUMENT_INVALID
 */
export function typedStateMachine<Command, Answer, Query = Command>(
  machine: TypedStateMachine<Command, Answer, Query>,
  codec: Codec,
): StateMachine {
  checkMachine('typedStateMachine', 'machine', machine);
  checkValue('typedStateMachine', 'codec', codec, codecCheck);
  let report: Report = warn;
  const { stateMachine } = valueMachine(machine, { codec, report: (error) => report(error) });
  return Object.assign(stateMachine, { [reportsTo]: (given: Report) => void (report = given) });
}

/** As `typedStateMachine`, for a group with format levels. Pass `leveled` to its `GroupLevel`. */
export function valueMachine<Command, Answer, Query>(
  machine: TypedStateMachine<Command, Answer, Query>,
  { codec, report, answers = markedAnswers, levels }: ValueMachineOptions,
): { readonly stateMachine: StateMachine; readonly leveled: LeveledState } {
  const isJson = codec === jsonCodec;
  const encode = isJson ? lenientJson(report) : (value: unknown) => encoded(value, codec);
  const lack = lackOf(machine);
  if (lack !== undefined) report(lack);
  let level = 1;
  const stateMachine: StateMachine = {
    apply(bytes, index) {
      if (levelInEntry(bytes) !== undefined) return new Uint8Array(0);
      let answer: Answer;
      try {
        answer = machine.apply(decoded(bytes, codec) as Command, index);
      } catch (thrown) {
        // The command stays in the log. If it stopped this server, it would stop all, and again after each restart.
        if (isOutOfMemory(thrown)) throw thrown;
        return answers.refused(thrown);
      }
      try {
        return answers.done(
          callNow('apply', () => answer),
          encode,
        );
      } catch (thrown) {
        return answers.lost(thrown);
      }
    },
    ...(machine.query && {
      query: (bytes: Uint8Array) =>
        answers.done(
          callNow('query', () => machine.query?.(decoded(bytes, codec) as Query)),
          encode,
        ),
    }),
    snapshot() {
      if (lack !== undefined) throw lack;
      const state = callNow('snapshot', () => machine.snapshot());
      if (!isJson || levels === undefined) return encoded(state, codec);
      const snapshot = encodeState(state, level);
      return snapshot.level === 1 ? snapshot.bytes : atLevel(snapshot, levels());
    },
    restore(bytes) {
      try {
        const found = isJson ? decodeState(bytes) : { state: decoded(bytes, codec), level: 1 };
        level = found.level;
        const restoring: unknown = machine.restore(found.state);
        return (isThenable(restoring) ? restoring.then(undefined, restoreFailed) : undefined) as void;
      } catch (thrown) {
        return restoreFailed(thrown);
      }
    },
  };
  return { stateMachine, leveled: { level: () => level, raise: (to) => void (level = to) } };
}

function restoreFailed(thrown: unknown): never {
  throw failureOf('The restore of the state machine', thrown);
}

/** Holds a snapshot back until no older release can get it, or open this server's folder. */
async function* atLevel(
  { bytes, level }: EncodedState,
  levels: Pick<GroupLevel, 'obtain'>,
): AsyncGenerator<Uint8Array> {
  const refusal = await levels.obtain(level);
  if (refusal !== undefined) throw new Error(`the state has a Map, a Set or a BigInt, and ${refusal.problem}`);
  yield bytes;
}

/** `apply: (key) => map.set(key, 1)` returns a `Map` that nobody wants, so such an answer must not fail the call. */
function lenientJson(report: Report): (value: unknown) => Uint8Array {
  let hasTold = false;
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
      if (!hasTold) report(raftError('RAFT_ANSWER_CHANGED', { context: { reason: causeText(cause) }, cause }));
      hasTold = true;
      return encoder.encode(text ?? '');
    }
  };
}

const markedAnswers: AnswerFormat = {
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

function encoded(value: unknown, codec: Codec): Uint8Array {
  return bytesFrom('codec.encode', codec.encode(value));
}

function decoded(bytes: Uint8Array, codec: Codec): unknown {
  return callNow('codec.decode', () => codec.decode(bytes));
}

/**
 * Encodes a command or query into bytes that the caller does not have.
 * @throws GrpError RAFT_COMMAND_NOT_BYTES, VALUE_NOT_JSON, CALLBACK_FAILED
 */
export function bytesOf(value: unknown, codec: Codec | undefined): Uint8Array {
  if (codec === jsonCodec) return codec.encode(value);
  if (codec === undefined) return new Uint8Array(commandBytes(value));
  try {
    return new Uint8Array(encoded(value, codec));
  } catch (thrown) {
    throw failureOf('codec.encode', thrown);
  }
}

/** @throws GrpError RAFT_COMMAND_NOT_BYTES */
export function commandBytes(value: unknown): Uint8Array {
  if (is.bytes.holds(value)) return value as Uint8Array;
  throw raftError('RAFT_COMMAND_NOT_BYTES', { context: { type: typeof value } });
}

/**
 * Decodes the answer of a typed state machine; without a codec, returns the bytes.
 * @throws GrpError RAFT_COMMAND_REFUSED, RAFT_ANSWER_LOST, CALLBACK_FAILED
 */
export function valueOf(bytes: Uint8Array, codec: Codec | undefined, request: 'command' | 'query'): unknown {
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
