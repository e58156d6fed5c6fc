// How grp's own services give `propose` the position of a request. It is no option, because only the `RequestGate` of their
// states reads it: for the state machine of a program, it would have no effect.
import type { LogIndex } from './protocol/types.ts';

const positionKey = Symbol('position');

/** The same options of `propose`, with an index that was committed before the first attempt of the command. */
export function withPosition<const Options extends object>(options: Options, position: LogIndex | undefined): Options {
  return position === undefined ? options : { ...options, [positionKey]: position };
}

/** The position from `withPosition`. */
export function positionOf(options: object | undefined): LogIndex | undefined {
  const given: { readonly [positionKey]?: LogIndex } | undefined = options;
  return given?.[positionKey];
}
