// Adapts the functional style of state machine that a role passes to `replicate`, where each function gets the state as
// an argument, to a `VersionedStateMachine`, which holds its own state.
import { tagOf, decodeState, encodeOlderState } from '@grp/core/internal';
import type { VersionedStateMachine } from './state-machine.ts';

/** A state machine whose functions get the state as an argument. A role passes one to `replicate`. */
export interface StateFunctions<State, Command, Answer> {
  /** The state of a new group, in the form of version 1. It must be an object or an array, and is copied. */
  readonly initial: State;
  /** The newest version of the state machine that this code knows, starting at 1. */
  readonly version?: number;
  /** Returns the version that a command needs (default 1). The first command to need it raises the group's version. */
  versionOf?(command: Command): number | undefined;
  /** Upgrades the state from `version - 1` to `version`, either in place or by returning a new state. */
  migrate?(state: State, version: number): State | void;
  /**
   * Applies a command by changing `state` in place, and returns the response. `version` is the group's version, if this
   * machine declares one.
   */
  apply(state: State, command: Command, version: number): Answer;
  /**
   * Yields a large state in parts, and requires `restore`. The parts are read while later commands are being applied,
   * so those commands must not change them.
   */
  snapshot?(state: State): Iterator<unknown> | AsyncIterable<unknown>;
  /** Rebuilds the state from the parts that `snapshot` has yielded. Read them with `for await`. */
  restore?(parts: AsyncIterable<never>): Promise<State>;
}

/** Creates a state machine that holds the state and passes it to `functions`. Its `state()` returns that state. */
export function machineOfState<State, Command, Answer>(
  functions: StateFunctions<State, Command, Answer>,
): VersionedStateMachine<Command, Answer, never> & { readonly state: () => State } {
  // Pass the initial state through the snapshot encoding, so that it looks the same before and after the first restore.
  // This uses the older encoding, because a stored log must be replayed from the initial state that it was first
  // applied to. It refuses a typed array, which that encoding would turn into a plain object.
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
      return migrated as void; // passed on so that the caller can detect a promise, which is an error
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
