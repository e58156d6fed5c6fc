import type { Millis } from '@grp/core';
import { warnOfChoice, warnOfNothingChecked, warnOfUnknown } from '../warnings.ts';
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

/** The guarantees of a group that the checkers test. */
export interface GroupCheckersOptions {
  /** The level that the protocol guarantees (default `agreed`); `safe` adds uniform agreement. */
  readonly delivery?: GroupDelivery;
  /** Which orders it guarantees (default: all three). */
  readonly orders?: readonly ('fifo' | 'causal' | 'total')[];
  /** `none`: any member may continue alone, as with a perfect failure detector (default `majority`). */
  readonly quorum?: 'majority' | 'none';
  /** How soon after `calm` all must be in one view, in virtual ms (default 30,000). */
  readonly withinMs?: Millis;
}

/**
 * One checker for each property of view-synchronous group communication, named as in the literature (Chockler, Keidar,
 * Vitenberg 2001; Défago, Schiper, Urbán 2004). They ignore events of other kinds; each keeps its first 20 violations.
 * @example
 * const history = new History<GroupEvent>({ checkers: groupCheckers({ delivery: 'safe' }) });
 * history.record({ type: 'send', at: world.now, node: 'n1', message: 'n1:1' });
 * history.finish(); // violations
 */
export function groupCheckers(options: GroupCheckersOptions = {}): readonly Checker<GroupEvent>[] {
  const { delivery = 'agreed', orders = ['fifo', 'causal', 'total'], quorum = 'majority', withinMs = 30_000 } = options;
  warnOfUnknown('groupCheckers', options, ['delivery', 'orders', 'quorum', 'withinMs']);
  warnOfChoice('groupCheckers', 'delivery', delivery, ['agreed', 'safe']);
  warnOfChoice('groupCheckers', 'quorum', quorum, ['majority', 'none']);
  for (const order of [orders].flat()) warnOfChoice('groupCheckers', 'orders', order, ['fifo', 'causal', 'total']);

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
    ...(quorum === 'majority' ? [primaryUniqueness()] : []),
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

/** Validity (self-delivery): every process that runs at the end has delivered all its own messages. */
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
      for (const { node, own: waiting } of participants.living) {
        const [first] = waiting;
        if (first === undefined) continue;
        const more = waiting.size > 1 ? `, nor ${waiting.size - 1} more of its own` : '';
        findings.add(`${node} sent ${first} and never delivered it itself${more}.`, { node });
      }
    },
  );
}

interface Together {
  readonly participant: Participant<ProcessViews>;
  readonly union: Map<string, DeliverEvent>;
}

/**
 * Virtual synchrony (agreement): processes that move together from one view to the next have delivered the same
 * messages in the first one (Birman and Joseph 1987; Chockler, Keidar, Vitenberg 2001, §4.1). The same is true of all
 * processes in the last view at the end.
 */
function virtualSynchrony(): Checker<GroupEvent> {
  const findings = new Findings('virtual synchrony');
  const byView = new DeliveriesByView();
  const together = new Map<string, Together>();

  function compare(participant: Participant<ProcessViews>, inView: ViewDeliveries, next: number | 'end'): void {
    const key = `${inView.view} ${next}`;
    const known = together.get(key);
    if (known === undefined) {
      together.set(key, { participant, union: new Map(inView.delivered) });
      return;
    }
    const { participant: other, union } = known;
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
 * Uniform agreement (the promise of `safe`): if any process delivers a message in a view, even one that crashes, then
 * all processes that survive this view deliver it.
 */
function uniformAgreement(): Checker<GroupEvent> {
  const findings = new Findings('uniform agreement');
  const byView = new DeliveriesByView();
  return findings.checker(
    (event) => byView.observe(event),
    () => {
      const anyone = new Map<number, Map<string, DeliverEvent>>();
      for (const { own } of byView.participants.all) {
        for (const { view, delivered } of own.views) {
          const union = anyone.get(view) ?? new Map<string, DeliverEvent>();
          for (const [message, event] of delivered) if (!union.has(message)) union.set(message, event);
          anyone.set(view, union);
        }
      }
      for (const participant of byView.participants.all) {
        for (const [index, inView] of participant.own.views.entries()) {
          const isLast = index === participant.own.views.length - 1;
          if (isLast && (participant.end !== undefined || !byView.isCalm)) continue;
          const missing = firstMissing(participant, inView, anyone.get(inView.view) ?? new Map());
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

interface Holder {
  readonly participant: Participant<unknown>;
  readonly position: number;
}
/** The last message that two processes have both delivered, with its position at each of them. */
interface Pair {
  readonly furthest: [earlier: number, later: number];
  last: string;
  isBroken: boolean;
}

/**
 * Total order: any two processes deliver the messages that both deliver in the same order, and each sequence number
 * belongs to one message (Défago, Schiper, Urbán 2004, §2.3; uniform at the level `safe`).
 */
function totalOrder(guarantees: GroupGuarantees): Checker<GroupEvent> {
  const findings = new Findings('total order');
  const positions: number[] = [];
  const holders = new Map<string, Holder[]>();
  const bySequence = new Map<number, DeliverEvent>();
  const pairs = new Map<number, Pair>();

  function pairOf({ index: a }: Participant<unknown>, { index: b }: Participant<unknown>): Pair {
    const key = Math.min(a, b) * 0x10_0000 + Math.max(a, b);
    let pair = pairs.get(key);
    if (pair === undefined) pairs.set(key, (pair = { furthest: [-1, -1], last: '', isBroken: false }));
    return pair;
  }

  // The new common message is the newest at `mine`; so it must be beyond all former common ones at `theirs` too.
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
    if (others.some((other) => other.participant === participant)) return; // repeated deliveries are checked by `integrity`
    for (const theirs of others) compare(mine, theirs, event);
    others.push(mine);
  });

  return findings.checker(observe, finish);
}

/**
 * No gaps: each process delivers consecutive sequence numbers, also after it has received a state. Views may have
 * sequence numbers, too. Protocols without sequence numbers are not checked.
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

/** Compares each delivery with the earlier messages of its sender; `problem` says what is wrong with it. */
function orderOfSends(
  property: string,
  keepsPast: boolean,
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
 * (Hadzilacos and Toueg 1994, §3.1). Messages from before a member joined do not count.
 */
function fifoOrder(): Checker<GroupEvent> {
  return orderOfSends('FIFO order', false, ({ node, message, sender: name }, sent, own) => {
    const { sender, index } = sent;
    const last = own.delivered.get(sender);
    const before = sender.own.sent[index - 1];
    if (last !== undefined && last.index > index) {
      return `${node} delivered ${message} after ${last.message}, which ${name} sent later.`;
    }
    if (last === sent || last === before || before === undefined) return undefined;
    if (last === undefined && before.order <= own.since) return undefined;
    return `${node} delivered ${message} of ${name} without ${before.message}, which came before.`;
  });
}

/**
 * Causal order: if the sender of a message had already delivered another one, then every member delivers the other one
 * first (Birman, Schiper, Stephenson 1991). Messages from before a member joined do not count. FIFO order has its own
 * checker.
 */
function causalOrder(): Checker<GroupEvent> {
  return orderOfSends('causal order', true, ({ node, message, sender }, { past }, own) => {
    for (const [origin, needed] of past) {
      if (needed.order >= own.since && (own.delivered.get(origin)?.index ?? -1) < needed.index) {
        return `${node} delivered ${message} before ${needed.message}, which ${sender} had delivered when it sent ${message}.`;
      }
    }
    return undefined;
  });
}

/**
 * Same-view delivery: a message is delivered in one view by all that deliver it, and this is the view that each of them
 * is in (Chockler, Keidar, Vitenberg 2001, property 4.3).
 */
function sameViewDelivery(guarantees: GroupGuarantees): Checker<GroupEvent> {
  const findings = new Findings('same-view delivery');
  const participants = new Participants(() => undefined);
  const first = new Map<string, DeliverEvent>();
  const { observe, finish } = confirmed(guarantees, (_life, event) => {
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
 * View agreement: views with the same id have the same members in the same order; the ids rise at each process; each
 * process is a member of its own views; and it delivers no message before its first view (Chockler, Keidar, Vitenberg
 * 2001, §3).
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
 * Primary uniqueness: every view contains a majority of the last one, so that there are never two groups side by side,
 * and there is only one first view. A member that asked to leave counts as part of the majority.
 */
function primaryUniqueness(): Checker<GroupEvent> {
  const findings = new Findings('primary uniqueness');
  const participants = new Participants(() => undefined);
  const leftAt = new Map<string, Millis>();
  /** The last view of each node, also from before an exclusion. */
  const lastViews = new Map<string, GroupView>();
  const firstInstalls = new Map<number, InstallEvent>();
  /** The first view, and those that some member has entered from an earlier one. */
  const connected = new Set<number>();
  const judged = new Set<string>();
  let founding: InstallEvent | undefined;

  function keptCount(before: GroupView, { view, at }: InstallEvent): number {
    const hasLeft = (member: string): boolean => (leftAt.get(member) ?? Infinity) <= at;
    return before.members.filter((member) => view.members.includes(member) || hasLeft(member)).length;
  }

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

  function enterFirstView(event: InstallEvent): void {
    const { node, view } = event;
    const hasOnlyNewMembers = ![node, ...view.members].some((member) => lastViews.has(member));
    const countsAnew = view.id < (lastViews.get(node)?.id ?? -Infinity);
    if (!hasOnlyNewMembers && !countsAnew) return;
    connected.add(view.id);
    if (founding !== undefined) {
      findings.add(
        `${node} founded a group with view ${view.id}; ${founding.node} had founded one with view ${founding.view.id}.`,
        event,
      );
    }
    founding ??= event;
  }

  // A view that only joiners have installed needs a majority of the view before it, too. For example, {c} after {a, b}
  // is a split brain. Only the end shows this, because a joiner may install a view before the older members do.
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
 * State-transfer cut: a joiner's state is exactly that of every other member after the same message. Compares the
 * digests of all states and deliveries that carry one.
 */
function stateCut(guarantees: GroupGuarantees): Checker<GroupEvent> {
  const findings = new Findings('state-transfer cut');
  const known = new Map<number, { readonly node: string; readonly digest: string }>();
  const { observe, finish } = confirmed(guarantees, (_life, event) => {
    const { node, sequence, digest } = event;
    if (sequence === undefined || digest === undefined) return;
    const first = known.get(sequence);
    if (first === undefined) known.set(sequence, { node, digest });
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

/** Single leader per view: at most one member orders messages in a view, and it is the leader if the view names one. */
function singleLeader(): Checker<GroupEvent> {
  const findings = new Findings('single leader per view');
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

interface Progress {
  /** When it installed the view it is in. */
  installedAt: Millis;
  /** The number of the event with its first view or its state. */
  since: number;
  /** By the order of events, because a test may close its members at the instant of `calm`. */
  hasEndedBeforeCalm: boolean;
  readonly delivered: Set<string>;
  readonly sent: { readonly message: string; readonly order: number; readonly at: Millis }[];
}

/**
 * Liveness: within `withinMs` after the end of all faults, one view contains exactly the living members, and each has
 * delivered all messages that living members sent since it joined. If the sender or the receiver leaves, a message
 * is due only if it had `withinMs` to arrive. A run without a `calm` event, or without a member after it, is a violation.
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
      } else {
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

/** Judges a run at whose end no process lives. That alone is no violation, because a test may close all members. */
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
