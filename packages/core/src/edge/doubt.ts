import { GrpError } from '../errors.ts';

/** The sentence with which a hint promises that a request had no effect. Servers of every release send it. */
const noEffect = /Nothing was (?:changed|done|stored)\./;

/**
 * Takes back an error's promise that nothing was changed. That promise is about one attempt, so a retry loop calls this
 * if an earlier attempt may have had an effect. An invalid request keeps its error, because it fails every time.
 */
export function afterDoubt(cause: unknown): unknown {
  if (!(cause instanceof GrpError) || cause.kind === 'usage' || !noEffect.test(cause.hint ?? '')) return cause;
  const { code, kind, message, context, traits } = cause;
  const hint = cause.hint?.replace(noEffect, 'If the request changes data, an earlier attempt may have done so.');
  return new GrpError({ code, kind, message, context, hint, cause, traits: { ...traits, mayBeDone: true } });
}
