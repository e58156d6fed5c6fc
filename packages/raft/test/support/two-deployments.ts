// Production and staging have the same node names and no labels. A seeded operator works on both while clients write.
//
// The operator does what the manual allows, and makes three mistakes: removing a running voter before a dead one, giving an
// address of one deployment to the other, and exchanging two disks.
import type { GrpError } from '@grp/core';
import { below, pick } from '@grp/core/internal';
import type { MembershipStep } from '../../src/index.ts';
import { Platform, type Flags, type GroupHost } from './group-hosts.ts';

const writeEveryMs = 500;
/** The node `a` of each deployment holds this format level. */
const heldLevel = 6;

/** A check has failed, or the deployment has not done in time what it should. */
class Violation extends Error {
  readonly checker: string;

  constructor(checker: string, message: string) {
    super(message);
    this.checker = checker;
  }
}

/** The nodes of one deployment, and the writes that its clients have seen acknowledged. */
export class Site {
  readonly name: string;
  readonly platform: Platform;
  /** The host of each node. */
  readonly hosts = new Map<string, string>();
  /** Nodes with a disk of the other deployment. Clients know their store, so they refuse these nodes. */
  readonly refused = new Set<string>();
  acknowledged: string[] = [];
  /** How often the operator has restarted a fenced node. */
  fencedCount = 0;
  #writeCount = 0;
  #nodeCount = 0;

  constructor(platform: Platform, name: string) {
    this.platform = platform;
    this.name = name;
    const { world } = platform;
    const write = (): void => {
      this.#write();
      world.at(world.now + writeEveryMs, write);
    };
    world.at(0, write);
  }

  get nodes(): string[] {
    return [...this.hosts.keys()];
  }

  get running(): string[] {
    return this.nodes.filter((node) => this.platform.isRunning(this.hostOf(node)));
  }

  /** The ready leaders. More than one means split brain, or an election. */
  get leaders(): GroupHost[] {
    const apps = this.running.filter((node) => !this.refused.has(node)).map((node) => this.app(node));
    return apps.filter((app) => app.status()?.role === 'leader' && app.server.isServing);
  }

  /** The nodes that vote. It is empty without a leader, and during a change. */
  get voters(): string[] {
    const [leader] = this.leaders;
    const { voters = [], outgoing = [] } = leader?.status()?.committedConfiguration.configuration ?? {};
    return outgoing.length > 0 ? [] : this.running.filter((node) => voters.includes(this.app(node).status()?.id ?? ''));
  }

  hostOf(node: string): string {
    return this.hosts.get(node) as string;
  }

  app(node: string): GroupHost {
    return this.platform.host(this.hostOf(node));
  }

  /** Starts a node with the usual command. */
  start(node: string, how: Parameters<Platform['start']>[2] = {}, more: Partial<Flags> = {}): void {
    const flags = { cluster: this.name, name: node, join: true, expect: 3, hasSmallLog: true, ...more };
    this.platform.start(this.hostOf(node), node === 'a' ? { ...flags, formatLevelMax: heldLevel } : flags, how);
  }

  /** Starts a new node on a new host. */
  add(): string {
    const node = String.fromCodePoint(97 + this.#nodeCount++);
    this.hosts.set(node, this.newHost());
    this.start(node);
    return node;
  }

  newHost(): string {
    return `host${this.platform.world.names.length + 1}`;
  }

  stop(...nodes: readonly string[]): Promise<void> {
    return this.platform.stop(...nodes.map((node) => this.hostOf(node)));
  }

  /** Kills a node, and puts its disk into another host. The node stays down. */
  async move(node: string, host: string): Promise<void> {
    await this.platform.install(host, await this.platform.image(this.hostOf(node)));
    this.hosts.set(node, host);
  }

  /** Waits for up to a minute. The operator restarts a node that another group fences, so that it forgets that group. */
  async until(what: string, holds: () => boolean): Promise<void> {
    const { world } = this.platform;
    for (let round = 0; round < 6; round++) {
      const endsAt = world.now + 10_000;
      await world.runUntil(() => holds() || world.now >= endsAt, { withinMs: 11_000, everyMs: 100 });
      if (holds()) return;
      for (const node of this.running.filter((one) => this.app(one).server.conflict?.isFinal === false)) {
        this.fencedCount++;
        this.start(node);
      }
    }
    const states = this.running.map((node) => `${node}: ${this.app(node).server.notReady()?.code ?? 'ready'}`);
    throw new Violation('serves again', `${this.name} waits in vain for ${what} (${states.join(', ')})`);
  }

  async untilWritten(): Promise<void> {
    const count = this.acknowledged.length;
    await this.until('a write', () => this.acknowledged.length > count);
  }

  /** Waits until all nodes are ready and have agreed on their id, three of them vote, and writes succeed. */
  async settle(): Promise<void> {
    const isReady = (node: string): boolean => this.app(node).isReady() && this.app(node).keeper.finalId !== undefined;
    await this.until('its nodes', () => this.running.length === this.hosts.size && this.nodes.every(isReady));
    await this.until('its voters', () => {
      const { length } = this.voters;
      return length >= 3 && length === this.leaders[0]?.status()?.configuration.voters.length;
    });
    await this.untilWritten();
  }

  /** Gives a command to the leader. Returns `done`, or the reason of the refusal. */
  async change(...steps: readonly MembershipStep[]): Promise<unknown> {
    let outcome: unknown;
    await this.until('a leader', () => this.leaders.length > 0);
    (this.leaders[0] as GroupHost).keeper.changeByOperator(steps, {}).then(
      () => (outcome = 'done'),
      (error: GrpError) => (outcome = error.context['reason'] ?? error.code),
    );
    await this.until('a change', () => outcome !== undefined);
    return outcome;
  }

  /** Adds nodes, or stops them gracefully, until there are so many. The node with the hold stays. */
  async resize(count: number): Promise<void> {
    while (this.hosts.size < count) this.add();
    await this.settle();
    while (this.hosts.size > count) {
      const node = this.any(this.nodes.filter((one) => one !== 'a'));
      await this.stop(node);
      this.hosts.delete(node);
      await this.settle();
    }
  }

  any(nodes: readonly string[] = this.nodes): string {
    return pick(this.platform.world.random, nodes) as string;
  }

  draw(count: number): number {
    return below(this.platform.world.random, count);
  }

  /** Each node must get all acknowledged writes, and have none of the other deployment. */
  async checkWrites(): Promise<void> {
    const acknowledged = [...this.acknowledged];
    await this.platform.world.run(500);
    for (const node of this.nodes) {
      const { commands } = this.app(node);
      const lost = acknowledged.filter((command) => !commands.includes(command));
      if (lost.length > 0) throw new Violation('no loss', `${node} of ${this.name} lacks ${lost.length} writes`);
      if (commands.some((command) => !command.startsWith(this.name))) {
        throw new Violation('one store', `${node} of ${this.name} has writes of the other deployment`);
      }
    }
  }

  #write(): void {
    for (const { raft } of this.leaders) {
      const command = `${this.name} ${this.#writeCount++}`;
      raft?.propose(new TextEncoder().encode(JSON.stringify(command))).then(
        () => this.acknowledged.push(command),
        () => {},
      );
    }
  }
}

/** Gives a node of `site` the address of a node of `other`, which is down for some seconds and then gets a new one. */
async function reuseAddress(site: Site, other: Site, node: string): Promise<void> {
  const former = other.any();
  const host = other.hostOf(former);
  await other.stop(former);
  await other.move(former, other.newHost());
  await site.move(node, host);
  site.start(node);
  await site.platform.world.run(2_000 + site.draw(4_000));
  other.start(former);
}

/** The replica of a node differs, and the node restarts. Then the operator empties it. */
export async function restartQuarantined(site: Site, node: string): Promise<void> {
  const { differing, world } = site.platform;
  differing.add(site.hostOf(node));
  await site.until('a quarantine', () => site.app(node).server.notReady()?.code === 'differs');
  await site.stop(node);
  differing.clear();
  await world.run(2_000 + site.draw(2_000));
  site.start(node);
  await world.run(4_000);
  if (site.app(node).server.notReady()?.code !== 'differs') {
    throw new Violation('quarantine', `a restart has ended that of ${node}`);
  }
  site.start(node, { disk: 'empty' });
}

/** What the operator does to `site`. After each deed, all nodes run. */
export const deeds = {
  /** All nodes restart and load their state slowly. New nodes may start beside them. */
  async 'slow start'(site) {
    await site.resize(3);
    for (const node of site.nodes) site.app(node).raft?.snapshot();
    await site.platform.world.run(300);
    await site.stop(...site.nodes);
    for (const node of site.nodes) site.start(node, {}, { loadMs: 3_000 + site.draw(12_000) });
    for (let count = site.draw(4) === 0 ? 1 : 3; count > 0; count--) site.add();
  },
  async restart(site) {
    const node = site.any();
    await site.stop(node);
    await site.platform.world.run(site.draw(4_000));
    site.start(node, site.draw(2) === 0 ? { address: 'new' } : {});
  },
  resize: (site) => site.resize(3 + site.draw(3)),
  async 'empty disk'(site) {
    const node = site.any();
    await site.stop(node);
    site.start(node, { disk: 'empty' });
  },
  async quarantine(site) {
    await site.resize(4);
    await restartQuarantined(site, site.any());
  },
  /** While the node with the hold restarts, a feature needs a higher format level. */
  async hold(site) {
    await site.resize(4);
    await site.stop('a');
    await site.platform.world.run(2_000 + site.draw(2_000));
    await site.until('a leader', () => site.leaders.length > 0);
    const { level } = (site.leaders[0] as GroupHost).server.consistency;
    level.raise(heldLevel + 1).catch(() => {});
    await site.platform.world.run(1_500);
    if (level.required > heldLevel) throw new Violation('hold', `the format level has risen to ${level.required}`);
    site.start('a');
  },
  /** A host is lost. The operator removes it and another node, in any order, and then adds two new ones. */
  async remove(site) {
    const { world } = site.platform;
    await site.resize(3);
    const gone = site.nodes.filter((node) => node !== 'a');
    // For a node that has had a new disk, its name would mean the server of the old one.
    const ids = gone.map((node) => site.app(node).status()?.id ?? node);
    world.crash(site.hostOf(site.any(gone)), site.draw(2) === 0 ? 'host' : 'process');
    await world.run(site.draw(2) * site.draw(3_000));
    for (const id of [...ids, ...ids]) {
      await site.change({ type: 'remove', id });
      await site.untilWritten();
    }
    await site.stop(...gone);
    for (const node of gone) site.hosts.delete(node);
    await site.resize(3);
  },
  async demote(site) {
    await site.resize(4);
    const node = site.any(site.voters);
    await site.change({ type: 'demote', id: node });
    await site.settle();
    await site.change({ type: 'promote', id: node });
  },
  /** The majority is lost, and the operator accepts the loss of writes. The survivor may get a reused address. */
  async recover(site, other) {
    const { platform } = site;
    const survivor = site.any(site.voters);
    for (const node of site.nodes) platform.world.crash(site.hostOf(node), 'host');
    const { commands } = site.app(survivor);
    site.acknowledged = site.acknowledged.filter((command) => commands.includes(command)).slice(0, -1);
    await platform.recover(site.hostOf(survivor));
    if (site.draw(3) > 0) await reuseAddress(site, other, survivor);
    else site.start(survivor);
    await site.untilWritten();
    for (const node of site.nodes.filter((one) => one !== survivor)) site.start(node, { disk: 'empty' });
  },
  async 'reused address'(site, other) {
    const node = site.any();
    await site.stop(node);
    await reuseAddress(site, other, node);
  },
  /** The two nodes `a` get each other's disks. The operator notices it, and puts them back. */
  async 'exchanged disks'(site, other) {
    const { platform } = site;
    const exchange = async (): Promise<void> => {
      await platform.stop(site.hostOf('a'), other.hostOf('a'));
      const [own, others] = [await platform.image(site.hostOf('a')), await platform.image(other.hostOf('a'))];
      await platform.install(site.hostOf('a'), others);
      await platform.install(other.hostOf('a'), own);
      for (const one of [site, other]) one.start('a');
    };
    for (const { refused } of [site, other]) refused.add('a');
    await exchange();
    await platform.world.run(1_000 + site.draw(4_000));
    await exchange();
    for (const { refused } of [site, other]) refused.clear();
  },
} satisfies Record<string, (site: Site, other: Site) => Promise<void>>;

type Deed = keyof typeof deeds;

/** Starts three nodes of a deployment, and waits until they serve. */
export async function foundSite(platform: Platform, name: string): Promise<Site> {
  const site = new Site(platform, name);
  await site.resize(3);
  return site;
}

/** One seed: both deployments are founded, and are checked after each deed. @param planned default: two random deeds */
export async function playDeployments(seed: number, planned?: readonly Deed[]) {
  const platform = new Platform(seed);
  const { world } = platform;
  const chosen = planned ?? [1, 2].map(() => pick(world.random, Object.keys(deeds)) as Deed);
  const violations: { checker: string; message: string; at: number }[] = [];
  const counts: Record<string, number> = {};
  const violate = (checker: string, message: string): void =>
    void violations.push({ checker, message: `after ${Object.keys(counts).join(', ')}: ${message}`, at: world.now });

  try {
    const sites = [await foundSite(platform, 'production'), await foundSite(platform, 'staging')];
    for (const deed of chosen) {
      const [site, other] = (below(world.random, 2) === 0 ? sites : sites.toReversed()) as [Site, Site];
      counts[deed] = (counts[deed] ?? 0) + 1;
      world.note(`${deed} in ${site.name}`);
      await deeds[deed](site, other);
      for (const one of sites) await one.settle();
      for (const one of sites) await one.checkWrites();
    }
    for (const { fencedCount } of sites) if (fencedCount > 0) counts['fenced'] = fencedCount + (counts['fenced'] ?? 0);
  } catch (cause) {
    if (!(cause instanceof Violation)) throw cause;
    violate(cause.checker, cause.message);
  }
  for (const fault of platform.faults) violate('no fault', fault);
  return { traceHash: world.traceHash(), violations, counts };
}
