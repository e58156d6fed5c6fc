// Checkers for the guarantees of view-synchronous group communication. A test records what each member sends, delivers
// and installs, and `groupCheckers` returns one checker for each property that these events must satisfy.
//
// A "view" is a numbered list of the members, and a "process" is one membership of a node: a node that is excluded and
// joins again is a new process. A joiner may receive a "state", a snapshot that replaces the earlier messages. The
// `calm` event marks the end of all faults. The checkers number the events as they see them, and call that number an
// event's "order". In contrast, `sequence` is the number that the protocol gave to a message. The events and the shared
// bookkeeping are in group-history.ts.
//
// The checkers are independent of each other. Each one passes up to two functions to `Findings.checker`: the first sees
// every event in order, and the second runs at the end, for violations that only the whole run can show. Most checkers
// track the processes in a `Participants` object, where `own` is the checker's data about one process. `end` says how
// the process ended (`crash`, `leave` or `exclude`), and `endedAt` says when, or is Infinity while it is alive.
//
// With `agreed` delivery, what a process delivers just before it crashes or is excluded may differ from what the
// survivors deliver. Four checkers therefore receive deliveries and states through the filter `confirmed`. It holds
// them back until the process installs its next view, and drops them if the process crashes or is excluded first. At
// the end of the run, it releases those of the processes in the latest view, and of some that left after the faults.
// With `safe` delivery, it passes everything on immediately.
import type { Millis } from '@grp/core';
import { checkOptions, is } from '@grp/core/internal';
import { warnOfNothingChecked } from '../warnings.ts';
import { Findings, type Checker } from '../history.ts';
import {
  confirmed,
  firstMissing,
  Participants,
  DeliveriesByView,
  Sends,
  type DeliverEvent,
  type GroupDelivery,
  type GroupEvent,
  type GroupGuarantees,
  type GroupView,
  type InstallEvent,
  type Participant,
  type ProcessViews,
  type SenderLog,
  type SendEvent,
  type Sent,
  type ViewDeliveries,
} from './group-history.ts';
import { durability } from './group-receipts.ts';

/** The guarantees of a group that the checkers test. */
export interface GroupCheckersOptions {
  /**
   * The protocol's delivery guarantee (default `agreed`). With `safe`, even a member that crashes must not deliver a
   * message that the survivors do not deliver.
   */
  readonly delivery?: GroupDelivery;
  /** The message orders that the protocol guarantees (default: all three). */
  readonly orders?: readonly ('fifo' | 'causal' | 'total')[];
  /**
   * With `majority` (the default), each view must contain a majority of the previous view. Use `none` if any member may
   * continue alone, as it may with a perfect failure detector.
   */
  readonly quorum?: 'majority' | 'none';
  /** How soon after the `calm` event all live members must be in the same view, in virtual ms (default 30,000). */
  readonly withinMs?: Millis;
}

/**
 * Returns one checker for each property of view-synchronous group communication, named as in the literature (Chockler,
 * Keidar, Vitenberg 2001; Défago, Schiper, Urbán 2004). Each checker reports at most its first 20 violations. The run
 * must include a `calm` event, which marks the end of all faults.
 * @example
 * const history = new History<GroupEvent>({ checkers: groupCheckers({ delivery: 'safe' }) });
 * history.record({ type: 'send', at: world.now, node: 'n1', message: 'n1:1' });
 * history.finish(); // violations
 */
export function groupCheckers(options: GroupCheckersOptions = {}): readonly Checker<GroupEvent>[] {
  const checked = checkOptions('groupCheckers', options, {
    delivery: is.oneOf('agreed', 'safe'),
    orders: is.listOf(is.oneOf('fifo', 'causal', 'total')),
    quorum: is.oneOf('majority', 'none'),
    withinMs: is.duration,
  });
  const { delivery = 'agreed', orders = ['fifo', 'causal', 'total'], quorum = 'majority', withinMs = 30_000 } = checked;

  return [
    integrity(),
    validity(),
    virtualSynchrony(),
    ...(delivery === 'safe' ? [uniformAgreement()] : []),
    ...(orders.includes('total') ? [totalOrder({ delivery, withinMs }), noGaps()] : []),
    ...(orders.includes('fifo') ? [fifoOrder()] : []),
    ...(orders.includes('causal') ? [causalOrder()] : []),
    sameViewDelivery({ delivery, withinMs }),
    viewAgreement(),
    ...(quorum === 'majority' ? [primaryUniqueness(), durability({ delivery, withinMs })] : []),
    stateCut({ delivery, withinMs }),
    singleLeader(),
    groupLiveness({ withinMs }),
  ];
}

/**
 * Integrity: a process delivers each message at most once, and only if it was sent, with the right sender and the same
 * bytes.
 */
function integrity(): Checker<GroupEvent> {
  const findings = new Findings('integrity');
  const sent = new Map<string, SendEvent>();
  const participants = new Participants(() => new Set<string>());

  function deliver(event: DeliverEvent): void {
    const { node, message, sender, payload } = event;
    const { own: delivered } = participants.of(node);
    if (delivered.has(message)) findings.add(`${node} delivered ${message} twice.`, event);
    delivered.add(message);
    const origin = sent.get(message);
    if (origin === undefined) findings.add(`${node} delivered ${message}, which nobody had sent.`, event);
    else if (origin.node !== sender) {
      findings.add(`${node} delivered ${message} as if from ${sender}; ${origin.node} sent it.`, event);
    } else if (origin.payload !== payload && origin.payload !== undefined && payload !== undefined) {
      findings.add(`${node} delivered ${message} with other bytes than ${sender} had sent.`, event);
    }
  }

  return findings.checker((event) => {
    if (event.type === 'send') {
      if (sent.has(event.message)) findings.add(`${event.message} was sent twice.`, event);
      sent.set(event.message, event);
    } else if (event.type === 'deliver') deliver(event);
    participants.note(event);
  });
}

/** Validity (self-delivery): every process that is alive at the end has delivered all the messages that it sent. */
function validity(): Checker<GroupEvent> {
  const findings = new Findings('validity');
  const participants = new Participants(() => new Set<string>());
  return findings.checker(
    (event) => {
      if (event.type === 'send') participants.of(event.node).own.add(event.message);
      else if (event.type === 'deliver' && event.sender === event.node) {
        participants.of(event.node).own.delete(event.message);
      }
      participants.note(event);
    },
    () => {
      for (const { node, own: undelivered } of participants.living) {
        const [first] = undelivered;
        if (first === undefined) continue;
        const more = undelivered.size > 1 ? `, nor ${undelivered.size - 1} more of its own` : '';
        findings.add(`${node} sent ${first} and never delivered it itself${more}.`, { node });
      }
    },
  );
}

/** The processes that made the same transition from one view to the next. */
interface Together {
  /** The first of these processes. Violations name it as the representative of all of them. */
  readonly participant: Participant<ProcessViews>;
  /** Every message that any of them delivered in the old view. */
  readonly union: Map<string, DeliverEvent>;
}

/**
 * Virtual synchrony (agreement): processes that move together from one view to the next have delivered the same
 * messages in the old view (Birman and Joseph 1987; Chockler, Keidar, Vitenberg 2001, §4.1). If the faults have ended,
 * the same applies to live processes that are in the same view at the end of the run.
 */
function virtualSynchrony(): Checker<GroupEvent> {
  const findings = new Findings('virtual synchrony');
  const byView = new DeliveriesByView();
  /** The transitions seen so far, by the old and the new view. */
  const together = new Map<string, Together>();

  /**
   * Compares a process's deliveries in one view with those of the processes that also went on to the view `next`, or
   * stayed until the `end` of the run. `firstMissing` excuses a message that the process received as part of a state.
   */
  function compare(participant: Participant<ProcessViews>, inView: ViewDeliveries, next: number | 'end'): void {
    const key = `${inView.view} ${next}`;
    const known = together.get(key);
    if (known === undefined) {
      together.set(key, { participant, union: new Map(inView.delivered) });
      return;
    }
    const { participant: other, union } = known;

    // The report reads "a and b went together from view 3 to view 4, and in view 3 only a delivered m; …", or
    // "a and b were in view 3 at the end, and only a delivered m; …".
    const how = next === 'end' ? 'were in' : `went together from view ${inView.view} to view ${next}, and in`;
    const report = (has: Participant<ProcessViews>, lacks: Participant<ProcessViews>, event: DeliverEvent): void =>
      findings.add(
        `${other.node} and ${participant.node} ${how} view ${inView.view}${next === 'end' ? ' at the end, and' : ''} only ` +
          `${has.node} delivered ${event.message}; ${lacks.node} never did there.`,
        { at: event.at, node: lacks.node },
      );

    const missing = firstMissing(participant, inView, union);
    if (missing !== undefined) report(other, participant, missing);
    const extra = firstMissing(other, { view: inView.view, delivered: union }, inView.delivered);
    if (extra !== undefined) report(participant, other, extra);
    for (const [message, event] of inView.delivered) union.set(message, event);
  }

  return findings.checker(
    (event) => byView.observe(event),
    () => {
      for (const participant of byView.participants.all) {
        const { views } = participant.own;
        for (const [index, inView] of views.entries()) {
          const next = views[index + 1]?.view;
          if (next !== undefined) compare(participant, inView, next);
          else if (byView.isCalm && participant.end === undefined) compare(participant, inView, 'end');
        }
      }
    },
  );
}

/**
 * Uniform agreement (the guarantee of `safe` delivery): if any process delivers a message in a view, even a process
 * that then crashes, all processes that survive this view deliver it too.
 */
function uniformAgreement(): Checker<GroupEvent> {
  const findings = new Findings('uniform agreement');
  const byView = new DeliveriesByView();
  return findings.checker(
    (event) => byView.observe(event),
    () => {
      const deliveredByAnyone = new Map<number, Map<string, DeliverEvent>>();
      for (const { own } of byView.participants.all) {
        for (const { view, delivered } of own.views) {
          const union = deliveredByAnyone.get(view) ?? new Map<string, DeliverEvent>();
          for (const [message, event] of delivered) if (!union.has(message)) union.set(message, event);
          deliveredByAnyone.set(view, union);
        }
      }

      for (const participant of byView.participants.all) {
        for (const [index, inView] of participant.own.views.entries()) {
          const isLast = index === participant.own.views.length - 1;
          // A process is only known to have survived its last view if the faults have ended and it is still alive.
          if (isLast && (participant.end !== undefined || !byView.isCalm)) continue;
          const missing = firstMissing(participant, inView, deliveredByAnyone.get(inView.view) ?? new Map());
          if (missing === undefined) continue;
          const { message, node, at } = missing;
          const how = isLast ? 'was in it to the end' : 'left it alive';
          findings.add(
            `${node} delivered ${message} in view ${inView.view}; ${participant.node} ${how} and never did.`,
            {
              at,
              node: participant.node,
            },
          );
        }
      }
    },
  );
}

/** A process that has delivered a certain message, and the message's position among that process's deliveries. */
interface Holder {
  readonly participant: Participant<unknown>;
  readonly position: number;
}

/** The last message that two processes have both delivered. */
interface Pair {
  /** The message's position at each of the two processes, or -1 while they have no message in common. */
  readonly furthest: [atLowerIndex: number, atHigherIndex: number];
  /** The message's id. */
  last: string;
  /** Whether a violation has been reported for this pair. Only the first is reported. */
  isBroken: boolean;
}

/**
 * Total order: if two processes both deliver two messages, they deliver them in the same order, and no sequence number
 * is used for two messages (Défago, Schiper, Urbán 2004, §2.3). With `agreed` delivery, the last view of a crashed or
 * excluded process is exempt.
 */
function totalOrder(guarantees: GroupGuarantees): Checker<GroupEvent> {
  const findings = new Findings('total order');
  /** How many messages each process has delivered, by `Participant.index`. */
  const positions: number[] = [];
  /** The processes that have delivered each message, by message id. */
  const holders = new Map<string, Holder[]>();
  const bySequence = new Map<number, DeliverEvent>();
  const pairs = new Map<number, Pair>();

  function pairOf({ index: a }: Participant<unknown>, { index: b }: Participant<unknown>): Pair {
    // Pack both indexes into one number. This assumes that a run has at most 2²⁰ processes.
    const key = Math.min(a, b) * 0x10_0000 + Math.max(a, b);
    let pair = pairs.get(key);
    if (pair === undefined) {
      pair = { furthest: [-1, -1], last: '', isBroken: false };
      pairs.set(key, pair);
    }
    return pair;
  }

  /**
   * Checks a message that `mine` has just delivered, and that `theirs` delivered earlier. At `mine`, it comes after
   * every message that the two have in common, so it must come after them at `theirs` too. Comparing it with the last
   * common message is enough.
   */
  function compare(mine: Holder, theirs: Holder, event: DeliverEvent): void {
    const pair = pairOf(mine.participant, theirs.participant);
    if (pair.isBroken) return;
    const [my, their] = mine.participant.index < theirs.participant.index ? ([0, 1] as const) : ([1, 0] as const);
    if (theirs.position < pair.furthest[their]) {
      pair.isBroken = true;
      const { message } = event;
      const me = mine.participant.node;
      const other = theirs.participant.node;
      findings.add(
        `${me} delivered ${pair.last} before ${message} (its number ${mine.position + 1}), and ${other} ${message} ` +
          `(its number ${theirs.position + 1}) before ${pair.last}.`,
        event,
      );
      return;
    }
    pair.furthest[my] = mine.position;
    pair.furthest[their] = theirs.position;
    pair.last = event.message;
  }

  /** Checks that no other message has been delivered with the same sequence number. */
  function checkSequence(event: DeliverEvent): void {
    const { sequence, message, node } = event;
    if (sequence === undefined) return;
    const first = bySequence.get(sequence);
    if (first === undefined) bySequence.set(sequence, event);
    else if (first.message !== message) {
      findings.add(`Place ${sequence} is ${first.message} at ${first.node} and ${message} at ${node}.`, event);
    }
  }

  const { observe, finish } = confirmed(guarantees, (participant, event) => {
    if (event.type !== 'deliver') return;
    checkSequence(event);
    const position = positions[participant.index] ?? 0;
    positions[participant.index] = position + 1;
    const mine = { participant, position };
    const others = holders.get(event.message);
    if (others === undefined) {
      holders.set(event.message, [mine]);
      return;
    }
    // Ignore a duplicate delivery, which `integrity` reports.
    if (others.some((other) => other.participant === participant)) return;
    for (const theirs of others) compare(mine, theirs, event);
    others.push(mine);
  });

  return findings.checker(observe, finish);
}

/**
 * No gaps: each process delivers consecutive sequence numbers. After it has received a state, it continues right after
 * the last message in that state. Views may be numbered in the same sequence. Events without a number are ignored.
 */
function noGaps(): Checker<GroupEvent> {
  const findings = new Findings('no gaps');
  const participants = new Participants<{ next: number | undefined }>(() => ({ next: undefined }));
  return findings.checker((event) => {
    if (event.type === 'state') participants.of(event.node).own.next = event.sequence + 1;
    else if ((event.type === 'deliver' || event.type === 'install') && event.sequence !== undefined) {
      const { own } = participants.of(event.node);
      const { node, sequence, type } = event;
      const what = type === 'deliver' ? event.message : `view ${event.view.id}`;
      if (own.next !== undefined && own.next !== sequence) {
        findings.add(`${node} came to ${what} at place ${sequence}; ${own.next} was the next.`, event);
      }
      own.next = sequence + 1;
    }
    participants.note(event);
  });
}

/**
 * Builds a checker that compares each delivery with the order in which messages were sent. `problem` receives the
 * delivery, the message and the log of the delivering process. It returns the text of a violation, or undefined.
 * - `sent.index` is the message's position among the messages of its sender.
 * - `sent.past` is its causal past: the latest message of each process that the sender had delivered before sending it.
 *   It is valid only with `keepsPast`, which costs a copy of a map for each message.
 * - `own.delivered` holds the latest message of each sender that the process had delivered before this one.
 * - `own.since` is when the process joined: the order of its last `state` event, or else of its first `install`.
 */
function orderOfSends(
  property: string,
  { keepsPast }: { readonly keepsPast: boolean },
  problem: (event: DeliverEvent, sent: Sent, own: SenderLog) => string | undefined,
): Checker<GroupEvent> {
  const findings = new Findings(property);
  const sends = new Sends(keepsPast);
  return findings.checker((event) => {
    if (event.type === 'deliver') {
      const sent = sends.find(event.message);
      const text = sent && problem(event, sent, sends.participants.of(event.node).own);
      if (text !== undefined) findings.add(text, event);
    }
    sends.observe(event);
  });
}

/**
 * FIFO order: every member delivers the messages of one sender in the order in which they were sent, without gaps
 * (Hadzilacos and Toueg 1994, §3.1). A member may skip messages that were sent before it joined.
 */
function fifoOrder(): Checker<GroupEvent> {
  return orderOfSends('FIFO order', { keepsPast: false }, ({ node, message, sender: name }, sent, own) => {
    const { sender, index } = sent;
    const last = own.delivered.get(sender);
    const before = sender.own.sent[index - 1];
    if (last !== undefined && last.index > index) {
      return `${node} delivered ${message} after ${last.message}, which ${name} sent later.`;
    }
    // Accept a duplicate (which `integrity` reports), the next message in order, and the sender's first message.
    if (last === sent || last === before || before === undefined) return undefined;
    // A joiner may begin in the middle of a sender's messages, if the previous message was sent before it joined.
    if (last === undefined && before.order <= own.since) return undefined;
    return `${node} delivered ${message} of ${name} without ${before.message}, which came before.`;
  });
}

/**
 * Causal order: if a process delivers message A and then sends message B, every member delivers A before B (Birman,
 * Schiper, Stephenson 1991). A member may skip A if it was sent before the member joined. The order among the messages
 * of one sender is left to `fifoOrder`.
 */
function causalOrder(): Checker<GroupEvent> {
  return orderOfSends('causal order', { keepsPast: true }, ({ node, message, sender }, { past }, own) => {
    for (const [origin, needed] of past) {
      if (needed.order >= own.since && (own.delivered.get(origin)?.index ?? -1) < needed.index) {
        return `${node} delivered ${message} before ${needed.message}, which ${sender} had delivered when it sent ${message}.`;
      }
    }
    return undefined;
  });
}

/**
 * Same-view delivery: all processes that deliver a message deliver it in the same view (Chockler, Keidar, Vitenberg
 * 2001, property 4.3). Also, the view that a delivery names must be the view that the process last installed.
 */
function sameViewDelivery(guarantees: GroupGuarantees): Checker<GroupEvent> {
  const findings = new Findings('same-view delivery');
  const participants = new Participants(() => undefined);
  const first = new Map<string, DeliverEvent>();
  const { observe, finish } = confirmed(guarantees, (_participant, event) => {
    if (event.type !== 'deliver') return;
    const { message, node, view } = event;
    const known = first.get(message);
    if (known === undefined) first.set(message, event);
    else if (known.view !== view) {
      findings.add(`${message} was delivered in view ${known.view} at ${known.node} and in ${view} at ${node}.`, event);
    }
  });
  return findings.checker((event) => {
    if (event.type === 'deliver') {
      const current = participants.of(event.node).view;
      if (current !== undefined && current.id !== event.view) {
        const { node, message, view } = event;
        findings.add(`${node} delivered ${message} as of view ${view} while in view ${current.id}.`, event);
      }
    }
    observe(event);
    participants.note(event);
  }, finish);
}

/**
 * View agreement (Chockler, Keidar, Vitenberg 2001, §3):
 * - Views with the same id have the same members in the same order.
 * - Each process installs views with increasing ids, and is a member of each view that it installs.
 * - A process delivers no message before its first view.
 */
function viewAgreement(): Checker<GroupEvent> {
  const findings = new Findings('view agreement');
  const participants = new Participants(() => undefined);
  const views = new Map<number, GroupView & { readonly node: string }>();

  function install(event: InstallEvent): void {
    const { node, view } = event;
    const { id, members } = view;
    const before = participants.of(node).view;
    if (before !== undefined && before.id >= id) {
      findings.add(`${node} installed view ${id} after ${before.id}.`, event);
    }
    if (!members.includes(node)) {
      findings.add(`${node} installed view ${id} of ${members.join(', ')}, without itself.`, event);
    }
    const known = views.get(id);
    if (known === undefined) views.set(id, { ...view, node });
    else if (known.members.join() !== members.join()) {
      findings.add(
        `View ${id} is ${known.members.join(', ')} at ${known.node} and ${members.join(', ')} at ${node}.`,
        event,
      );
    }
  }

  return findings.checker((event) => {
    if (event.type === 'install') install(event);
    else if (event.type === 'deliver' && participants.of(event.node).view === undefined) {
      findings.add(`${event.node} delivered ${event.message} before its first view.`, event);
    }
    participants.note(event);
  });
}

/**
 * Primary uniqueness (no split brain): the group is founded only once, and every view contains a majority of the
 * members of the previous view. A member that has asked to leave is counted towards that majority.
 */
function primaryUniqueness(): Checker<GroupEvent> {
  const findings = new Findings('primary uniqueness');
  const participants = new Participants(() => undefined);
  const leftAt = new Map<string, Millis>();
  /** The last view that each node installed. Unlike `Participant.view`, it survives an exclusion. */
  const lastViews = new Map<string, GroupView>();
  /** The first installation of each view, by view id. */
  const firstInstalls = new Map<number, InstallEvent>();
  /** The views that founded a group, or that a member entered from another view. `checkViewsOfJoiners` skips them. */
  const connected = new Set<number>();
  /** The transitions between two views that have been checked, so that each is reported only once. */
  const judged = new Set<string>();
  let founding: InstallEvent | undefined;

  /** Counts the members of `before` that are in the new view, or had asked to leave by the time it was installed. */
  function keptCount(before: GroupView, { view, at }: InstallEvent): number {
    const hasLeft = (member: string): boolean => (leftAt.get(member) ?? Infinity) <= at;
    return before.members.filter((member) => view.members.includes(member) || hasLeft(member)).length;
  }

  /** Checks that a member's step from the view `before` to its next view keeps a majority of `before`. */
  function enterView(before: GroupView, event: InstallEvent): void {
    const { id, members } = before;
    const { node, view } = event;
    const step = `${id} ${view.id}`;
    if (id === view.id || judged.has(step)) return;
    judged.add(step);
    connected.add(view.id);
    const kept = keptCount(before, event);
    if (kept * 2 > members.length) return;
    findings.add(
      `${node} went from view ${id} to view ${view.id} with ${kept} of its ${members.length} members.`,
      event,
    );
  }

  /**
   * Handles the first view of a process, which either joins the group or founds one. It founds a group if none of the
   * view's members has installed a view before, or if the id is lower than that of the node's view before its
   * exclusion.
   */
  function enterFirstView(event: InstallEvent): void {
    const { node, view } = event;
    const hasOnlyNewMembers = ![node, ...view.members].some((member) => lastViews.has(member));
    const hasRestartedViewIds = view.id < (lastViews.get(node)?.id ?? -Infinity);
    if (!hasOnlyNewMembers && !hasRestartedViewIds) return;
    connected.add(view.id);
    if (founding !== undefined) {
      findings.add(
        `${node} founded a group with view ${view.id}; ${founding.node} had founded one with view ${founding.view.id}.`,
        event,
      );
    }
    founding ??= event;
  }

  /**
   * Checks the views that only joiners have installed, against the view with the next lower id. For example, {c} after
   * {a, b} is a split brain. This has to wait for the end of the run, because a joiner may install a view before the
   * older members do.
   */
  function checkViewsOfJoiners(): void {
    const installs = [...firstInstalls.values()].toSorted((a, b) => a.view.id - b.view.id);
    for (const [index, event] of installs.entries()) {
      const { node, view } = event;
      const before = installs[index - 1]?.view;
      if (before === undefined || connected.has(view.id)) continue;
      const kept = keptCount(before, event);
      if (kept * 2 > before.members.length) continue;
      const share = `${kept} of the ${before.members.length} members of view ${before.id}`;
      findings.add(`${node} founded a second group: view ${view.id} has ${share}.`, event);
    }
  }

  return findings.checker((event) => {
    if (event.type === 'leave' && !leftAt.has(event.node)) leftAt.set(event.node, event.at);
    if (event.type === 'install') {
      const { view: before } = participants.of(event.node);
      if (before === undefined) enterFirstView(event);
      else enterView(before, event);
      lastViews.set(event.node, event.view);
      if (!firstInstalls.has(event.view.id)) firstInstalls.set(event.view.id, event);
    }
    participants.note(event);
  }, checkViewsOfJoiners);
}

/**
 * State-transfer cut: the state that a joiner receives equals every other member's state after the same message. The
 * checker compares the digests of all states and deliveries that have the same sequence number.
 */
function stateCut(guarantees: GroupGuarantees): Checker<GroupEvent> {
  const findings = new Findings('state-transfer cut');
  const digests = new Map<number, { readonly node: string; readonly digest: string }>();
  const { observe, finish } = confirmed(guarantees, (_participant, event) => {
    const { node, sequence, digest } = event;
    if (sequence === undefined || digest === undefined) return;
    const first = digests.get(sequence);
    if (first === undefined) digests.set(sequence, { node, digest });
    else if (first.digest !== digest) {
      const how = event.type === 'state' ? 'received the state' : 'was in the state';
      findings.add(
        `${node} ${how} ${digest} after message ${sequence}, where ${first.node} was in ${first.digest}.`,
        event,
      );
    }
  });
  return findings.checker(observe, finish);
}

/**
 * Single leader per view: at most one member orders messages in a view. If the view names a leader, it is that member.
 */
function singleLeader(): Checker<GroupEvent> {
  const findings = new Findings('single leader per view');
  /** The first member that recorded an `order` event in each view, for example by assigning a sequence number. */
  const orderers = new Map<number, string>();
  const leaders = new Map<number, string>();
  const reported = new Set<string>();
  return findings.checker((event) => {
    if (event.type === 'install' && event.view.leader !== undefined) leaders.set(event.view.id, event.view.leader);
    if (event.type !== 'order') return;
    const { node, view } = event;
    const first = orderers.get(view) ?? node;
    orderers.set(view, first);
    const leader = leaders.get(view) ?? node;
    const key = `${node} ${view}`;
    if ((first === node && leader === node) || reported.has(key)) return;
    reported.add(key);
    findings.add(
      first === node
        ? `${node} ordered messages in view ${view}, which ${leader} leads.`
        : `${first} and ${node} both ordered messages in view ${view}.`,
      event,
    );
  });
}

/** The events that show that a process exists. A history can also hold events of other checkers. */
const signsOfLife: ReadonlySet<GroupEvent['type']> = new Set([
  'start',
  'send',
  'deliver',
  'receipt',
  'install',
  'state',
  'order',
]);

/** What `groupLiveness` records about one process. */
interface Progress {
  /** When the process installed its current view. */
  installedAt: Millis;
  /** When it joined: the order of its last `state` event, or else of its first `install` event. */
  since: number;
  /**
   * Whether it ended before the last `calm` event. Timestamps cannot decide this, because a test may close its members
   * at the same virtual instant as `calm`.
   */
  hasEndedBeforeCalm: boolean;
  readonly delivered: Set<string>;
  readonly sent: { readonly message: string; readonly order: number; readonly at: Millis }[];
}

/**
 * Liveness: the group recovers once the faults have ended.
 * - Within `withinMs` of `calm`, all live processes have installed one view, which contains exactly these processes.
 * - By the end of the run, the messages have been delivered (see `checkDelivered`).
 *
 * A run without a `calm` event is a violation. For a run that ends without a live process, see `checkEndedGroup`.
 */
function groupLiveness({ withinMs }: { readonly withinMs: Millis }): Checker<GroupEvent> {
  const findings = new Findings('liveness after faults stop');
  const participants = new Participants<Progress>(() => ({
    installedAt: 0,
    since: Infinity,
    hasEndedBeforeCalm: false,
    delivered: new Set(),
    sent: [],
  }));
  let order = 0;
  let calmAt: Millis | undefined;

  /** Checks that each live process reached the latest view in time, and that the view lists exactly the living. */
  function checkViews(living: readonly Participant<Progress>[], calm: Millis): void {
    const names = living.map(({ node }) => node).toSorted();
    for (const { node, view, own } of living) {
      if (view === undefined) findings.add(`${node} never came into the group.`, { node });
      else if (view.id !== participants.latest) {
        findings.add(`${node} stayed behind in view ${view.id}; view ${String(participants.latest)} is the last.`, {
          node,
        });
      } else if (view.members.toSorted().join() !== names.join()) {
        findings.add(`${node} ended in view ${view.id} of ${view.members.join(', ')}; ${names.join(', ')} live.`, {
          node,
        });
      } else if (own.installedAt > calm + withinMs) {
        findings.add(`${node} came to the last view only ${own.installedAt - calm} ms after the faults.`, { node });
      }
    }
  }

  return findings.checker(
    (event) => {
      order++;
      if (event.type === 'calm') {
        calmAt = event.at;
        for (const { own, end } of participants.all) own.hasEndedBeforeCalm = end !== undefined;
      } else if (signsOfLife.has(event.type)) {
        const { own } = participants.of(event.node);
        if (event.type === 'send') own.sent.push({ message: event.message, order, at: event.at });
        else if (event.type === 'deliver') own.delivered.add(event.message);
        else if (event.type === 'state') own.since = order;
        else if (event.type === 'install') {
          own.installedAt = event.at;
          own.since = Math.min(own.since, order);
        }
      }
      participants.note(event);
    },
    () => {
      const { living } = participants;
      if (calmAt === undefined) findings.add('The faults never stopped: there is no calm in this run.');
      else {
        if (living.length === 0) checkEndedGroup(findings, participants, { calm: calmAt, withinMs });
        checkViews(living, calmAt);
        checkDelivered(findings, participants, { calm: calmAt, withinMs });
      }
    },
  );
}

/**
 * Checks that messages have reached their receivers, considering only processes that neither crashed nor were excluded.
 * A receiver must have delivered every message that was sent after it joined. If the sender or the receiver left, a
 * message is required only if it had at least `withinMs` without faults in which to arrive.
 */
function checkDelivered(
  findings: Findings,
  participants: Participants<Progress>,
  { calm, withinMs }: { readonly calm: Millis; readonly withinMs: Millis },
): void {
  const correct = participants.all.filter(({ end }) => end === undefined || end === 'leave');
  for (const { node, own, endedAt } of correct) {
    const missing = correct.flatMap((sender) =>
      sender.own.sent
        .filter((sent) => sent.order > own.since && !own.delivered.has(sent.message))
        .filter(({ at }) => Math.max(at, calm) + withinMs <= Math.min(endedAt, sender.endedAt))
        .map(({ message }) => `${message} of ${sender.node}`),
    );
    if (missing.length === 0) continue;
    const more = missing.length > 1 ? `, nor ${missing.length - 1} more` : '';
    findings.add(`${node} never delivered ${String(missing[0])}${more}.`, { node });
  }
}

/**
 * Checks a run that ends without a live process. That alone is not a violation, because a test may close all members.
 * - If all members ended before `calm`, and none left the latest view voluntarily, the faults have destroyed the group.
 *   This is a violation.
 * - Otherwise, liveness was tested only if some member stayed for `withinMs` after `calm` and then left. If none did,
 *   this prints a warning.
 */
function checkEndedGroup(
  findings: Findings,
  participants: Participants<Progress>,
  { calm, withinMs }: { readonly calm: Millis; readonly withinMs: Millis },
): void {
  const members = participants.all.filter(({ view }) => view !== undefined);
  const leavers = members.filter(({ end }) => end === 'leave');
  const hasSurvived = members.some(({ own }) => !own.hasEndedBeforeCalm);
  const hasEndedInOrder = leavers.some(({ view }) => view?.id === participants.latest);
  if (!hasSurvived && !hasEndedInOrder) findings.add('The group has no member after the faults.');
  else if (!leavers.some(({ endedAt }) => endedAt >= calm + withinMs)) {
    warnOfNothingChecked('The liveness of a group', `all members crashed, or left within ${withinMs} ms after calm`);
  }
}
