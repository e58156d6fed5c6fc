import type { Address, Millis } from '@grp/core';
import type { StreamMessage } from '@grp/memberlist-wire';
import type { Claims } from './claims.ts';
import { readMeta, type MemberFacts } from './members.ts';
import type { Runtime } from './runtime.ts';

/** Another member with this node's name that is alive in somebody's list at another address. */
interface Rival {
  readonly address: Address;
  readonly incarnation: number;
  /** Whether the rival is older by the wall clocks of both. This counts if the rival does not send its age. */
  readonly isOlderByClock: boolean;
  /** `younger`: it is running and will stop by itself. */
  state: 'asked' | 'silent' | 'younger';
  readonly ticket: number;
}

const askTimeoutMs = 1_000;
const retryMs = 1_000;
/** Ages that differ by less count as equal, because the answer takes some time to arrive. */
const sameAgeMs = 1_000;
const ageMark = 0x61; // 'a'

/**
 * Ensures that only one running node has this name. Of two, the one that has been running for longer stays. Ages are
 * compared instead of start times, because a host may restart with a wrong clock. The node asks the rival over TCP. If
 * there is no answer, it announces itself until the others accept it.
 */
export class NameGuard {
  readonly #runtime: Runtime;
  readonly #claims: Claims;
  readonly #announce: () => void;
  #rival: Rival | undefined;
  /** The start of this node in the machine's time, which never jumps. */
  #bornAt: Millis = 0;

  constructor(runtime: Runtime, claims: Claims, announce: () => void) {
    this.#runtime = runtime;
    this.#claims = claims;
    this.#announce = announce;
  }

  /** Whether there is a rival without a decision. A join is complete only afterwards. */
  get undecided(): boolean {
    return this.#rival?.state === 'asked';
  }

  start(): void {
    this.#bornAt = this.#runtime.now;
  }

  /** The payload of the answer to a ping over TCP: how long this node has been running. */
  agePayload(): Uint8Array {
    const payload = new Uint8Array(9);
    payload[0] = ageMark;
    new DataView(payload.buffer).setFloat64(1, this.#ageMs);
    return payload;
  }

  /** Another member's list contains a member with this node's name. */
  selfSeen(facts: MemberFacts): void {
    const { self, leaving } = this.#runtime;
    if (leaving) return;
    const { startedAt } = readMeta(facts.meta);
    if (startedAt === self.startedAt && facts.address === self.address) {
      this.#rival = undefined; // the others know this node
      this.#runtime.deadlines.delete('guard');
      if (facts.incarnation > self.incarnation) this.#claims.refute(facts.incarnation);
    } else if (facts.address === self.address) {
      // The entry is from an earlier start of this node, so its incarnation must be exceeded.
      if (facts.incarnation >= self.incarnation) this.#claims.refute(facts.incarnation);
    } else if (this.#rival === undefined) {
      this.#ask(facts, this.#isOlderByClock(startedAt, facts.address));
    } else if (this.#rival.state !== 'asked' && facts.incarnation >= self.incarnation) {
      this.#claims.refute(facts.incarnation);
    }
  }

  /** The end of an exchange. False: this object did not start it. */
  onReply(ticket: number, outcome: StreamMessage | string): boolean {
    const rival = this.#rival;
    if (rival === undefined || rival.ticket !== ticket) return false;
    const lives = typeof outcome === 'object' && outcome.type === 'ack';
    if (lives && this.#isOlder(rival, outcome.payload)) {
      this.#runtime.effect({ type: 'conflict', address: rival.address });
      return true;
    }
    rival.state = lives ? 'younger' : 'silent';
    if (rival.incarnation >= this.#runtime.self.incarnation) this.#claims.refute(rival.incarnation);
    if (!lives) this.#announce();
    this.#runtime.deadlines.set('guard', this.#runtime.now + retryMs);
    return true;
  }

  /** Announces this node again, until the others accept it. */
  retry(): void {
    if (this.#rival === undefined || this.#runtime.leaving) return;
    if (this.#rival.state === 'younger') {
      this.#rival = undefined; // if it is still running, it is asked again
      return;
    }
    this.#announce();
    this.#runtime.deadlines.set('guard', this.#runtime.now + retryMs);
  }

  get #ageMs(): Millis {
    return this.#runtime.now - this.#bornAt;
  }

  #isOlder({ isOlderByClock }: Rival, payload: Uint8Array): boolean {
    const ageMs = readAge(payload);
    if (ageMs === undefined || Math.abs(ageMs - this.#ageMs) < sameAgeMs) return isOlderByClock;
    return ageMs > this.#ageMs;
  }

  #isOlderByClock(startedAt: number | undefined, address: Address): boolean {
    const { self } = this.#runtime;
    const own = self.startedAt ?? 0;
    const theirs = startedAt ?? 0;
    return theirs < own || (theirs === own && address < self.address);
  }

  #ask({ address, incarnation }: MemberFacts, isOlderByClock: boolean): void {
    const { self } = this.#runtime;
    const ticket = this.#runtime.nextTicket();
    this.#rival = { address, incarnation, isOlderByClock, state: 'asked', ticket };
    const message: StreamMessage = { type: 'ping', sequence: ticket, node: self.name, source: undefined };
    this.#runtime.effect({ type: 'exchange', ticket, to: address, message, timeoutMs: askTimeoutMs });
  }
}

/** Undefined for the answer of a Serf agent or an earlier version, which does not contain the age. */
export function readAge(payload: Uint8Array): Millis | undefined {
  if (payload[0] !== ageMark || payload.length !== 9) return undefined;
  const ageMs = new DataView(payload.buffer, payload.byteOffset, payload.length).getFloat64(1);
  return Number.isFinite(ageMs) && ageMs >= 0 ? ageMs : undefined;
}
