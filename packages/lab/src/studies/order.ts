// The study `order` of `grp lab`, which compares FIFO, causal and total order. A study is a lesson that runs the same
// events under several variants (see `LabStudy` in engine/study.ts).
//
// Four simulated members run `@grp/ordering`. ann asks a question, bob answers as soon as he delivers it, and dan sends
// two unrelated messages. The link from ann to cat is slow, so bob's answer reaches cat before ann's question does. The
// report shows each member's "row", which is the sequence of messages that it delivered.
import { decodeMessage, type Order } from '@grp/ordering/internal';
import { createWorld, History, type Host, type World } from '@grp/sim';
import { seededRandom } from '@grp/sim/internal';
import { groupCheckers, type GroupEvent } from '@grp/sim/checkers';
import type { Plan } from '../engine/plan.ts';
import { lastingFault, progressCheckers } from '../engine/progress.ts';
import { addFaults, sinceStart, storyPlan } from '../engine/story.ts';
import { firstMark, firstViolation, type LabStudy, type StudyReport } from '../engine/study.ts';
import { TraceTap, type Described } from '../trace/tap.ts';
import { authorityOf } from '../ordering/authority.ts';
import { OrderingSubject } from '../ordering/subject.ts';

const names = ['ann', 'bob', 'cat', 'dan'];
/** The link from ann to cat is slow, the others are fast. */
const slow = { from: 'ann', to: 'cat' } as const;
const slowMs = 90;
const networkMs = { minMs: 2, maxMs: 8 };
/** How long the members get to form a group, before the trace starts. */
const formMs = 2_000;
/** How long the conversation runs. */
const talkMs = 3_000;
/** How long the members get to recover from the user's last fault. */
const recoverMs = 2_000;
/** A crashed member is removed from the view after this long, as if a failure detector had noticed it. */
const removeMs = 100;

/** Four people talk. In which order does each of them see the messages? */
export const orderStudy: LabStudy = {
  name: 'order',
  question:
    'ann asks a question. bob answers as soon as he sees it, and dan says something unrelated at the same time. Messages from ann to cat are slow. In which order does cat see the messages, and do all four see the same order?',
  explanation:
    "In FIFO order, cat sees bob's answer before ann's question, because only the messages of each single sender keep their order. In causal order, everybody sees the question first, because bob had seen it when he answered. dan's messages are unrelated, so people see them at different places. In total order, all four see the same order. This takes longer: a message waits until its sender has heard from all members.",
  guess: {
    question: 'What does cat see first, and do all four see the same row?',
    options: [
      'the answer before the question, and rows differ',
      'the question before the answer, and rows differ',
      'the question before the answer, and one row for all',
    ],
    answer: ({ violations }) => {
      const broken = new Set(violations.map(({ checker }) => checker));
      return broken.has('causal order') ? 0 : broken.has('total order') ? 1 : 2;
    },
    toldAt: (report) =>
      Math.min(
        firstViolation(report),
        firstMark(report, ({ mark, lane, label }) => mark === 'deliver' && lane === 'cat' && !label.startsWith('dan')),
      ),
  },
  seed: 4,
  variant: 'fifo',
  variants: {
    fifo: 'each sender in its own order',
    causal: 'no answer before what it answers (vector clocks)',
    total: 'one row for all (ISIS: propose, agree)',
  },
  expect: { fifo: ['causal order', 'total order'], causal: ['total order'], total: [] },
  sound: ['total'],
  hidden: ['ack', 'stable'],
  plan: storyPlan,
  isStory: true,
  run: (variant, seed, plan = storyPlan) => talk(variant as Order, seed, plan),
};

/** Runs the conversation with the given ordering guarantee. `plan` holds any faults that the user has added. */
function talk(order: Order, seed: number, plan: Plan): StudyReport {
  const tap = new TraceTap(() => world.now);
  // Check all three orders in every variant, so that the report shows which guarantees the variant lacks.
  const checkers = groupCheckers({ orders: ['fifo', 'causal', 'total'], quorum: 'none', withinMs: 20_000 });
  const history = new History<GroupEvent>({ checkers });
  const rows = new Map<string, string[]>(names.map((name) => [name, []]));
  const delays: number[] = [];
  const sentAt = new Map<string, number>();
  const say = (name: string): void => {
    if (world.state(name) !== 'crashed') world.node(name).send();
  };
  const record = (event: GroupEvent): void => {
    history.record(event);
    // A member's id, such as `ann#1`, is its name and the number of its start. The diagram shows only the name.
    const lane = 'node' in event ? (event.node.split('#')[0] as string) : '';
    if (event.type === 'send') {
      sentAt.set(event.message, event.at);
      tap.mark(lane, 'send', shortId(event.message));
    }
    if (event.type === 'install') tap.mark(lane, 'view', `view ${event.view.id}`);
    if (event.type !== 'deliver') return;
    const label = shortId(event.message);
    rows.get(lane)?.push(label);
    delays.push(event.at - (sentAt.get(event.message) ?? event.at));
    tap.mark(lane, 'deliver', label);
    world.note('deliver', { node: lane, message: event.message });
    // bob answers ann's question as soon as he sees it.
    if (lane === 'bob' && label === 'ann-1') world.at(world.now, () => say('bob'));
  };
  const start = (host: Host): OrderingSubject => {
    const transport: Host['transport'] = (port, options) =>
      tap.datagrams(host.name, host.transport(port, options), describe);
    // `bare` runs the protocol on plain datagrams. Nothing then fragments long messages, hence the large MTU below.
    return new OrderingSubject({ ...host, transport }, { order, below: 'bare', now: () => world.now, record });
  };
  const world = createWorld<OrderingSubject>({ seed, network: { delay: networkMs, mtuBytes: 65_535 }, start });
  const authority = formGroup(world, seed);
  const startsAt = world.now;
  const crash = (name: string): void => {
    const { id } = world.node(name).member;
    history.record({ type: 'crash', at: world.now, node: id });
    world.crash(name, 'host');
    world.at(world.now + removeMs, () => authority.change({ remove: [id] }));
  };
  const lastFaultAt = addFaults(plan, { world, tap, delay, crash });
  say('ann');
  say('dan');
  world.at(startsAt + 30, () => say('dan'));
  world.runFor(Math.max(talkMs, lastFaultAt + recoverMs - startsAt));
  const unchecked = lastingFault(world, plan.steps);
  if (unchecked === undefined) history.record({ type: 'calm', at: world.now });
  world.runFor(1_000);
  const violations = history
    .finish()
    .filter(({ checker }) => unchecked === undefined || !progressCheckers.includes(checker));
  const seen = names.map((name) => (rows.get(name) ?? []).join(' ') || 'nothing');
  return {
    variant: order,
    seed,
    traceHash: world.traceHash(),
    violations: sinceStart(violations, startsAt).map(withShortNames),
    unchecked,
    facts: [
      ...names.map((name, index) => ({ what: `${name} sees`, value: seen[index] as string })),
      { what: 'different rows (1: all are equal)', value: String(new Set(seen).size) },
      {
        what: 'longest wait from saying to seeing',
        value: delays.length === 0 ? 'nobody sees anything' : `${Math.round(Math.max(...delays))} ms`,
      },
    ],
    trace: tap.trace(`order, ${order}, seed ${seed}`, startsAt),
  };
}

/** Returns the original delay of a link. */
function delay(from: string, to: string): typeof networkMs {
  return from === slow.from && to === slow.to ? { minMs: slowMs, maxMs: slowMs } : networkMs;
}

/** Starts the four members and lets them form a group. Returns the authority that issues its views. */
function formGroup(world: World<OrderingSubject>, seed: number): ReturnType<typeof authorityOf> {
  for (const name of names) world.addNode(name);
  world.network.set({ delay: slowMs }, slow);
  // The ordering protocol doesn't decide on views itself. The simulated "authority" sends them to the members.
  const authority = authorityOf(world, seededRandom(seed).fork('authority'));
  authority.change({ add: names.map((name) => world.node(name).member) });
  world.runFor(formMs);
  return authority;
}

/** Rewrites the ids in a violation to the short names that the diagram shows. */
function withShortNames(violation: StudyReport['violations'][number]): StudyReport['violations'][number] {
  const message = violation.message.replaceAll(/(\w+)#\d+:(\d+)/g, '$1-$2').replaceAll(/(\w+)#\d+/g, '$1');
  return { ...violation, message, node: violation.node?.split('#')[0] };
}

/** Shortens a message id for the diagram. `ann#1:2`, the second message of ann, becomes `ann-2`. */
function shortId(message: string): string {
  const [sender = '', count = ''] = message.split(':');
  return `${sender.split('#')[0] ?? ''}-${count}`;
}

function describe(bytes: Uint8Array): Described {
  const message = decodeMessage(bytes);
  const { type: kind } = message;
  if (message.type !== 'data') return { kind, label: kind };
  const texts = message.payloads.map((payload) => shortId(new TextDecoder().decode(payload)));
  return { kind, label: texts.join(' ') };
}
