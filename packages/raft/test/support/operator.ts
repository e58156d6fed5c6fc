// An operator and a platform that do ordinary things to a cluster while a client writes, and the checks of the result.
import { below, nodeOfServer, judgeGroup, stopVerdict, type GroupJudgement, type NodeAdvice } from '@grp/core/internal';
import type { MembershipStep } from '../../src/index.ts';
import { Platform, type Flags, type Image, type Mistakes } from './group-hosts.ts';

const joining: Flags = { cluster: 'main', join: true };
const writeEveryMs = 250;

export class Operator {
  readonly platform: Platform;
  readonly acknowledged: string[] = [];
  readonly violations: { checker: string; message: string; at: number }[] = [];
  readonly counts: Record<string, number> = {};
  /** The nodes that belong to the cluster now. */
  nodes: string[] = [];
  /** The flags of new nodes. */
  flags: Flags = joining;
  /** The nodes that must have no vote. */
  readonly copies = new Set<string>();
  isWriting = true;
  longestPauseMs = 0;
  #ackedAt: number | undefined;
  #nameCount = 0;
  #writeCount = 0;

  constructor(seed: number, mistakes?: Mistakes) {
    this.platform = new Platform(seed, mistakes);
    const write = (): void => {
      if (this.isWriting) this.#write();
      this.world.at(this.world.now + writeEveryMs, write);
    };
    this.world.at(0, write);
  }

  get world() {
    return this.platform.world;
  }

  below(count: number): number {
    return below(this.world.random, count);
  }

  shuffled<Item>(items: readonly Item[]): Item[] {
    const rest = [...items];
    return items.map(() => rest.splice(this.below(rest.length), 1)[0] as Item);
  }

  /** Writes through each ready leader of the cluster. */
  #write(): void {
    for (const name of this.platform.running) {
      const host = this.platform.host(name);
      if (host.status()?.role !== 'leader' || !host.isReady()) continue;
      const { cluster } = this.platform.flags.get(name) as Flags;
      const voting = this.voters.filter((voter) => this.copies.has(voter));
      if (voting.length > 0) this.violate('pinned', `${voting.join(', ')} votes`);
      const command = `${cluster} ${this.#writeCount++}`;
      host.raft?.propose(new TextEncoder().encode(JSON.stringify(command))).then(
        () => {
          if (cluster !== 'main') return;
          this.acknowledged.push(command);
          this.longestPauseMs = Math.max(this.longestPauseMs, this.world.now - (this.#ackedAt ?? this.world.now));
          this.#ackedAt = this.world.now;
        },
        () => {},
      );
    }
  }

  violate(checker: string, message: string): void {
    this.violations.push({ checker, message, at: this.world.now });
  }

  /** @throws Error if the condition does not come true */
  async until(what: string, holds: () => boolean, withinMs = 30_000): Promise<void> {
    await this.world.runUntil(holds, { withinMs, everyMs: 50, what });
  }

  untilReady(names: readonly string[] = this.nodes): Promise<void> {
    const isReady = (name: string): boolean => this.platform.isRunning(name) && this.platform.host(name).isReady();
    return this.until(`${names.join(', ')} ready`, () => names.every(isReady));
  }

  async untilWritten(): Promise<void> {
    const count = this.acknowledged.length;
    await this.until('two more writes', () => this.acknowledged.length > count + 1);
  }

  /** The configuration of the newest leader. */
  get configuration() {
    const statuses = this.nodes.flatMap((name) =>
      this.platform.isRunning(name) ? (this.platform.host(name).status() ?? []) : [],
    );
    return statuses.filter(({ role }) => role === 'leader').toSorted((a, b) => b.term - a.term)[0]?.configuration;
  }

  /** What a backup that is taken now says about its origin. */
  get ancestry(): readonly string[] {
    const ready = this.nodes.filter((name) => this.platform.isRunning(name) && this.platform.host(name).isReady());
    return this.platform.host(ready[0] as string).keeper.ancestry;
  }

  /** The nodes that vote. */
  get voters(): readonly string[] {
    return (this.configuration?.voters ?? []).map((id) => id.replace(/\..*/, '')).toSorted();
  }

  /** A lost host keeps its vote for some time. */
  get livingVoters(): readonly string[] {
    return this.voters.filter((name) => this.nodes.includes(name));
  }

  add(flags: Flags = this.flags): string {
    const name = `n${++this.#nameCount}`;
    this.nodes.push(name);
    this.platform.start(name, flags);
    return name;
  }

  /** Gives a command to the leader, and repeats it until it succeeds. A preview takes it without a keeper. */
  async change(...steps: readonly MembershipStep[]): Promise<void> {
    let [isDone, askedAt] = [false, -Infinity];
    await this.until(`the change ${JSON.stringify(steps)}`, () => {
      const { platform, world } = this;
      const name = platform.running.find((one) => platform.host(one).status()?.role === 'leader');
      if (isDone || name === undefined || world.now - askedAt < 3_000) return isDone;
      askedAt = world.now;
      const { keeper, raft } = platform.host(name);
      const change = platform.flags.get(name)?.isPreview ? raft?.change(steps) : keeper.changeByOperator(steps, {});
      change?.then(
        () => (isDone = true),
        () => (askedAt -= 2_800),
      );
      return false;
    });
  }

  /** Stops nodes properly, for ever. */
  async remove(...names: readonly string[]): Promise<void> {
    await this.platform.stop(...names);
    this.nodes = this.nodes.filter((name) => !names.includes(name));
  }

  /** Starts three nodes in one of the three ways, in any order. */
  async found(way = ['join', 'expect', 'file'][this.below(3)]): Promise<void> {
    if (way === 'expect') this.flags = { ...this.flags, expect: 3 };
    const names = [1, 2, 3].map(() => this.add({ ...joining, cluster: 'not started' }));
    for (const name of names) this.world.crash(name);
    for (const name of this.shuffled(names)) {
      const listed = way === 'file' ? { listed: names } : {};
      const flags = { ...this.flags, ...listed, seeds: names };
      const isFirst = way === 'join' && name === names[0];
      this.platform.start(name, isFirst ? { cluster: 'main' } : flags, { disk: 'empty' });
      await this.world.run(this.below(2) * this.below(2_000));
    }
    await this.untilReady();
    await this.until('three voters', () => this.voters.length === 3 && this.configuration?.outgoing.length === 0);
    // From now on, each node finds all others, and none creates a group when its disk is empty.
    for (const name of names) this.platform.flags.set(name, this.flags);
    if (way === 'file') for (const name of names) await this.restart(name);
  }

  /** The judgement of a node that has asked all others, as for `grp node check-stop`. Undefined: the node has ended. */
  async judgementOf(name: string): Promise<GroupJudgement | undefined> {
    const { platform } = this;
    const host = platform.host(name);
    const hasEnded = (): boolean => !platform.isRunning(name) || platform.host(name) !== host;
    let judgement: GroupJudgement | undefined;
    if (hasEnded()) return undefined;
    void host.keeper.survey().then(() => {
      const { name: group, reports } = host.keeper.reports();
      judgement = judgeGroup({ name: group, reports: reports.map((one) => platform.mistakes.report?.(one) ?? one) });
    });
    await this.until(`an answer of ${name}`, () => judgement !== undefined || hasEnded());
    return judgement;
  }

  /** Asks a node until it says that it may go. */
  async untilSafe(name: string): Promise<void> {
    for (const deadline = this.world.now + 30_000; this.world.now < deadline; await this.world.run(50)) {
      await this.untilReady([name]);
      const judgement = await this.judgementOf(name);
      if (judgement !== undefined && judgement.obstacleTo(name) === undefined) return;
    }
    throw new Error(`${name} is never safe to stop`);
  }

  async restart(name: string, how: Parameters<Platform['start']>[2] = {}): Promise<void> {
    await this.platform.stop(name);
    await this.world.run(this.below(2_000));
    this.platform.start(name, undefined, how);
    await this.untilReady([name]);
  }

  /**
   * Does what the nodes advise, one step at a time, until all are ready. Advice must never be given twice to one node,
   * nor take the last disk with one of `needed`.
   */
  async followAdvice(needed: readonly string[] = [...this.acknowledged]): Promise<void> {
    const { platform } = this;
    const advised = new Set<string>();
    // A server whose seeds don't lead to the restored group only warns. The operator knows which side is the old one.
    const adviceAt = (node: string) => {
      const { keeper } = platform.host(node);
      const own = keeper.ancestry.at(-1) ?? '';
      const isOld = keeper.strangers().some(({ view }) => !view?.isUnchecked && view?.ancestors?.includes(own));
      return keeper.conflict()?.advice ?? (isOld ? ({ action: 'set-aside', node } as const) : []);
    };
    const advice = () =>
      this.shuffled(this.nodes)
        .flatMap((name) => (platform.isRunning(name) ? adviceAt(name) : []))
        .find(({ action }) => action !== 'wait');
    const isHome = (): boolean => this.nodes.every((name) => platform.isRunning(name) && platform.host(name).isReady());
    for (;;) {
      // An operator does not read a status within milliseconds of a start.
      await this.world.run(1_500);
      await this.until('advice, or a working cluster', () => isHome() || advice() !== undefined);
      const { action, node } = advice() ?? {};
      if (node === undefined) return;
      if (advised.has(node)) return this.violate('advice', `${node} is advised again`);
      advised.add(node);
      const others = this.nodes.filter((name) => name !== node && platform.isRunning(name));
      const elsewhere = new Set(others.flatMap((name) => platform.host(name).commands));
      if (
        action === 'set-aside' &&
        platform.host(node).commands.some((one) => needed.includes(one) && !elsewhere.has(one))
      ) {
        this.violate('advice', `${node} is told to set aside the last copy of a write`);
      }
      if (action === 'fork') await platform.fork(node);
      platform.start(node, action === 'fork' ? undefined : this.flags, action === 'fork' ? {} : { disk: 'empty' });
    }
  }

  /** Starts a new node with a copy of a disk. */
  async addCopy(image: Image, flags: Flags = this.flags): Promise<string> {
    const name = `n${++this.#nameCount}`;
    await this.platform.install(name, image);
    this.nodes.push(name);
    this.platform.start(name, flags);
    return name;
  }

  /** Plans a crash or a partition of one of these nodes for the next moments. It ends by itself. */
  planFault(among: readonly string[]): void {
    const { world, platform } = this;
    const victim = among[this.below(among.length)] as string;
    const kind = ['crash', 'power cut', 'partition'][this.below(3)] as string;
    const [beginsAt, lastsMs] = [world.now + this.below(1_000), 200 + this.below(5_000)];
    this.counts[kind] = (this.counts[kind] ?? 0) + 1;
    world.at(beginsAt, () => {
      if (kind === 'partition') {
        world.network.partition(
          [victim],
          world.names.filter((name) => name !== victim),
        );
      } else if (platform.isRunning(victim)) world.crash(victim, kind === 'crash' ? 'process' : 'host');
    });
    this.faultEndsAt = beginsAt + lastsMs;
    world.at(this.faultEndsAt, () => {
      world.network.heal();
      if (this.nodes.includes(victim) && !platform.isRunning(victim)) platform.start(victim);
    });
  }

  faultEndsAt = 0;

  /** Waits until the last fault has ended, and all nodes are ready. */
  async calm(): Promise<void> {
    await this.world.run(Math.max(0, this.faultEndsAt + 1 - this.world.now));
    await this.untilReady();
  }

  /** The checks after things have calmed down. */
  async judge(): Promise<void> {
    const { platform, nodes, world } = this;
    await this.calm();
    const wanted = Math.min(7, nodes.length - 1 + (nodes.length % 2));
    const isInOrder = (): boolean =>
      this.configuration?.outgoing.length === 0 &&
      this.voters.length === wanted &&
      this.voters.every((name) => nodes.includes(name));
    await this.until('the voters', isInOrder, 45_000).catch(() =>
      this.violate('tolerance', `${nodes.length} hosts have the voters ${this.voters.join(', ')}`),
    );
    await world.run(500);
    const leaders = nodes.filter((name) => platform.host(name).status()?.role === 'leader');
    if (leaders.length > 1) this.violate('one group', `${leaders.join(' and ')} both lead`);
    for (const name of this.shuffled(this.voters).slice(0, (wanted - 1) / 2)) world.crash(name, 'host');
    await this.untilWritten().catch(() => this.violate('tolerance', `no writes after ${(wanted - 1) / 2} crashes`));
    const acknowledged = [...this.acknowledged];
    await world.run(3_000);
    this.checkWrites(acknowledged);
  }

  /** Each ready node must have these writes, and none of another cluster. */
  checkWrites(acknowledged: readonly string[]): void {
    const { platform, nodes } = this;
    for (const name of nodes.filter((one) => platform.isRunning(one) && platform.host(one).isReady())) {
      const commands = new Set(platform.host(name).commands);
      const lost = acknowledged.filter((command) => !commands.has(command));
      if (lost.length > 0) this.violate('no loss', `${name} lacks ${lost.length} acknowledged writes`);
      if ([...commands].some((command) => !command.startsWith('main'))) {
        this.violate('one group', `${name} has commands of another group`);
      }
    }
  }
}

/** What can be wrong with a node when an operator asks whether another one may go. */
export const faults = {
  crash: async ({ world }: Operator, name: string) => world.crash(name, 'host'),
  stop: ({ platform }: Operator, name: string) => platform.stop(name),
  async 'interrupted stop'(operator: Operator, name: string) {
    void operator.platform.host(name).stop();
    await operator.world.run(operator.below(100));
    operator.world.crash(name);
  },
  'interrupted retire': async ({ platform }: Operator, name: string) => void platform.host(name).keeper.leave(),
  'cut off': async ({ world }: Operator, name: string) =>
    world.network.partition(
      [name],
      world.names.filter((other) => other !== name),
    ),
  async 'no role'({ platform }: Operator, name: string) {
    await platform.stop(name);
    platform.start(name, { ...(platform.flags.get(name) as Flags), lacksRole: true });
  },
  async 'full disk'(operator: Operator, name: string) {
    const { platform, counts } = operator;
    // After the first ballast, a new log has too much room in reserve.
    if (counts['full disk'] !== undefined) return;
    counts['full disk'] = 1;
    await operator.untilSafe(name);
    platform.flags.set(name, { ...(platform.flags.get(name) as Flags), hasSmallLog: true });
    await operator.restart(name, { disk: 'empty' });
    await operator.untilSafe(name);
    platform.setFull(name, true);
    const ballast = new TextEncoder().encode(JSON.stringify('main'.padEnd(3_000)));
    await operator.until(`${name} full`, () => {
      for (const other of platform.running) {
        platform
          .host(other)
          .raft?.propose(ballast)
          .catch(() => {});
      }
      const lastOf = (one: string): number => platform.host(one).status()?.lastIndex ?? 0;
      return platform.running.some((other) => lastOf(other) > lastOf(name) + 30);
    });
  },
} as const;

/** Does what a verdict advises. An operator who is told to start a host that is lost starts a new one. */
async function follow(operator: Operator, { action, node }: NodeAdvice): Promise<void> {
  const { platform, world, nodes } = operator;
  if (action === 'wait' || action === 'ask') return;
  if (node === null || !nodes.includes(node)) {
    // New nodes that reach only each other would create a group of their own.
    world.network.heal();
    return operator.untilReady([operator.add()]).catch(() => {});
  }
  if (action === 'set-aside') return operator.violate('advice', `${node} is told to set aside the cluster's own data`);
  if (action === 'free-space') return platform.setFull(node, false);
  if (action === 'end-retirement') return platform.host(node).keeper.stay();
  if (action === 'start' && platform.isRunning(node)) return world.network.heal();
  platform.setFull(node, false);
  platform.start(node, { ...(platform.flags.get(node) as Flags), lacksRole: false });
}

const adviceStepsMax = 20;

/**
 * Asks any node whether `target` may stop or lose its disk, or how many may fail, and follows its advice until it says
 * yes. Then does it, and checks that writes continue.
 */
export async function actOnVerdict(operator: Operator, action: 'stop' | 'discard-disk' | 'fail', target: string) {
  const { platform, world } = operator;
  let asked: string | null = null;
  for (let step = 0; ; step++) {
    if (step === adviceStepsMax) return operator.violate('advice', `it does not lead to a yes for ${target}`);
    await world.run(1_500);
    const able = operator.nodes.filter((name) => platform.isRunning(name) && !platform.flags.get(name)?.lacksRole);
    const judgement = await operator.judgementOf(
      able.find((name) => name === asked) ?? (operator.shuffled(able)[0] as string),
    );
    if (judgement === undefined) continue;
    const obstacles = [judgement.obstacleTo(target) ?? []].flat();
    if (action === 'fail' && judgement.doubt === undefined) {
      const voters = judgement.servers.voters.map(nodeOfServer).filter((name) => platform.isRunning(name));
      const fit = voters.filter((name) => !judgement.missing.some(({ node }) => node === name));
      for (const name of operator.shuffled(fit).slice(0, judgement.tolerance)) world.crash(name, 'host');
      break;
    }
    if (action !== 'fail' && stopVerdict(obstacles, action) === 'yes') {
      await platform.stop(target);
      // A node that has no part in a group without a leader may stop, although there are no writes.
      if (judgement.doubt !== undefined) return;
      break;
    }
    const [given] = operator.shuffled((action === 'fail' ? judgement.doubt : obstacles[0])?.advice ?? []);
    if (given === undefined) return operator.violate('advice', `there is none for ${target}`);
    const advice = platform.mistakes.advice?.(given) ?? given;
    operator.counts[`advice ${advice.action}`] = (operator.counts[`advice ${advice.action}`] ?? 0) + 1;
    asked = advice.action === 'ask' ? advice.node : null;
    await follow(operator, advice);
  }
  await operator.untilWritten().catch(() => operator.violate('verdict', `no writes after a yes to ${action}`));
  if (action !== 'discard-disk') return;
  platform.setFull(target, false);
  platform.start(target, operator.flags, { disk: 'empty' });
}

/** What operators and platforms do. Each leaves all nodes of `operator.nodes` running. */
export const deeds: Readonly<Record<string, (operator: Operator, hasFault: boolean) => Promise<void>>> = {
  async grow(operator, hasFault) {
    if (operator.nodes.length > 6) return;
    if (hasFault) operator.planFault(operator.nodes);
    for (let count = 1 + operator.below(2); count > 0; count--) operator.add();
  },
  async shrink(operator, hasFault) {
    const [first, second] = operator.shuffled(operator.nodes) as [string, string];
    const gone = [first, second].slice(0, Math.min(hasFault ? 1 : 2, operator.nodes.length - 3));
    if (hasFault) operator.planFault(operator.nodes.filter((name) => !gone.includes(name)));
    await operator.remove(...gone);
  },
  /** A rolling deployment of containers: the platform knows only whether a node is ready. */
  async surge(operator, hasFault) {
    for (const old of operator.shuffled(operator.nodes)) {
      await operator.untilReady([operator.add()]);
      if (hasFault) operator.planFault(operator.nodes.filter((name) => name !== old));
      await operator.remove(old);
      if (!hasFault) continue;
      await operator.calm();
      await operator.untilSafe(operator.nodes[0] as string);
    }
  },
  async 'all at once'(operator) {
    const old = [...operator.nodes];
    await operator.untilReady(old.map(() => operator.add()));
    await operator.remove(...old);
  },
  async 'new disk'(operator, hasFault) {
    const [name, ...others] = operator.shuffled(operator.nodes) as [string, ...string[]];
    await operator.untilSafe(name);
    if (hasFault) operator.planFault(others);
    await operator.restart(name, { disk: 'empty', ...(operator.below(2) === 0 && { address: 'new' }) });
  },
  async 'lost host'(operator) {
    const [name] = operator.shuffled(operator.nodes) as [string];
    await operator.untilSafe(name);
    operator.world.crash(name, 'host');
    operator.nodes = operator.nodes.filter((other) => other !== name);
    await operator.untilReady([operator.add()]);
  },
  /** All stop, together or in any order, and return at new addresses. */
  async 'whole stop'(operator) {
    const { platform, nodes } = operator;
    if (operator.below(2) === 0) await platform.stop(...nodes);
    for (const name of operator.shuffled(nodes)) await platform.stop(name);
    for (const name of operator.shuffled(nodes)) {
      platform.start(name, undefined, { address: 'new' });
      await operator.world.run(operator.below(1_000));
    }
  },
  /** A voter is demoted, stays a learner through a fault and a new disk, and is promoted again. */
  async demote(operator, hasFault) {
    if (operator.nodes.length < 4) await operator.untilReady([operator.add()]);
    await operator.until(
      'no lost voter',
      () => operator.voters.length > 0 && operator.livingVoters.length === operator.voters.length,
      45_000,
    );
    const [name] = operator.shuffled(operator.livingVoters) as [string];
    await operator.change({ type: 'demote', id: name });
    await operator.until('three voters', () => operator.voters.length >= 3 && !operator.voters.includes(name));
    await operator.untilWritten();
    operator.copies.add(name);
    if (hasFault) operator.planFault(operator.livingVoters);
    await operator.restart(name, operator.below(2) === 0 ? { disk: 'empty' } : {});
    await operator.calm();
    await operator.restart(operator.livingVoters[0] as string);
    operator.copies.delete(name);
    await operator.change({ type: 'promote', id: name });
    // An even number of voters stays as the operator has made it, until one of them goes.
    if (operator.nodes.length % 2 === 0) await operator.restart(name);
  },
  /** Up to two nodes have a fault. The operator acts on a verdict, and then ends the faults. */
  async verdict(operator) {
    const { platform, world } = operator;
    const kinds = operator.shuffled(Object.keys(faults) as (keyof typeof faults)[]).slice(0, operator.below(3));
    const victims = operator.shuffled(operator.nodes);
    // Only a cluster that works can fill a disk.
    for (const kind of kinds.toSorted((a, b) => Number(b === 'full disk') - Number(a === 'full disk'))) {
      await faults[kind](operator, victims.pop() as string);
    }
    await world.run(operator.below(4_000));
    const action = (['stop', 'discard-disk', 'fail'] as const)[operator.below(3)] ?? 'stop';
    world.note(`${kinds.join(', ')}; ${action}`);
    await actOnVerdict(operator, action, operator.shuffled(operator.nodes)[0] as string);
    world.network.heal();
    for (const name of operator.nodes) {
      const { lacksRole, ...flags } = platform.flags.get(name) as Flags;
      platform.setFull(name, false);
      if (lacksRole === true || !platform.isRunning(name)) platform.start(name, flags);
      else platform.host(name).keeper.stay();
    }
    await operator.untilReady();
    const acknowledged = [...operator.acknowledged];
    await world.run(2_000);
    operator.checkWrites(acknowledged);
  },
  /** A host is cloned once or twice, and the clones start beside it. */
  async clone(operator) {
    const { platform, world } = operator;
    if (operator.nodes.length > 5) return;
    const [name] = operator.shuffled(operator.nodes) as [string];
    await operator.untilSafe(name);
    const image = await platform.image(name);
    platform.start(name);
    if (operator.below(2) === 0) await operator.untilReady();
    const clones = [await operator.addCopy(image)];
    if (operator.below(2) === 0) clones.push(await operator.addCopy(image));
    await world.run(3_000);
    await operator.untilReady([name]);
    const running = clones.filter((clone) => platform.host(clone).status() !== undefined);
    if (running.length > 0) operator.violate('one group', `${running.join(' and ')} run with the id of ${name}`);
    await operator.followAdvice();
  },
  /** The disk of a follower is set back to an earlier state. */
  async 'set back'(operator) {
    const { platform } = operator;
    const [name] = operator.shuffled(operator.nodes) as [string];
    await operator.untilSafe(name);
    const image = await platform.image(name);
    platform.start(name);
    await operator.untilReady();
    await operator.untilWritten();
    // A rollback that no leader sees is outside the fault model.
    if (platform.host(name).status()?.role === 'leader') return;
    await platform.install(name, image);
    platform.start(name);
  },
  /** All hosts but two are lost. One or both are recovered, or a backup is restored beside one of them. */
  async disaster(operator) {
    const { platform, world } = operator;
    const backup = [...operator.acknowledged];
    // A third of the backups are those of 0.10.0.
    const ancestry = operator.below(3) === 0 ? undefined : operator.ancestry;
    await operator.untilWritten();
    await world.run(1_000);
    await operator.until('a leader', () => operator.livingVoters.length > 1);
    const [first, second] = operator.shuffled(operator.livingVoters) as [string, string];
    const lost = operator.nodes.filter((name) => name !== first && name !== second);
    const way = operator.below(3);
    for (const name of way === 0 ? [...lost, first] : operator.nodes) world.crash(name);
    operator.nodes = [first, second];
    operator.acknowledged.splice(0, Infinity, ...backup);
    operator.flags = joining;
    if (way === 0) await platform.restore(first, backup, ancestry);
    else await platform.recover(first);
    if (way === 2) await platform.recover(second);
    // Two groups both take writes until they have met, and one of them is set aside.
    operator.isWriting = false;
    for (const name of way === 0 ? [first] : operator.nodes) platform.start(name, joining);
    while (operator.nodes.length < 3) operator.add();
    await operator.followAdvice(backup);
    operator.isWriting = true;
    await operator.until('three voters', () => operator.voters.length === 3);
  },
  /** A node that has run alone is joined to the cluster. It may have the name of a server. Then it is emptied. */
  async stray(operator) {
    const { platform, world } = operator;
    if (operator.nodes.length > 6) return;
    // A cluster without data rightly gives way to a node that has some.
    if (operator.acknowledged.length === 0) await operator.untilWritten();
    const [former] = operator.shuffled(operator.nodes) as [string];
    const isNamesake = operator.below(2) === 0;
    if (isNamesake) await operator.untilSafe(former);
    const name = isNamesake ? former : operator.add({ cluster: 'trial' });
    if (isNamesake) platform.start(name, { cluster: 'trial' }, { disk: 'empty' });
    await world.run(2_000);
    // The cluster may have found the node at once, and taken it in or refused it.
    if (platform.host(name).commands.every((command) => !command.startsWith('trial'))) {
      platform.flags.set(name, operator.flags);
      await operator.restart(name, { disk: 'empty' });
      return;
    }
    await platform.stop(name);
    platform.start(name, operator.flags);
    await world.run(3_000);
    const { commands } = platform.host(name);
    if (platform.host(name).isReady()) operator.violate('one group', `${name} is ready with a group of its own`);
    if (commands.length === 0 || commands.some((command) => command.startsWith('main'))) {
      operator.violate('one group', `the directory of ${name} was changed`);
    }
    await operator.restart(name, { disk: 'empty' });
  },
};

/**
 * Whether a voter with a torn last write waits for a voter whose host is lost. No safe rule can elect a leader then
 * (docs/guarantees.md), because only the lost host could say whether the torn entries were committed.
 */
function awaitsLostVoter({ platform, nodes }: Operator): boolean {
  const statuses = platform.running.flatMap((name) => platform.host(name).status() ?? []);
  const isLost = (id: string): boolean => !nodes.includes(id.replace(/\..*/, ''));
  const waits = statuses.some(
    ({ id, isRecovering, configuration: { voters } }) => isRecovering && voters.includes(id) && voters.some(isLost),
  );
  return waits && statuses.every(({ role }) => role !== 'leader');
}

/** One seed: a cluster is founded, some things are done to it, and the result is judged. */
export async function playOperator(
  seed: number,
  options: { mistakes?: Mistakes; names?: readonly string[]; count?: number } = {},
) {
  const operator = new Operator(seed, options.mistakes);
  const names = options.names ?? Object.keys(deeds);
  try {
    await operator.found();
    for (let count = options.count ?? 3; count > 0; count--) {
      const name = names[operator.below(names.length)] as string;
      operator.counts[name] = (operator.counts[name] ?? 0) + 1;
      operator.world.note(name);
      await deeds[name]?.(operator, options.mistakes === undefined && operator.below(2) === 0);
      await operator.calm();
      await operator.untilWritten();
    }
    await operator.judge();
  } catch (cause) {
    if (operator.counts['power cut'] !== undefined && awaitsLostVoter(operator)) {
      operator.counts['torn beside a lost voter'] = 1;
    } else operator.violate('progress', `after ${Object.keys(operator.counts).join(', ')}: ${String(cause)}`);
  }
  for (const fault of operator.platform.faults) operator.violate('one group', fault);
  return { traceHash: operator.world.traceHash(), violations: operator.violations, counts: operator.counts };
}
