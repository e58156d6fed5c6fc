/**
 * The layer between an application and grp's protocol code: argument checks, guarded callbacks, async contexts,
 * timeouts and retries. It is meant for grp's own packages. `docs/conventions.md` describes its behaviour for users.
 *
 * @module
 */
export { includesRight, parseTokens, tokenRights } from './access.ts';
export { TokenFile } from './token-file.ts';
export type { ClientListener, ClientPort, ClientService, RefusalReason } from './access.ts';
export type { Token, TokenCheck, TokenRefusal, TokenRight } from './access.ts';
export { namingCaller, RunningCalls, traced } from './calls.ts';
export { checkOptions, checkValue, is, nearestName, required, secret, tagOf } from './checks.ts';
export type { Check, OptionChecks, OptionRules } from './checks.ts';
export { bindContext, detached, nextTurn } from './context.ts';
export { edgeError } from './errors.ts';
export {
  callbackError,
  callNow,
  guarded,
  guardedLogger,
  isThenable,
  reporterOf,
  warn,
  warnOnce,
  type Report,
} from './guard.ts';
export { Ending, openChecks, opening, settlesWithin, stoppable, waitChecks, within } from './handle.ts';
export { bypassesProxy, httpModule } from './http.ts';
export { evaluateConditions, ifRangeHolds, parseByteRange, parseHttpDate, wholeSeconds } from './http-conditions.ts';
export type { ByteRange, ConditionalRequest, Validators } from './http-conditions.ts';
export { isLoopback } from '../address.ts';
export { keyBytes, keyCheck } from './keys.ts';
export { PendingMap } from './pending-map.ts';
export { mayRetry, retryUntil, sharedTraits, type RetryAbilities, type RetryOptions } from './retry.ts';
export { lookupUsualMs, resolveEarly, type EarlySeeds } from './seeds.ts';
export type { Allowance, BudgetStatus, MemorySize, Shortfall, SizedState } from './sized-state.ts';
export { Stalls, warnThrough, type Stall } from './stalls.ts';
export { checkJson, decodeCopy, jsonText } from '../values.ts';
export { exitWithoutThreads, ownThreadOptions } from './threads.ts';
