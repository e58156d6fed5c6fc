import { tagOf } from '@grp/core/edge';
import { decodeState, encodeOlderState } from '@grp/core/wire';
import type { VersionedStateMachine } from './state-machine.ts';

/** A state machine whose functions get the state as an argument, as `replicate` of a role takes it. */
export interface StateFunctions<State, Command, Answer> {
  /** The state of a new group, which has version 1: an object or an array. It is copied. */
  readonly initial: State;
  /**
   * The newest version that this code knows, from 1. With it, a node that differs from the majority serves no reads.
   */
  readonly version?: number;
  /** The version that a command needs (default 1). The first such command raises the group's version. */
  versionOf?(command: Command): number | undefined;
  /** Changes the state from the version before to this one, or returns a new state. */
  migrate?(state: State, version: number): State | void;
  /** Changes the state, and returns the response. `version` is that of the group, if the machine declares one. */
  apply(state: State, command: Command, version: number): Answer;
  /** For a large state: yields its parts. They are read while later commands are applied, and must not change. */
  snapshot?(state: State): Iterator<unknown> | AsyncIterable<unknown>;
  /** Makes a state of the parts that `snapshot` has yielded. Read them with `for await`. */
  restore?(parts: AsyncIterable<never>): Promise<State>;
}

/** Keeps the state for such functions. */
export function machineOfState<State, Command, Answer>(
  functions: StateFunctions<State, Command, Answer>,
): VersionedStateMachine<Command, Answer, never> & { readonly state: () => State } {
  // As a snapshot would return it, so that the state is the same before and after the first one. A typed array
  // becomes an object: all releases must apply a log to the same first state, and a new group has format level 1.
  const { bytes } = encodeOlderState(functions.initial);
  const initial = (): State => decodeState(bytes).state as State;
  let state = initial();
  const isInParts = functions.snapshot !== undefined && functions.restore !== undefined;
  return {
    state: () => state,
    ...(functions.version !== undefined && { version: functions.version }),
    versionOf: (command) => functions.versionOf?.(command),
    migrate(version) {
      const migrated = functions.migrate?.(state, version);
      if (tagOf(migrated) !== 'Promise') state = (migrated as State | undefined) ?? state;
      return migrated as void; // a promise is refused
    },
    apply: (command, _, version) => functions.apply(state, command, version),
    snapshot: () => (isInParts ? functions.snapshot?.(state) : state),
    async restore(saved: unknown) {
      if (!(Symbol.asyncIterator in (saved as object))) {
        state = saved as State;
        return;
      }
      if (functions.restore === undefined) throw new Error('the snapshot is in parts, so the machine needs restore');
      state = initial(); // frees the memory of the old state
      state = await functions.restore(saved as AsyncIterable<never>);
    },
  };
}
