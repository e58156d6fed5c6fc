import { below, chance, fraction, type Millis, type Random } from '@grp/core';
import { hexOf as toHex } from '@grp/core/wire';
import { createWorld, History, seededRandom, TypedMessages, type World } from '@grp/sim';
import { groupCheckers, type GroupDelivery, type GroupEvent, type GroupView } from '@grp/sim/checkers';
import type { Plan } from '../../engine/plan.ts';
import { runPlan, type OwnStep, type PlannedSystem } from '../../engine/run-plan.ts';
import { nodeNames } from '../../engine/run.ts';
import { TraceTap } from '../../trace/tap.ts';
import { firstDivergence, type LabReport, type WorkerReport } from './divergence.ts';
import { levelPort, type LevelMember, type MemberEnvironment, type StartMember } from './member.ts';
import { freshWorker, type ColourChange, type MemberReport, type Wire, type WorkerState } from './messages.ts';

export interface LabRunOptions {
  readonly plan: Plan;
  /** Its name, for the report. */
  readonly level: string;
  readonly start: StartMember;
  readonly seed: number;
}

const formWithinMs = 60_000;
const livenessMs = 5_000;

/** A simulated group under one level, to which the steps of a plan happen. */
export class LabRun implements PlannedSystem {
  readonly #options: LabRunOptions;
  readonly world: World<LevelMember>;
  readonly #log: RunLog;
  readonly #messages = new TypedMessages<Wire>();
  readonly #tap = new TraceTap(() => this.world.now);
  readonly #founders: readonly string[];
  readonly #delays: Random;
  readonly #changes: Random;
  readonly #faults: Random;
  readonly #delayOf = new Map<string, number>();
  readonly #names = new Map<string, string>();
  readonly #counts = new Map<string, number>();
  readonly #sendsLeft = new Map<string, number>();
  #crashOneIn = Infinity;
  #beganAt = 0;
  #endsAt = Infinity;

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
    for (const name of this.#founders) this.#add(name);
  }

  /** Runs to the end, for levels without promises. */
  runSync(): LabReport {
    while (!this.#isFormed()) this.world.runFor(10);
    this.#begin();
    this.world.runFor(this.#endsAt - this.world.now);
    return this.#report();
  }

  /** Runs to the end; promises settle. */
  async run(): Promise<LabReport> {
    while (!this.#isFormed()) await this.world.run(10);
    this.#begin();
    await this.world.run(this.#endsAt - this.world.now);
    return this.#report();
  }

  get #now(): number {
    return this.world.now - this.#beganAt;
  }

  #isFormed(): boolean {
    const world = this.world;
    const isWhole = (node: string): boolean => this.#log.of(node).view?.members.length === this.#founders.length;
    return world.now >= formWithinMs || this.#founders.every(isWhole);
  }

  #begin(): void {
    const { plan } = this.#options;
    this.#beganAt = this.world.now;
    this.#log.formed();
    const lastAt = runPlan(plan, this, this.#changes);
    this.world.at(this.#beganAt + lastAt, () => this.#log.history.record({ type: 'calm', at: lastAt }));
    this.#endsAt = this.#beganAt + lastAt + plan.settleMs;
  }

  leader(): string {
    return this.#running.find((node) => this.world.node(node).isLeader) ?? 'n1';
  }

  delay(from: string, to: string, extraMs: Millis): Millis {
    return this.#delay(`${from} ${to}`) + extraMs;
  }

  trouble(label: string): void {
    this.#tap.trouble(label);
  }

  take(step: OwnStep): void {
    if (step.type === 'crash-after-sends') this.#sendsLeft.set(step.node, step.sends);
    else if (step.type === 'crash-chance') this.#crashOneIn = step.oneIn;
    else if (step.type === 'suspect') this.#suspectWrongly(step);
    else if (step.type === 'join') this.#join(step.node, step.contact === 'leader' ? this.leader() : step.contact);
    else this.trouble(`no ${step.type} of ${step.node}: a group keeps nothing on disks`);
  }

  get #running(): readonly string[] {
    return this.world.names.filter((name) => this.world.state(name) === 'running');
  }

  multicast(sender: string): void {
    const world = this.world;
    const change = 1 + below(this.#changes, 255); // always drawn, so that a crash does not change later random numbers
    if (!world.names.includes(sender) || world.state(sender) !== 'running' || !world.node(sender).isMember) return;
    const count = (this.#counts.get(sender) ?? 0) + 1;
    this.#counts.set(sender, count);
    world.node(sender).multicast({ id: `${sender}-${count}`, sender, count, change });
  }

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

  #delay(pair: string): number {
    const [min, max] = this.#options.plan.delayMs;
    const known = this.#delayOf.get(pair) ?? min + fraction(this.#delays) * (max - min);
    this.#delayOf.set(pair, known);
    return known;
  }

  #join(name: string, contact: string): void {
    const world = this.world;
    if (world.names.includes(name) || !world.names.includes(contact)) return;
    this.#add(name);
    world.node(name).join(contact);
    for (const dead of this.#log.crashed) this.#suspect(name, dead);
  }

  #suspectWrongly({ node: suspected, by, lastsMs }: OwnStep & { readonly type: 'suspect' }): void {
    const world = this.world;
    for (const name of by) this.#suspect(name, suspected);
    world.at(world.now + lastsMs, () => {
      for (const name of by) {
        if (this.#running.includes(name) && !this.#log.crashed.has(suspected)) world.node(name).trust(suspected);
      }
    });
  }

  #suspect(by: string, member: string): void {
    if (!this.#running.includes(by)) return;
    this.#tap.mark(by, 'suspect', `${member} down`);
    this.world.node(by).suspect(member);
  }

  // The failure detector is like Erlang's monitors: always right, and it reports a crash after the last message.
  crash(name: string): void {
    const world = this.world;
    if (!world.names.includes(name) || world.state(name) === 'crashed') return;
    this.#log.crashed.add(name);
    this.#log.history.record({ type: 'crash', node: name, at: this.#now });
    this.#tap.mark(name, 'crash', 'crash');
    world.crash(name);
    for (const other of this.#running) {
      const noticeMs = this.#delay(`${name} ${other}`) + 5 + fraction(this.#faults) * 15;
      world.at(world.now + noticeMs, () => this.#suspect(other, name));
    }
  }

  #afterSend(name: string): void {
    const left = (this.#sendsLeft.get(name) ?? Infinity) - 1;
    this.#sendsLeft.set(name, left);
    if (left <= 0 || chance(this.#faults, 1 / this.#crashOneIn)) this.crash(name);
  }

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
        if (!this.#log.crashed.has(name)) this.#log.tell(name, this.#now, report);
      },
      sent: () => this.#afterSend(name),
      isAlive: () => !this.#log.crashed.has(name),
    };
  }

  #report(): LabReport {
    const { level, seed } = this.#options;
    const log = this.#log;
    const violations = log.history.finish();
    const { events } = this.#tap.trace('', this.#beganAt);
    const { orders, crashed, reached } = log;
    const rows = [...log.members].map(([node, { base, row: messages, view }]) => ({
      node,
      isLiving: !log.crashed.has(node) && view !== undefined,
      base,
      messages,
    }));
    const living = [...log.members].filter(([node]) => !log.crashed.has(node));
    return {
      level,
      seed,
      traceHash: this.world.traceHash(),
      violations,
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
    const { worker, view } = this.#log.of(node);
    const state = this.world.state(node);
    const leads = state === 'running' && this.world.node(node).isLeader;
    return { node, state, view, leads, colour: hexOf(worker), count: worker.count };
  }
}

/** The events that one member has reported so far. */
interface MemberLog {
  view: GroupView | undefined;
  worker: WorkerState;
  base: number;
  readonly row: ColourChange[];
  /** Messages that it has sent but not delivered. */
  readonly waiting: Set<string>;
}

/** Passes on what members report: to the checkers, to the trace, and to the search for the first difference. */
export class RunLog {
  readonly members = new Map<string, MemberLog>();
  readonly crashed = new Set<string>();
  sent = 0;
  readonly history: History<GroupEvent>;
  readonly orders: { readonly node: string; readonly message: string }[] = [];
  readonly reached = new Map<string, number>();
  readonly #note: (text: string) => void;
  readonly #tap: TraceTap;

  /** @param note writes into the trace of the world, so that its hash covers what members delivered */
  constructor(delivery: GroupDelivery, tap: TraceTap, note: (text: string) => void) {
    // Without a majority rule, because the levels trust their failure detector. Other checkers notice a lost majority.
    const checkers = groupCheckers({ delivery, quorum: 'none', withinMs: livenessMs });
    this.history = new History<GroupEvent>({ checkers, keepMax: 0 });
    this.#note = note;
    this.#tap = tap;
  }

  of(node: string): MemberLog {
    let member = this.members.get(node);
    if (member === undefined) {
      member = { view: undefined, worker: freshWorker, base: 0, row: [], waiting: new Set() };
      this.members.set(node, member);
    }
    return member;
  }

  /** Starts the trace, with the present views. */
  formed(): void {
    this.#tap.clear();
    for (const [node, { view }] of this.members) if (view !== undefined) this.#showView(node, view);
  }

  #showView(node: string, { id, members }: GroupView): void {
    this.#tap.mark(node, 'view', `view ${id}`, { view: { id, members } });
  }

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

  #advance(
    member: MemberLog,
    node: string,
    at: number,
    report: MemberReport & { type: 'deliver' | 'install' | 'state' },
  ): void {
    const position = report.sequence === undefined ? {} : { sequence: report.sequence };
    if (report.sequence !== undefined) this.reached.set(node, report.sequence);
    if (report.type === 'install') {
      member.view = report.view;
      this.history.record({ type: 'install', at, node, view: report.view, ...position });
      this.#showView(node, report.view);
      this.#note(`${node} view ${report.view.id} ${report.view.members.join()}`);
      return;
    }
    member.worker = report.worker;
    const shown = { colour: hexOf(report.worker), count: report.worker.count };
    const digest = `${shown.colour}@${shown.count}`;
    if (report.type === 'state') {
      member.base = report.worker.count;
      member.row.length = 0;
      if (report.sequence !== undefined) {
        this.history.record({ type: 'state', at, node, view: report.view, sequence: report.sequence, digest });
      }
      this.#tap.mark(node, 'state', `state ${report.worker.count}`, { worker: shown });
      this.#note(`${node} state ${digest}`);
      return;
    }
    const { message, view } = report;
    member.row.push(message);
    if (message.sender === node) member.waiting.delete(message.id);
    const { id, sender, change: payload } = message;
    this.history.record({ type: 'deliver', at, node, message: id, sender, view, payload, digest, ...position });
    this.#tap.mark(node, 'deliver', id, { worker: shown });
    this.#note(`${node} deliver ${id} ${digest}`);
  }
}

/** `#rrggbb`. */
function hexOf({ colour }: WorkerState): string {
  return `#${toHex(Uint8Array.from(colour))}`;
}
