// The study `quorum` of `grp lab`, which shows that overlapping read and write quorums (W + R > N) are not enough for
// linearizability. A study is a lesson that runs the same events under several variants (see `LabStudy` in
// engine/study.ts).
//
// The file implements its own small replicated register, `Copies`. A single writer sends each version to all N replicas
// and waits for W acknowledgements. A reader asks all replicas, waits for R responses and returns the newest version.
// In the variant `write-back`, the reader first stores that version on W replicas, as in the algorithm of Attiya,
// Bar-Noy and Dolev (1995).
//
// The delays are chosen to expose the anomaly. The new value reaches r1 almost immediately, r2 after 300 ms and r3
// after 1,200 ms. With W = R = 2, ann reads at 50 ms from r1 and r2, and gets the new value. ben reads at 150 ms from
// r3 and r2, and gets the old value, although ann's read has already finished.
//
// A run returns "facts", which are labelled results for the user to read, and a trace for the space-time diagram. The
// `tap` records that trace: the messages, and "marks" for other events. The result of a read or write is a `state`
// mark, because the page expects the `deliver` marks of all processes to form one order. The events are scripted in
// `run` (`isStory`), so the user's "plan" only adds faults and changes N, W or R.
import type { Address } from '@grp/core';
import { createWorld, OperationHistory, TypedMessages, type Host, type TypedTransport, type World } from '@grp/sim';
import { checkLinearizability, registerModel } from '@grp/sim/checkers';
import type { Plan } from '../engine/plan.ts';
import { addFaults, sinceStart, storyPlan } from '../engine/story.ts';
import { factOf, firstMark, type LabStudy, type StudyReport } from '../engine/study.ts';
import { TraceTap, type Described } from '../trace/tap.ts';

const port = 7_960;

interface Rules {
  /** How many acknowledgements a write waits for. */
  readonly w: number;
  /** How many responses a read waits for. */
  readonly r: number;
  /** Whether a reader writes the value back to W replicas before it returns that value. */
  readonly writesBack: boolean;
}

const rules: Readonly<Record<string, Rules>> = {
  w1r1: { w: 1, r: 1, writesBack: false },
  w2r1: { w: 2, r: 1, writesBack: false },
  w2r2: { w: 2, r: 2, writesBack: false },
  'write-back': { w: 2, r: 2, writesBack: true },
};

interface Versioned {
  readonly version: number;
  readonly value: string;
}

// `held` is the version to store in a `put`, and the replica's stored version in a `get-ack`.
type QuorumRequest = { readonly type: 'get' } | { readonly type: 'put'; readonly held: Versioned };
type QuorumResponse = { readonly type: 'put-ack' } | { readonly type: 'get-ack'; readonly held: Versioned };
/** A response repeats the `id` of its request. */
type Message = (QuorumRequest | QuorumResponse) & { readonly id: number };

/** The default plan. `founders` is the number of replicas. The user's plan can change it, and can override W and R. */
const copiesPlan: Plan = { ...storyPlan, founders: 3 };
/** For each client, the delay to its farthest replica and to the replicas in between. The nearest takes `nearMs`. */
const farMs: Readonly<Record<string, readonly [middle: number, far: number]>> = {
  writer: [300, 1_200],
  ann: [12, 60],
  ben: [12, 60],
};
const nearMs = { minMs: 2, maxMs: 3 };

/** How many replicas must confirm, so that no reader gets an old value? */
export const quorumStudy: LabStudy = {
  name: 'quorum',
  question:
    'A value has three replicas. A writer sends each new version to all replicas and waits for W confirmations. A reader asks all replicas, waits for R responses and takes the newest version. The writer is near r1 and far from r3, ann is near r1, and ben is near r3. For which W and R does ben read an old value? Is W + R > 3 enough?',
  explanation:
    'With W = 1 and R = 1, only r1 has confirmed the write, and ben then reads the old value from r3. W = 2 and R = 1 is no better, because the one response may come from the replica that has not confirmed. With W + R > 3, every read sees the last confirmed write. But W = 2 and R = 2 still has a problem while a write is under way: ann reads the new value, and after her ben reads the old one from r2 and r3. No order of the operations explains this. So a reader must first make sure that a majority has the value that it returns (Attiya, Bar-Noy and Dolev 1995). The file store of grp does it differently: a log gives each version its number, and readers ask the log for the latest version.',
  guess: {
    question: 'What does ben read, 150 ms and 650 ms after the write began?',
    options: ['old, and still old', 'old, then new', 'new, and still new'],
    answer: (report) => {
      const reads = [factOf(report, 'ben reads, 150 ms'), factOf(report, 'ben reads, 650 ms')];
      // The number of new values is also the index into `options`.
      return reads.filter((value) => value === 'new').length;
    },
    // The diagram gives the answer away when ben's first read returns.
    toldAt: (report) => firstMark(report, ({ mark, lane }) => mark === 'state' && lane === 'ben'),
  },
  seed: 1,
  variant: 'w2r2',
  variants: {
    w1r1: 'one confirms, one is asked',
    w2r1: 'two confirm, one is asked',
    w2r2: 'two confirm, two are asked: W + R > N',
    'write-back': 'the same, and readers write back what they return',
  },
  // The checks that should fail in each variant.
  expect: { w1r1: ['linearizability'], w2r1: ['linearizability'], w2r2: ['linearizability'], 'write-back': [] },
  // The user can choose quorums that don't overlap.
  sound: [],
  hidden: [],
  plan: copiesPlan,
  isStory: true,
  run,
};

/** Simulates the replicas of one value, together with the writer and the two readers. */
class Copies {
  readonly world: World<Host>;
  readonly tap = new TraceTap(() => this.world.now);
  readonly history = new OperationHistory(() => this.world.now);
  readonly facts: { readonly what: string; readonly value: string }[] = [];
  readonly #rules: Rules;
  readonly #replicas: readonly string[];
  /** The version that each replica stores. Clients have no entry. */
  readonly #held = new Map<string, Versioned>();
  /** The response handler of each request, by id. Entries are never removed, so the size yields the next id. */
  readonly #waiting = new Map<number, (message: Message) => void>();
  readonly #wires = new Map<string, TypedTransport<Message>>();

  constructor(seed: number, quorumRules: Rules, replicaCount: number) {
    this.#rules = quorumRules;
    this.#replicas = Array.from({ length: replicaCount }, (_, index) => `r${index + 1}`);
    const bus = new TypedMessages<Message>();
    const start = (host: Host): Host => {
      const wire = this.tap.messages(host.name, bus.over(host.transport(port)), describe);
      wire.onReceive((from, message) => this.#receive(host.name, from, message));
      this.#wires.set(host.name, wire);
      return host;
    };
    this.world = createWorld<Host>({ seed, start });
    for (const name of ['writer', ...this.#replicas, 'ann', 'ben']) this.world.addNode(name);
    for (const name of this.#replicas) this.#held.set(name, { version: 0, value: 'nothing' });
    const { network, names } = this.world;
    network.set({ delay: nearMs });
    for (const from of names) for (const to of names) network.set({ delay: this.delay(from, to) }, { from, to });
  }

  /**
   * Returns the one-way delay of a link. The writer and ann are near the first replica, and ben is near the last one.
   * Only requests are slow: a response always takes `nearMs`.
   */
  delay(from: string, to: string): { readonly minMs: number; readonly maxMs: number } {
    const replicaIndex = this.#replicas.indexOf(to);
    const last = this.#replicas.length - 1;
    const distance = from === 'ben' ? last - replicaIndex : replicaIndex;
    if (replicaIndex === -1 || distance === 0 || !Object.hasOwn(farMs, from)) return nearMs;
    const [middle, far] = farMs[from] as readonly [number, number];
    const ms = distance === last ? far : middle;
    return { minMs: ms, maxMs: ms + 5 };
  }

  write(held: Versioned): void {
    const since = this.world.now;
    const operation = this.history.begin({ process: 'writer', f: 'write', key: 'x', value: held.value });
    this.tap.mark('writer', 'send', `write ${held.value}`);
    this.#put('writer', held, () => {
      operation.ok();
      this.tap.mark('writer', 'state', 'confirmed');
      const value = `${Math.round(this.world.now - since)} ms`;
      // Version 1 only sets up the old value, before the trace starts.
      if (held.version > 1) this.facts.push({ what: 'confirmed to the writer after', value });
    });
  }

  /**
   * Starts a read, and adds its result to `facts` when it completes.
   * @param sinceMs how long ago the last write began, for the text of that fact
   */
  read(reader: string, sinceMs: number): void {
    const operation = this.history.begin({ process: reader, f: 'read', key: 'x' });
    const responses: Versioned[] = [];
    this.tap.mark(reader, 'send', 'read');
    const end = ({ value }: Versioned): void => {
      operation.ok(value);
      this.tap.mark(reader, 'state', value);
      this.facts.push({ what: `${reader} reads, ${sinceMs} ms after the write began`, value });
    };
    this.#ask(reader, { type: 'get' }, (message) => {
      if (message.type === 'get-ack') responses.push(message.held);
      if (message.type !== 'get-ack' || responses.length !== this.#rules.r) return;
      const latest = responses.toSorted((a, b) => b.version - a.version)[0] as Versioned;
      if (this.#rules.writesBack) this.#put(reader, latest, () => end(latest));
      else end(latest);
    });
  }

  /** Sends a version to all replicas, and calls `done` when W of them have acknowledged it. */
  #put(from: string, held: Versioned, done: () => void): void {
    let count = 0;
    this.#ask(from, { type: 'put', held }, () => {
      if (++count === this.#rules.w) done();
    });
  }

  /** Sends a request to all replicas, and calls `onResponse` for each response. */
  #ask(from: string, request: QuorumRequest, onResponse: (message: Message) => void): void {
    const id = this.#waiting.size + 1;
    this.#waiting.set(id, onResponse);
    if (this.world.state(from) === 'crashed') return;
    for (const replica of this.#replicas) {
      this.#wires.get(from)?.send(this.world.address(replica, port), { id, ...request });
    }
  }

  /** Handles a message at any node. A client passes it to the request's handler, and a replica responds to it. */
  #receive(name: string, from: Address, message: Message): void {
    const own = this.#held.get(name);
    const { id } = message;
    if (own === undefined) this.#waiting.get(id)?.(message);
    else if (message.type === 'get') this.#wires.get(name)?.send(from, { type: 'get-ack', id, held: own });
    else if (message.type === 'put') {
      if (message.held.version > own.version) {
        this.#held.set(name, message.held);
        this.tap.mark(name, 'state', message.held.value);
      }
      this.#wires.get(name)?.send(from, { type: 'put-ack', id });
    }
  }
}

/** Writes the old value, then starts to write the new one, and lets ann and ben read while that write spreads. */
function run(variant: string, seed: number, plan = copiesPlan): StudyReport {
  const copies = new Copies(seed, { ...(rules[variant] as Rules), ...plan.quorum }, plan.founders);
  const { world, tap, history, facts } = copies;
  copies.write({ version: 1, value: 'old' });
  world.runFor(2_000);

  const startsAt = world.now;
  addFaults(plan, { world, tap, delay: (from, to) => copies.delay(from, to) });
  copies.write({ version: 2, value: 'new' });
  world.runFor(50);
  copies.read('ann', 50);
  world.runFor(100);
  copies.read('ben', 150);
  world.runFor(500);
  copies.read('ben', 650);
  world.runFor(2_000);

  const operations = history.all();
  // Rewrites the checker's message to name the offending read, with times as the diagram shows them.
  const explain = (violation: StudyReport['violations'][number]): StudyReport['violations'][number] => {
    const read = operations.find((one) => one.return !== null && one.return - startsAt === violation.at);
    if (read === undefined) return violation;
    const from = Math.round(read.call - startsAt);
    const to = Math.round(violation.at ?? 0);
    const message = `${read.process} reads “${String(read.out)}” between ${from} and ${to} ms. No order of the reads and writes explains that.`;
    return { ...violation, message, node: read.process };
  };
  const { violations } = checkLinearizability(operations, registerModel, {});
  return {
    variant,
    seed,
    traceHash: world.traceHash(),
    violations: sinceStart(violations, startsAt).map(explain),
    facts,
    trace: { ...tap.trace(`quorum, ${variant}, seed ${seed}`, startsAt), operations },
  };
}

/** Returns how the diagram labels a message. */
function describe(message: Message): Described {
  const { type: kind } = message;
  return { kind, label: 'held' in message ? `${kind} ${message.held.value}` : kind };
}
