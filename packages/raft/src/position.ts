// Lets grp's own services pass a request's "position" to `propose`. The position is a log index that was already
// committed before the request was first sent. The leader uses it to detect retries that are too old to be deduplicated
// (see managed/request-gate.ts).
//
// The position is stored under a private symbol instead of being a public option, because only the states of grp's own
// services have a `RequestGate`. It would have no effect on an application's state machine.
import type { LogIndex } from './protocol/types.ts';

const positionKey = Symbol('position');

/** Returns the options of `propose` with the position attached. */
export function withPosition<const Options extends object>(options: Options, position: LogIndex | undefined): Options {
  return position === undefined ? options : { ...options, [positionKey]: position };
}

/** Returns the position that `withPosition` has attached, if any. */
export function positionOf(options: object | undefined): LogIndex | undefined {
  const given: { readonly [positionKey]?: LogIndex } | undefined = options;
  return given?.[positionKey];
}
