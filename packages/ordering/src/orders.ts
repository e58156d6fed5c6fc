import { invariant } from '@grp/core';
import {
  compareKeys,
  greaterKey,
  noKey,
  type Key,
  type Marks,
  type RoundBody,
  type SenderCut,
  type SenderState,
} from './messages.ts';

/** A round as a member keeps it. */
export interface HeldRound extends RoundBody {
  /** A rank. */
  readonly sender: number;
  readonly bytes: number;
  /** Total order: first the own proposal, later the agreed key. */
  key: Key;
  /** Total order: the counter of the own proposal. */
  proposal: number;
}

export function holdRound(body: RoundBody, sender: number): HeldRound {
  const { round, firstSequence, counter, vector, payloads } = body;
  const bytes = roundBytes(payloads);
  return { round, firstSequence, counter, vector, payloads, sender, bytes, key: noKey, proposal: 0 };
}

const roundOverheadBytes = 64;
const payloadOverheadBytes = 16;

/** The estimated memory of a round: its payloads and some bytes for each object. */
export function roundBytes(payloads: readonly Uint8Array[]): number {
  let bytes = roundOverheadBytes;
  for (const payload of payloads) bytes += payload.length + payloadOverheadBytes;
  return bytes;
}

/**
 * The rounds of one sender in one view, as one member has them, in FIFO order. Drops repeated rounds, keeps early ones until the
 * gap is filled, and keeps rounds that another member may need.
 */
export class SenderLog {
  // Invariant: floor ≤ delivered ≤ decided ≤ proposed ≤ have. The log keeps the rounds floor+1 … have, and those after
  // a gap.
  floor = 0;
  delivered = 0;
  decided = 0;
  proposed = 0;
  have = 0;
  /** The agreed key of the round `floor`. */
  floorKey: Key = noKey;
  /** Bytes of the kept rounds. */
  bytes = 0;
  readonly #rounds = new Map<number, HeldRound>();
  /** The number that the next payload must have. 0: any, because this member does not know earlier views. */
  #nextSequence = 0;

  /** How many rounds wait behind a gap. */
  get ahead(): number {
    return this.#rounds.size - (this.have - this.floor);
  }

  get marks(): Marks {
    const { have, decided, delivered, floor } = this;
    return { have, decided, delivered, floor };
  }

  get(round: number): HeldRound | undefined {
    return this.#rounds.get(round);
  }

  /** False: it was received before. */
  insert(round: HeldRound): boolean {
    if (round.round <= this.have || this.#rounds.has(round.round)) return false;
    this.#rounds.set(round.round, round);
    this.bytes += round.bytes;
    return true;
  }

  /**
   * The next round, if it has arrived. 'misnumbered': it was dropped, because the numbers of its payloads do not follow
   * the previous ones.
   */
  advance(): HeldRound | 'misnumbered' | undefined {
    const next = this.#rounds.get(this.have + 1);
    if (next === undefined) return undefined;
    if (this.#nextSequence !== 0 && next.firstSequence !== this.#nextSequence) {
      this.#drop(next);
      return 'misnumbered';
    }
    this.#nextSequence = next.firstSequence + next.payloads.length;
    this.have++;
    return next;
  }

  /** The first round that waits behind the gap. */
  firstAhead(): number {
    let first = Infinity;
    for (const round of this.#rounds.keys()) if (round > this.have && round < first) first = round;
    return first;
  }

  /** Drops rounds that all members have delivered, but never rounds that are not delivered here. */
  raiseFloor(stable: number): void {
    const to = Math.min(stable, this.delivered);
    while (this.floor < to) {
      const round = this.#rounds.get(++this.floor) as HeldRound;
      this.floorKey = round.key;
      this.#drop(round);
    }
  }

  /** What a flush needs to know. */
  state(withKeys: boolean): SenderState {
    const { floor, floorKey, have, proposed, decided } = this;
    const keys: Key[] = [];
    const last = withKeys ? proposed : floor;
    for (let round = floor + 1; round <= last; round++) {
      const { key, counter, sender } = this.#rounds.get(round) as HeldRound;
      // The sender's own proposal counts, too. It is above the keys of all rounds that the sender had delivered.
      keys.push(round <= decided ? key : greaterKey(key, { counter, proposer: sender }));
    }
    return { floor, floorKey, have, proposed, decided, keys };
  }

  /** Rounds and messages that are received and not delivered. */
  heldBack(): { readonly rounds: number; readonly messages: number; readonly bytes: number } {
    const held =
      this.#rounds.size === 0 ? [] : [...this.#rounds.values()].filter(({ round }) => round > this.delivered);
    return {
      rounds: held.length,
      messages: held.reduce((sum, { payloads }) => sum + payloads.length, 0),
      bytes: held.reduce((sum, { bytes }) => sum + bytes, 0),
    };
  }

  #drop(round: HeldRound): void {
    this.#rounds.delete(round.round);
    this.bytes -= round.bytes;
  }
}

/** Decides when a received round may be delivered. Each order has its own rule. */
export interface OrderRule {
  /** The fields for the next own round. */
  stamp(): Pick<RoundBody, 'counter' | 'vector'>;
  /** Adds the next round of its sender. There are no gaps between them. */
  accept(round: HeldRound): void;
  /** Delivers a round, if one may be delivered now. */
  next(): HeldRound | undefined;
  /** The rounds that a view delivers at its end, in order. The same at all members that have the cut. */
  plan(cut: readonly SenderCut[]): readonly HeldRound[];
}

/**
 * Total order by agreed numbers (ISIS ABCAST: Birman and Joseph 1987, §5.2; Skeen). Each receiver proposes a number above all
 * numbers that it has seen, and the sender takes the greatest proposal. So a proposal is a lower limit of the agreed number,
 * and a round can be delivered if its number is agreed and lower than those of all other first rounds. The numbers of one
 * sender rise, so only its first undelivered round counts, and the order is also FIFO and causal.
 */
export class TotalOrder implements OrderRule {
  readonly #logs: readonly SenderLog[];
  readonly #self: number;
  /** At least as great as every number that was proposed or received here. */
  clock: number;
  /** The greatest agreed counter of this view. */
  agreed = 0;
  #isWorthALook = false;
  /** Logs with rounds that are not delivered. */
  readonly #waiting = new Set<SenderLog>();

  /** @param self the own rank */
  constructor(logs: readonly SenderLog[], self: number, clock: number) {
    this.#logs = logs;
    this.#self = self;
    this.clock = clock;
  }

  /** The round contains the own proposal, so that the others know it if this member crashes. */
  stamp(): Pick<RoundBody, 'counter' | 'vector'> {
    return { counter: ++this.clock, vector: [] };
  }

  /** Uses the own proposal as the key for now. No number is proposed twice. */
  accept(round: HeldRound): void {
    const counter = round.sender === this.#self ? round.counter : ++this.clock;
    round.key = { counter, proposer: this.#self };
    round.proposal = counter;
    const log = this.#logs[round.sender] as SenderLog;
    log.proposed = round.round;
    this.#waiting.add(log);
  }

  /** The agreed key of the first undecided round of a sender. */
  decide(sender: number, key: Key): void {
    const log = this.#logs[sender] as SenderLog;
    const round = log.get(log.decided + 1);
    invariant(round !== undefined && log.decided < log.proposed, 'a round is proposed before it is agreed on');
    round.key = key;
    log.decided++;
    this.clock = Math.max(this.clock, key.counter);
    this.agreed = Math.max(this.agreed, key.counter);
    this.#isWorthALook = true;
  }

  next(): HeldRound | undefined {
    if (!this.#isWorthALook) return undefined;
    let first: HeldRound | undefined;
    for (const log of this.#waiting) {
      const head = log.get(log.delivered + 1) as HeldRound;
      if (first === undefined || comparePositions(head, first) < 0) first = head;
    }
    const log = first && (this.#logs[first.sender] as SenderLog);
    if (first === undefined || log === undefined || first.round > log.decided) {
      this.#isWorthALook = false;
      return undefined;
    }
    log.delivered++;
    if (log.delivered === log.proposed) this.#waiting.delete(log);
    return first;
  }

  plan(cut: readonly SenderCut[]): readonly HeldRound[] {
    const rounds = this.#logs.flatMap((log, sender) => {
      const { count = 0, firstKey = 1, keys = [] } = cut[sender] ?? {};
      return undelivered(log, count).map((held) => ({ ...held, key: keys[held.round - firstKey] ?? held.key }));
    });
    return rounds.toSorted(comparePositions);
  }
}

/**
 * Like `compareKeys`. Rounds with the same key, which only a flush assigns, are ordered by sender and then by round.
 */
function comparePositions(a: HeldRound, b: HeldRound): number {
  return compareKeys(a.key, b.key) || a.sender - b.sender || a.round - b.round;
}

/**
 * Causal order by vector clocks (Birman, Schiper and Stephenson 1991, §5.1). Each round says which rounds its sender had
 * delivered, and no member delivers it before those. The entry of the sender itself is ignored, because the logs are in FIFO
 * order.
 */
export class CausalOrder implements OrderRule {
  readonly #logs: readonly SenderLog[];
  /** A round was received or delivered since the last search found nothing to deliver. */
  #isWorthALook = false;

  constructor(logs: readonly SenderLog[]) {
    this.#logs = logs;
  }

  stamp(): Pick<RoundBody, 'counter' | 'vector'> {
    return { counter: 0, vector: this.#logs.map(({ delivered }) => delivered) };
  }

  accept({ sender, round }: HeldRound): void {
    const log = this.#logs[sender] as SenderLog;
    log.proposed = log.decided = round;
    this.#isWorthALook = true;
  }

  next(): HeldRound | undefined {
    if (!this.#isWorthALook) return undefined;
    for (const log of this.#logs) {
      if (log.delivered === log.decided) continue;
      const head = log.get(log.delivered + 1) as HeldRound;
      if (!this.#logs.every(({ delivered }, rank) => isMet(head, rank, delivered))) continue;
      log.delivered++;
      return head;
    }
    this.#isWorthALook = false;
    return undefined;
  }

  /**
   * Drops rounds that depend on a message that no survivor has. Their senders and the sender of that message have crashed. All
   * members have the same rounds, so all drop the same ones.
   */
  plan(cut: readonly SenderCut[]): readonly HeldRound[] {
    const marks = this.#logs.map(({ delivered }) => delivered);
    const rounds: HeldRound[] = [];
    for (let found = -1; found !== rounds.length;) {
      found = rounds.length;
      for (const [sender, log] of this.#logs.entries()) {
        while ((marks[sender] as number) < (cut[sender]?.count ?? 0)) {
          const head = log.get((marks[sender] as number) + 1) as HeldRound;
          if (!marks.every((mark, rank) => isMet(head, rank, mark))) break;
          marks[sender] = head.round;
          rounds.push(head);
        }
      }
    }
    return rounds;
  }
}

function isMet({ sender, vector }: HeldRound, rank: number, delivered: number): boolean {
  return rank === sender || delivered >= (vector[rank] ?? 0);
}

/** FIFO order: the rounds of each sender in its own order (Hadzilacos and Toueg 1994, §3.2). */
export function fifoOrder(logs: readonly SenderLog[]): OrderRule {
  let ready: HeldRound[] = [];
  let taken = 0;
  return {
    stamp: () => ({ counter: 0, vector: [] }),
    accept(round) {
      const log = logs[round.sender] as SenderLog;
      log.proposed = log.decided = round.round;
      ready.push(round);
    },
    next() {
      const round = ready[taken];
      if (round === undefined) return undefined;
      taken++;
      if (taken === ready.length) {
        ready = [];
        taken = 0;
      }
      (logs[round.sender] as SenderLog).delivered = round.round;
      return round;
    },
    plan: (cut) => logs.flatMap((log, sender) => undelivered(log, cut[sender]?.count ?? 0)),
  };
}

function undelivered(log: SenderLog, count: number): HeldRound[] {
  const rounds: HeldRound[] = [];
  for (let round = log.delivered + 1; round <= count; round++) rounds.push(log.get(round) as HeldRound);
  return rounds;
}
