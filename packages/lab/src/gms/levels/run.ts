// Simulates one lesson on groups. It runs a "plan", a list of timed steps such as "n2 sends five messages", under one
// version of the group protocol, called a "level". Each member runs a "worker", a toy application whose state is a
// colour. The messages are "changes" to that colour, so members that deliver different sequences end up with different
// colours.
//
// `runLevel` in index.ts is the entry point. A run has three phases:
// 1. The founders (the initial members) start, and the run waits until each has installed a view that lists them all.
// 2. `runPlan` executes the steps. It calls back into `LabRun` to multicast, crash, join and so on.
// 3. The group gets `plan.settleMs` to recover, and then the run builds its report.
//
// A `Detector` (detector.ts) tells the members whom to suspect. `RunLog` collects what the members report, for the
// checkers, for the space-time diagram, and for the explanation of any divergence (divergence.ts).
import type { Millis, Random } from '@grp/core';
import { below, chance, defined, fraction, hexOf as toHex } from '@grp/core/internal';
import { createWorld, History, TypedMessages, type World } from '@grp/sim';
import { seededRandom } from '@grp/sim/internal';
import { groupCheckers, type GroupDelivery, type GroupEvent, type GroupView } from '@grp/sim/checkers';
import type { Plan } from '../../engine/plan.ts';
import { lastingFault, progressCheckers } from '../../engine/progress.ts';
import { runPlan, type OwnStep, type PlannedSystem } from '../../engine/run-plan.ts';
import { nodeNames } from '../../engine/run.ts';
import { TraceTap } from '../../trace/tap.ts';
import { Detector } from './detector.ts';
import { firstDivergence, type LabReport, type LeaderSend, type WorkerReport } from './divergence.ts';
import { levelPort, type LevelMember, type MemberEnvironment, type StartMember } from './member.ts';
import { freshWorker, type ColourChange, type MemberReport, type Wire, type WorkerState } from './messages.ts';

export interface LabRunOptions {
  readonly plan: Plan;
  /** The name of the level, for the report. */
  readonly level: string;
  /** Starts one member of this level. */
  readonly start: StartMember;
  /** Whether the level waits by design when it has no majority. */
  readonly needsMajority: boolean;
  readonly seed: number;
}

/** If the founders have not formed a group after this long, the plan begins anyway. */
const formWithinMs = 60_000;
/** The checkers require the group to recover within this time after the last step of the plan. */
const livenessMs = 5_000;

export class LabRun implements PlannedSystem {
  readonly #options: LabRunOptions;
  readonly world: World<LevelMember>;
  readonly #log: RunLog;
  readonly #detector: Detector;
  readonly #messages = new TypedMessages<Wire>();
  /** Records the messages and events that the space-time diagram shows, with one column for each node. */
  readonly #tap = new TraceTap(() => this.world.now);
  readonly #founders: readonly string[];
  // Link delays, colour changes and faults have separate random generators. How many numbers the faults draw depends on
  // the level, and this must not affect the delays and changes, so that runs under different levels are comparable.
  readonly #delays: Random;
  readonly #changes: Random;
  readonly #faults: Random;
  /** The fixed delay of each direction of each link. The key is "FROM TO". */
  readonly #delayOf = new Map<string, number>();
  /** Maps addresses to node names. */
  readonly #names = new Map<string, string>();
  /** How many changes each node has multicast. */
  readonly #counts = new Map<string, number>();
  /** How many more sends each node survives, as set by a `crash-after-sends` step. It crashes when this reaches 0. */
  readonly #sendsLeft = new Map<string, number>();
  /** The sends after which such a step can crash a node. */
  readonly #sends: LeaderSend[] = [];
  /** The member that each joining node has asked. */
  readonly #contacts = new Map<string, string>();
  /** After each send of a multicast, the leader crashes with a chance of one in this many (see `crash-chance`). */
  #crashOneIn = Infinity;
  #beganAt = 0;
  /** When the last step of the plan ends, in ms since the plan began. */
  #lastAt = 0;

  constructor(options: LabRunOptions) {
    const { plan, seed } = options;
    const random = seededRandom(seed).fork('lab');
    this.#options = options;
    this.#delays = random.fork('delays');
    this.#changes = random.fork('changes');
    this.#faults = random.fork('faults');
    this.#founders = nodeNames(plan.founders);
    this.world = createWorld<LevelMember>({ seed, start: (host) => options.start(this.#environment(host)) });
    this.#log = new RunLog(plan.delivery ?? 'agreed', this.#tap, (text) => this.world.note(text));
    this.#detector = new Detector(this.world, this.#tap);
    for (const name of this.#founders) this.#add(name);
  }

  /** Runs the plan to its end. This works only for levels that use no promises. */
  runSync(): LabReport {
    while (!this.#mayBegin()) this.world.runFor(10);
    this.#begin();
    this.world.runFor(this.#endsAt - this.world.now);
    return this.#report();
  }

  /** Runs the plan to its end, and lets the members' promises settle between events. */
  async run(): Promise<LabReport> {
    while (!this.#mayBegin()) await this.world.run(10);
    this.#begin();
    await this.world.run(this.#endsAt - this.world.now);
    return this.#report();
  }

  /** The time since the plan began. */
  get #now(): number {
    return this.world.now - this.#beganAt;
  }

  get #endsAt(): number {
    return this.#beganAt + this.#lastAt + this.#options.plan.settleMs;
  }

  #mayBegin(): boolean {
    const world = this.world;
    const isWhole = (node: string): boolean => this.#log.of(node).view?.members.length === this.#founders.length;
    return world.now >= formWithinMs || this.#founders.every(isWhole);
  }

  #begin(): void {
    const { plan } = this.#options;
    this.#beganAt = this.world.now;
    this.#log.formed();
    this.#sends.length = 0;
    this.#lastAt = runPlan(plan, this, this.#changes);
  }

  /** Returns the first running node that considers itself the leader, or `n1` if there is none. */
  leader(): string {
    return this.#running.find((node) => this.world.node(node).isLeader) ?? 'n1';
  }

  /** Returns the link's original delay plus `extraMs`. It does not change the link. */
  delay(from: string, to: string, extraMs: Millis): Millis {
    return this.#delay(`${from} ${to}`) + extraMs;
  }

  /** Adds a note to the diagram that concerns the whole group, such as "heal". */
  trouble(label: string): void {
    this.#tap.trouble(label);
  }

  afterStep(): void {
    this.#detector.look();
  }

  /** Executes a step that `runPlan` leaves to the simulated system. `restart` and `slow-disk` only leave a note. */
  take(step: OwnStep): void {
    if (step.type === 'crash-after-sends') this.#sendsLeft.set(step.node, step.sends);
    else if (step.type === 'crash-chance') this.#crashOneIn = step.oneIn;
    else if (step.type === 'suspect') this.#detector.suspectWrongly(step.by, step.node, step.lastsMs);
    else if (step.type === 'join') this.#join(step.node, step.contact === 'leader' ? this.leader() : step.contact);
    else this.trouble(`no ${step.type} of ${step.node}: a group keeps nothing on disks`);
  }

  get #running(): readonly string[] {
    return this.world.names.filter((name) => this.world.state(name) === 'running');
  }

  /** Has a node multicast a random change, unless it is not a running member. */
  multicast(sender: string): void {
    const world = this.world;
    // Draw the number even if the sender cannot send, so that a crash does not shift the later random numbers.
    const change = 1 + below(this.#changes, 255);
    if (!world.names.includes(sender) || world.state(sender) !== 'running' || !world.node(sender).isMember) return;
    const count = (this.#counts.get(sender) ?? 0) + 1;
    this.#counts.set(sender, count);
    world.node(sender).multicast({ id: `${sender}-${count}`, sender, count, change });
  }

  /** Starts a node, and gives its links to and from all other nodes their fixed delays. */
  #add(name: string): void {
    const world = this.world;
    this.#log.of(name);
    this.#log.history.record({ type: 'start', node: name, at: this.#now });
    for (const other of world.names) for (const pair of [`${name} ${other}`, `${other} ${name}`]) this.#delay(pair);
    world.addNode(name);
    this.#names.set(world.address(name, levelPort), name);
    for (const other of world.names) {
      if (other === name) continue;
      world.network.set({ delay: this.#delay(`${name} ${other}`) }, { from: name, to: other });
      world.network.set({ delay: this.#delay(`${other} ${name}`) }, { from: other, to: name });
    }
  }

  /** Returns the delay of one direction of a link. It is drawn from the plan's range on first use. */
  #delay(pair: string): number {
    const [min, max] = this.#options.plan.delayMs;
    const delayMs = this.#delayOf.get(pair) ?? min + fraction(this.#delays) * (max - min);
    this.#delayOf.set(pair, delayMs);
    return delayMs;
  }

  #join(name: string, contact: string): void {
    const world = this.world;
    if (world.names.includes(name) || !world.names.includes(contact)) return;
    this.#add(name);
    this.#contacts.set(name, contact);
    world.node(name).join(contact);
    // The new member has missed the reports of earlier crashes.
    for (const dead of this.#log.crashed) this.#detector.noticeCrash(name, dead);
  }

  /**
   * Crashes a node, and reports that to the members that are alive. Like an Erlang monitor, the report is meant to
   * arrive after the node's last message, so it takes 5 to 20 ms longer than the link's original delay.
   */
  crash(name: string): void {
    const world = this.world;
    if (!world.names.includes(name) || world.state(name) === 'crashed') return;
    this.#log.crashed.add(name);
    this.#log.history.record({ type: 'crash', node: name, at: this.#now });
    this.#tap.mark(name, 'crash', 'crash');
    world.crash(name);
    for (const other of world.names.filter((one) => !this.#log.crashed.has(one))) {
      const noticeMs = this.#delay(`${name} ${other}`) + 5 + fraction(this.#faults) * 15;
      world.at(world.now + noticeMs, () => this.#detector.noticeCrash(other, name));
    }
  }

  /** Crashes a leader in the middle of a multicast, if a `crash-after-sends` or `crash-chance` step calls for it. */
  #afterSend(name: string): void {
    this.#sends.push({ node: name, at: this.#now });
    const left = (this.#sendsLeft.get(name) ?? Infinity) - 1;
    this.#sendsLeft.set(name, left);
    if (left <= 0 || chance(this.#faults, 1 / this.#crashOneIn)) this.crash(name);
  }

  /**
   * Builds what a member gets from the run. It calls `tell` to report an event, and `sent` after each send of a
   * multicast.
   */
  #environment(host: MemberEnvironment['host']): MemberEnvironment {
    const { name } = host;
    const world = (): World<LevelMember> => this.world;
    return {
      host,
      founders: this.#founders,
      delivery: this.#options.plan.delivery ?? 'agreed',
      messages: this.#messages,
      tap: this.#tap,
      addressOf: (other) => world().address(other, levelPort),
      nameOf: (address) => this.#names.get(address) ?? '?',
      tell: (report) => {
        if (this.#log.crashed.has(name)) return;
        this.#log.tell(name, this.#now, report);
        // Under a textbook level, any member can install a view of its own, so no view speaks for the whole group.
        if (report.type === 'install' && this.#options.needsMajority) this.#log.markExcluded();
      },
      sent: () => this.#afterSend(name),
      isAlive: () => !this.#log.crashed.has(name),
    };
  }

  /** Says why the group cannot be expected to have recovered at the end of the run, or returns undefined. */
  #obstacle(): string | undefined {
    const { plan, needsMajority } = this.#options;
    const { newestView: last, crashed } = this.#log;
    // A textbook level never backs off, so a lossy link does not excuse it unless it loses everything.
    if (!needsMajority) return lastingFault(this.world, plan.steps, 0.99);
    const lasting = lastingFault(this.world, plan.steps);
    if (lasting !== undefined) return lasting;
    const livingCount = last?.members.filter((node) => !crashed.has(node)).length ?? 0;
    if (last !== undefined && livingCount * 2 <= last.members.length) {
      return `view ${last.id} has lost its majority (${livingCount} of ${last.members.length} are left), so the group waits`;
    }
    const [joiner, contact] =
      [...this.#contacts].find(([node, asked]) => !crashed.has(node) && this.#isOut(asked) && this.#isOut(node)) ?? [];
    return joiner === undefined ? undefined : `${joiner} knows only ${contact}, which is not in the group`;
  }

  #isOut(node: string): boolean {
    return this.#log.crashed.has(node) || this.#log.of(node).view === undefined;
  }

  #report(): LabReport {
    const { level, seed } = this.#options;
    const log = this.#log;
    const unchecked = this.#obstacle();
    // A `calm` event tells the checkers that the faults have stopped, and starts their deadline for the recovery.
    if (unchecked === undefined) log.history.record({ type: 'calm', at: this.#lastAt });
    const violations = log.history
      .finish()
      .filter(({ checker }) => unchecked === undefined || !progressCheckers.includes(checker));
    const { events } = this.#tap.trace('', this.#beganAt);
    const { orders, crashed, reached } = log;
    const rows = [...log.members].map(([node, { base, row: messages, view, isExcluded }]) => ({
      node,
      isLiving: !log.crashed.has(node) && view !== undefined && !isExcluded,
      base,
      messages,
    }));
    const living = [...log.members].filter(([node]) => !log.crashed.has(node));
    return {
      level,
      seed,
      traceHash: this.world.traceHash(),
      violations,
      ...defined({ unchecked }),
      sends: this.#sends,
      workers: [...log.members.keys()].map((node) => this.#worker(node)),
      divergence: firstDivergence(rows, { events, orders, crashed, reached }),
      figures: {
        sent: log.sent,
        lostOwn: living.reduce((sum, [, { waiting }]) => sum + waiting.size, 0),
        crashes: log.crashed.size,
        transmitted: events.filter(({ type }) => type === 'departure').length,
      },
      events,
    };
  }

  #worker(node: string): WorkerReport {
    const { worker, view, isExcluded } = this.#log.of(node);
    const state = this.world.state(node);
    const leads = state === 'running' && !isExcluded && this.world.node(node).isLeader;
    return {
      node,
      state,
      view,
      isExcluded: isExcluded && state !== 'crashed',
      leads,
      colour: hexOf(worker),
      count: worker.count,
    };
  }
}

/** What the run knows about one member from its reports. */
interface MemberLog {
  view: GroupView | undefined;
  /** Whether the group has moved on to a view without this member. */
  isExcluded: boolean;
  worker: WorkerState;
  /** How many changes the member received with its latest state transfer. */
  base: number;
  /** The changes that it has delivered since that transfer, or since the start. */
  readonly row: ColourChange[];
  /** The ids of the changes that it has multicast but not yet delivered itself. */
  readonly waiting: Set<string>;
}

/**
 * Passes the members' reports on to the checkers and the diagram, and keeps the records that `firstDivergence` needs.
 */
export class RunLog {
  readonly members = new Map<string, MemberLog>();
  readonly crashed = new Set<string>();
  /** How many changes the members have multicast. */
  sent = 0;
  readonly history: History<GroupEvent>;
  /** Which leader ordered each message, in chronological order. */
  readonly orders: { readonly node: string; readonly message: string }[] = [];
  /** The last sequence number that each member has accepted. */
  readonly reached = new Map<string, number>();
  readonly #note: (text: string) => void;
  readonly #tap: TraceTap;

  /** @param note writes to the simulator's trace, so that the trace hash also covers what the members delivered */
  constructor(delivery: GroupDelivery, tap: TraceTap, note: (text: string) => void) {
    // Do not require each view to have a majority, because gms1 to gms4 trust their failure detector and let any
    // survivor continue. The other checkers still notice the damage of a split brain.
    const checkers = groupCheckers({ delivery, quorum: 'none', withinMs: livenessMs });
    // The checkers see each event as it is recorded, so the history need not retain any.
    this.history = new History<GroupEvent>({ checkers, keepMax: 0 });
    this.#note = note;
    this.#tap = tap;
  }

  /** Returns a member's log, and creates it on first use. */
  of(node: string): MemberLog {
    let member = this.members.get(node);
    if (member === undefined) {
      member = { view: undefined, isExcluded: false, worker: freshWorker, base: 0, row: [], waiting: new Set() };
      this.members.set(node, member);
    }
    return member;
  }

  /** The view with the highest id that any member has installed. */
  get newestView(): GroupView | undefined {
    const views = [...this.members.values()].flatMap(({ view }) => view ?? []);
    return views.toSorted((a, b) => a.id - b.id).at(-1);
  }

  /**
   * Marks the living members that the newest view leaves out. A member that is cut off cannot report this itself,
   * because it learns of its exclusion only after the repair.
   */
  markExcluded(): void {
    const { id, members } = this.newestView as GroupView;
    for (const [node, member] of this.members) {
      if (member.view === undefined || member.isExcluded || members.includes(node) || this.crashed.has(node)) continue;
      member.isExcluded = true;
      this.#tap.mark(node, 'trouble', `left out of view ${id}`, { view: { id, members } });
    }
  }

  /** Discards the diagram of the group's formation, and starts it afresh with each member's current view. */
  formed(): void {
    this.#tap.clear();
    for (const [node, { view }] of this.members) if (view !== undefined) this.#showView(node, view);
  }

  #showView(node: string, { id, members }: GroupView): void {
    this.#tap.mark(node, 'view', `view ${id}`, { view: { id, members } });
  }

  /** Records one event that a member has reported. `at` is the time since the plan began. */
  tell(node: string, at: number, report: MemberReport): void {
    const member = this.of(node);
    switch (report.type) {
      case 'exclude':
        this.history.record({ type: 'exclude', at, node });
        this.#tap.mark(node, 'trouble', 'excluded');
        return;
      case 'send':
        this.sent++;
        member.waiting.add(report.message.id);
        this.#tap.mark(node, 'send', report.message.id);
        this.history.record({ type: 'send', at, node, message: report.message.id, payload: report.message.change });
        return;
      case 'order':
        this.orders.push({ node, message: report.message.id });
        this.history.record({ type: 'order', at, node, view: report.view });
        return;
      default:
        this.#advance(member, node, at, report);
    }
  }

  /** Records a report that moves the member forward: a new view, a state transfer or a delivery. */
  #advance(
    member: MemberLog,
    node: string,
    at: number,
    report: MemberReport & { type: 'deliver' | 'install' | 'state' },
  ): void {
    const sequenceField = report.sequence === undefined ? {} : { sequence: report.sequence };
    if (report.sequence !== undefined) this.reached.set(node, report.sequence);
    if (report.type === 'install') {
      member.view = report.view;
      member.isExcluded = false;
      this.history.record({ type: 'install', at, node, view: report.view, ...sequenceField });
      this.#showView(node, report.view);
      this.#note(`${node} view ${report.view.id} ${report.view.members.join()}`);
      return;
    }

    member.worker = report.worker;
    const summary = { colour: hexOf(report.worker), count: report.worker.count };
    // The checkers compare the states of members by this digest.
    const digest = `${summary.colour}@${summary.count}`;
    if (report.type === 'state') {
      member.base = report.worker.count;
      member.row.length = 0;
      if (report.sequence !== undefined) {
        this.history.record({ type: 'state', at, node, view: report.view, sequence: report.sequence, digest });
      }
      this.#tap.mark(node, 'state', `state ${report.worker.count}`, { worker: summary });
      this.#note(`${node} state ${digest}`);
      return;
    }

    const { message, view } = report;
    member.row.push(message);
    if (message.sender === node) member.waiting.delete(message.id);
    const { id, sender, change: payload } = message;
    this.history.record({ type: 'deliver', at, node, message: id, sender, view, payload, digest, ...sequenceField });
    this.#tap.mark(node, 'deliver', id, { worker: summary });
    this.#note(`${node} deliver ${id} ${digest}`);
  }
}

/** Formats a worker's colour as `#rrggbb`. */
function hexOf({ colour }: WorkerState): string {
  return `#${toHex(Uint8Array.from(colour))}`;
}
