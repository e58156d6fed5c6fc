// Implements `group.verify()`, which checks that all members have the same application state.
//
// 1. The member on which `verify` is called (the "asker") begins a round, and sends a request to the leader.
// 2. The leader, which orders the group's messages, sends all members a "mark". It names the asker, the round, and the
//    sequence number of the last ordered message.
// 3. Each member immediately responds with `pending`, or with `unable` if it cannot take part.
// 4. When it has delivered the marked message, it calculates a digest (a 32-bit hash) of its state, and responds with
//    `done` and the digest, or with `unable`.
//
// A round covers the members of one view, the group's agreed list of members. It starts again if the view changes, or
// if a link is reset. A member that never responds gets the digest `null` in the result.
//
// The messages are sent by transfer/marks.ts. This file has the asker's bookkeeping and the calculation of the digest,
// which needs the application's `capture`.
import type { Cancel, Clock, GrpError, Millis, NodeId } from '@grp/core';
import {
  causeText,
  sleep,
  withResolvers,
  type Resolvers,
  checkValue,
  within,
  crc32,
  stateDigest,
} from '@grp/core/internal';
import type { GroupVerification, MulticastOptions, View } from '../api.ts';
import { capturedChunks, captureError, chunkCheck, type TransferPorts } from './application-state.ts';
import type { DigestedState } from './value-state.ts';
import { gmsError } from '../errors.ts';
import type { DigestResponse, Mark } from '../protocol/messages.ts';

interface ComparisonPorts extends TransferPorts {
  readonly self: NodeId;
  readonly clock: Clock;
  /**
   * How long a round waits for a member's first response, and how long a digest waits for the application's iterators
   * to reach the mark.
   */
  readonly timeoutMs: Millis;
}

/** One attempt to collect the digests of all members of a view. */
interface Round {
  readonly number: number;
  readonly view: View;
  /** The latest response of each member. */
  readonly responses: Map<NodeId, DigestResponse>;
  /** Cancels the timer that sets `isLate`. */
  readonly cancel: Cancel;
  /** `timeoutMs` has passed, so the round no longer waits for members that have not responded at all. */
  isLate: boolean;
}

/** The default timeout of `verify`. */
const verifyMs: Millis = 60_000;
/** After hashing for this long, the member sleeps equally long, so that messages and heartbeats are not delayed. */
const workMs: Millis = 2;

/** One member's part in comparisons, both as the asker and as a member that responds. */
export class Comparisons {
  readonly #ports: ComparisonPorts;
  /** The pending calls of `verify`. Concurrent calls share one round. */
  readonly #calls = new Set<Resolvers<GroupVerification>>();
  /** For each asker, the controller that aborts the latest calculation of a digest for it. */
  readonly #calculations = new Map<NodeId, AbortController>();
  #round: Round | undefined;
  #roundCount = 0;

  constructor(ports: ComparisonPorts) {
    this.#ports = ports;
  }

  /** Joins the current round or begins one, and waits for its result. The round ends when no call waits for it. */
  async verify(view: View, { timeoutMs = verifyMs, ...rest }: MulticastOptions): Promise<GroupVerification> {
    const { state, clock } = this.#ports;
    if (state === undefined) throw notVerified('this member has no state');
    const call = withResolvers<GroupVerification>();
    const timedOut = (): GrpError => notVerified(`it takes longer than ${timeoutMs} ms`);
    try {
      return await within({ timeoutMs, ...rest }, { clock, timedOut }, () => {
        this.#calls.add(call);
        if (this.#round === undefined) this.#beginRound(view);
        return call.promise;
      });
    } finally {
      this.#calls.delete(call);
      if (this.#calls.size === 0) this.#endRound();
    }
  }

  onResponse(member: NodeId, response: DigestResponse): void {
    const round = this.#round;
    if (round?.number !== response.round) return;
    round.responses.set(member, response);
    this.#finishIfComplete(round);
  }

  /** A view change discards all marks, so this aborts their calculations and restarts this member's round. */
  onView(view: View): void {
    this.#endCalculations();
    if (this.#round !== undefined) this.#beginRound(view);
  }

  /** Restarts the round if the link to a member was reset, because the request or a response may have been lost. */
  onReset(peer: string): void {
    const view = this.#round?.view;
    if (view?.members.some(({ address }) => address === peer)) this.#beginRound(view);
  }

  /**
   * Calculates the digest for a mark, and passes it to the protocol machine. Called right after the marked message was
   * delivered. If the application reads messages from an iterator, its state reaches the mark only when the iterator
   * does, so the calculation waits for that.
   */
  digest(mark: Mark): void {
    const { state, listeners, clock, timeoutMs, push, report, self } = this.#ports;
    if (state === undefined) return push({ type: 'digested', mark, digest: undefined });
    const calculation = new AbortController();
    const { signal } = calculation;
    this.#calculations.get(mark.asker)?.abort();
    this.#calculations.set(mark.asker, calculation);

    // Reports the result once. Aborting also cancels the timer and the wait below. Undefined is sent as `unable`.
    const end = (digest: number | undefined): void => {
      if (signal.aborted) return;
      calculation.abort();
      push({ type: 'digested', mark, digest });
    };
    const fail = (error: GrpError): void => {
      if (signal.aborted) return;
      // If this member is the asker, its `verify` fails. Otherwise no call is waiting, so the error goes to `onError`.
      const isAwaited = mark.asker === self && mark.round === this.#round?.number;
      if (isAwaited) this.#fail(notVerified(causeText(error).replace(/\.$/, ''), error.cause ?? error));
      else report(error);
      end(undefined);
    };

    // Wait, for at most `timeoutMs`, until the application's iterators (its "readers") have reached the mark.
    const cancelTimer = clock.wakeAt(clock.now() + timeoutMs, () => fail(gmsError('GMS_READER_BUSY')));
    const cancelWait = listeners.whenRead((isInStep) => {
      cancelTimer();
      // `isInStep` is false if a listener received later messages during the wait, so the state may be past the mark.
      if (isInStep) digestOfState(state, clock, signal).then(end, (cause: unknown) => fail(captureError(cause)));
      else fail(gmsError('GMS_READER_BUSY'));
    });
    for (const cancel of [cancelTimer, cancelWait]) signal.addEventListener('abort', cancel);
  }

  stop(): void {
    this.#endCalculations();
    this.#fail(gmsError('GMS_CLOSED'));
  }

  #beginRound(view: View): void {
    const { clock, timeoutMs, push } = this.#ports;
    this.#endRound();
    const cancel = clock.wakeAt(clock.now() + timeoutMs, () => {
      round.isLate = true;
      this.#finishIfComplete(round);
    });
    const round: Round = { number: ++this.#roundCount, view, responses: new Map(), cancel, isLate: false };
    this.#round = round;
    push({ type: 'verify', round: round.number });
  }

  /**
   * Resolves the calls if the round is complete. A member that has responded with `pending` is waited for even in a
   * late round, because hashing a large state takes time.
   */
  #finishIfComplete({ view: { members }, responses, isLate }: Round): void {
    const all = [...responses.values()];
    if (all.some(({ status }) => status === 'pending') || (all.length < members.length && !isLate)) return;

    // All responses name the same mark. This member responds to the mark too, so if there is no response at all, the
    // mark has not arrived.
    const sequence = all[0]?.sequence;
    if (sequence === undefined) return this.#fail(notVerified('the leader does not respond'));
    const textOf = (response: DigestResponse | undefined): string | null =>
      response?.status === 'done' ? (response.digest >>> 0).toString(16).padStart(8, '0') : null;
    const digests = members.map(({ id }) => [id, textOf(responses.get(id))] as const);
    const isEqual = digests.every(([, text]) => text !== null && text === digests[0]?.[1]);
    this.#endRound();
    for (const call of this.#calls) call.resolve({ sequence, isEqual, digests: Object.fromEntries(digests) });
    this.#calls.clear();
  }

  #fail(error: GrpError): void {
    this.#endRound();
    for (const call of this.#calls) call.reject(error);
    this.#calls.clear();
  }

  #endRound(): void {
    this.#round?.cancel();
    this.#round = undefined;
  }

  #endCalculations(): void {
    for (const calculation of this.#calculations.values()) calculation.abort();
    this.#calculations.clear();
  }
}

/**
 * Returns the state's own digest if it has one (see `valueState`). Otherwise returns the CRC-32 of the captured bytes,
 * which does not depend on how they are split into chunks.
 */
async function digestOfState(state: DigestedState, clock: Clock, signal: AbortSignal): Promise<number> {
  const ownDigest = state[stateDigest];
  if (ownDigest !== undefined) return ownDigest();
  const chunks = capturedChunks(state);
  let digest = 0;
  let restedAt = clock.now();
  try {
    for (let next = await chunks.next(); next.done !== true && !signal.aborted; next = await chunks.next()) {
      checkValue('state', 'a chunk of capture', next.value, chunkCheck);
      digest = crc32(next.value, 0, next.value.length, digest);
      if (clock.now() - restedAt < workMs) continue;
      await sleep(clock, workMs, signal);
      restedAt = clock.now();
    }
    return digest;
  } finally {
    await chunks.return?.();
  }
}

function notVerified(problem: string, cause?: unknown): GrpError {
  return gmsError('GMS_NOT_VERIFIED', { context: { problem }, cause });
}
