// `verify` of a member, and the digests that it calculates for others. The rules of the machine are in `marks.ts`.
import { causeText, sleep, type Cancel, type Clock, type GrpError, type Millis, type NodeId } from '@grp/core';
import { withResolvers, type Resolvers } from '@grp/core/compat';
import { checkValue, within } from '@grp/core/edge';
import { crc32, stateDigest } from '@grp/core/wire';
import type { GroupVerification, MulticastOptions, View } from '../api.ts';
import {
  capturedChunks,
  captureError,
  chunkCheck,
  type DigestedState,
  type TransferPorts,
} from './application-state.ts';
import { gmsError } from '../errors.ts';
import type { DigestResponse, Mark } from '../protocol/messages.ts';

interface ComparisonPorts extends TransferPorts {
  readonly self: NodeId;
  readonly clock: Clock;
  /** How long a member may be silent, and how long the readers may take to reach a mark. */
  readonly timeoutMs: Millis;
}

/** One request to the members of a view. */
interface Round {
  readonly number: number;
  readonly view: View;
  readonly responses: Map<NodeId, DigestResponse>;
  readonly cancel: Cancel;
  /** Members that have not responded are no longer waited for. */
  isLate: boolean;
}

const verifyMs: Millis = 60_000;
/** After this much work, the member rests as long, so that messages and heartbeats are not delayed. */
const workMs: Millis = 2;

/** Compares the states of all members. */
export class Comparisons {
  readonly #ports: ComparisonPorts;
  /** Calls at the same time share one comparison. */
  readonly #calls = new Set<Resolvers<GroupVerification>>();
  /** Ends the calculation of a digest, by the member that has asked for it. */
  readonly #calculations = new Map<NodeId, AbortController>();
  #round: Round | undefined;
  #roundCount = 0;

  constructor(ports: ComparisonPorts) {
    this.#ports = ports;
  }

  async verify(view: View, { timeoutMs = verifyMs, ...rest }: MulticastOptions): Promise<GroupVerification> {
    const { state, clock } = this.#ports;
    if (state === undefined) throw notVerified('this member has no state');
    const call = withResolvers<GroupVerification>();
    const timedOut = (): GrpError => notVerified(`it takes longer than ${timeoutMs} ms`);
    try {
      return await within({ timeoutMs, ...rest }, { clock, timedOut }, () => {
        this.#calls.add(call);
        if (this.#round === undefined) this.#ask(view);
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
    this.#review(round);
  }

  /** Marks end with their view, so the members are asked again. */
  onView(view: View): void {
    this.#endCalculations();
    if (this.#round !== undefined) this.#ask(view);
  }

  /** The link may have lost the request or a response. */
  onReset(peer: string): void {
    const view = this.#round?.view;
    if (view?.members.some(({ address }) => address === peer)) this.#ask(view);
  }

  /** Called between two deliveries. The application has the state at this position when its readers get there. */
  digest(mark: Mark): void {
    const { state, listeners, clock, timeoutMs, push, report, self } = this.#ports;
    if (state === undefined) return push({ type: 'digested', mark, digest: undefined });
    const calculation = new AbortController();
    const { signal } = calculation;
    this.#calculations.get(mark.asker)?.abort();
    this.#calculations.set(mark.asker, calculation);
    const end = (digest: number | undefined): void => {
      if (signal.aborted) return;
      calculation.abort();
      push({ type: 'digested', mark, digest });
    };
    const fail = (error: GrpError): void => {
      if (signal.aborted) return;
      const isAwaited = mark.asker === self && mark.round === this.#round?.number;
      if (isAwaited) this.#fail(notVerified(causeText(error).replace(/\.$/, ''), error.cause ?? error));
      else report(error);
      end(undefined);
    };
    const cancelTimer = clock.wakeAt(clock.now() + timeoutMs, () => fail(gmsError('GMS_READER_BUSY')));
    const cancelWait = listeners.whenRead((isInStep) => {
      cancelTimer();
      if (isInStep) digestOfState(state, clock, signal).then(end, (cause: unknown) => fail(captureError(cause)));
      else fail(gmsError('GMS_READER_BUSY'));
    });
    for (const cancel of [cancelTimer, cancelWait]) signal.addEventListener('abort', cancel);
  }

  stop(): void {
    this.#endCalculations();
    this.#fail(gmsError('GMS_CLOSED'));
  }

  #ask(view: View): void {
    const { clock, timeoutMs, push } = this.#ports;
    this.#endRound();
    const cancel = clock.wakeAt(clock.now() + timeoutMs, () => {
      round.isLate = true;
      this.#review(round);
    });
    const round: Round = { number: ++this.#roundCount, view, responses: new Map(), cancel, isLate: false };
    this.#round = round;
    push({ type: 'verify', round: round.number });
  }

  #review({ view: { members }, responses, isLate }: Round): void {
    const all = [...responses.values()];
    if (all.some(({ status }) => status === 'pending') || (all.length < members.length && !isLate)) return;
    const sequence = all[0]?.sequence;
    if (sequence === undefined) return this.#fail(notVerified('the leader does not respond, or has an older release'));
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

/** It does not depend on the sizes of the chunks. */
async function digestOfState(state: DigestedState, clock: Clock, signal: AbortSignal): Promise<number> {
  const own = state[stateDigest];
  if (own !== undefined) return own();
  const chunks = capturedChunks(state);
  let [digest, restedAt] = [0, clock.now()];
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
