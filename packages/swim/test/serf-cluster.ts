import type { Address, Keyring, Millis, Random } from '@grp/core';
import { below, chance } from '@grp/core/internal';
import { encodeTags, isMalformed, openDatagram } from '@grp/memberlist-wire';
import { seededRandom } from '@grp/sim/internal';
import type { MemberStatus, Tags } from '../src/api.ts';
import { swimConfig } from '../src/config.ts';
import type { Effect, SerfOutput } from '../src/protocol/effects.ts';
import type { MemberRecord } from '../src/membership/members.ts';
import { localSerfState, mergeSerfState, receiveSerf } from '../src/serf/layer.ts';
import { expireQueries, respond } from '../src/serf/queries.ts';
import { SwimState } from '../src/protocol/state.ts';

export interface ClusterOptions {
  readonly count?: number;
  readonly seed?: number;
  /** Share of all messages that is lost, gossip and direct. */
  readonly loss?: number;
  /** Share of direct messages that is lost besides. */
  readonly directLoss?: (from: string, to: string) => boolean;
  readonly keyring?: (name: string) => Keyring | undefined;
  readonly tags?: (name: string) => Tags;
  readonly names?: (index: number) => string;
}

export interface TestNode {
  readonly name: string;
  readonly address: Address;
  readonly swim: SwimState;
  readonly outputs: SerfOutput[];
  /** How often something was refused, by reason. */
  readonly drops: Record<string, number>;
  /** Bodies that the node has gossiped, its own and those passed on. */
  readonly gossiped: { readonly body: Uint8Array; readonly key: string }[];
  readonly sent: { readonly to: Address; readonly body: Uint8Array }[];
}

const config = swimConfig.resolve({ gossipIntervalMs: 200 });

interface Delivery {
  readonly at: Millis;
  readonly order: number;
  readonly to: TestNode;
  readonly from: Address;
  readonly body: Uint8Array;
}

/**
 * Members that run only Serf's functions, in memory and on virtual time. Each takes the others for Serf agents. Gossip
 * goes to all members, with delay, duplicates and loss.
 */
export class SerfCluster {
  readonly nodes: TestNode[] = [];
  readonly random: Random;
  readonly #options: ClusterOptions;
  #queue: Delivery[] = [];
  #order = 0;
  #now: Millis = 0;

  constructor(options: ClusterOptions = {}) {
    this.#options = options;
    this.random = seededRandom(options.seed ?? 1);
    for (let index = 0; index < (options.count ?? 5); index++) {
      this.#add(options.names?.(index) ?? `n${index}`, `10.0.0.${index + 1}:7946` as Address);
    }
    for (const node of this.nodes) {
      for (const other of this.nodes) if (other !== node) node.swim.list.add(other.swim.self.facts, 'alive', 0);
    }
    this.#setTime(1_000);
  }

  node(index: number): TestNode {
    return this.nodes[index] as TestNode;
  }

  /** Both sides of a push-pull; `join`: the first is joining through the second. */
  pushPull(a: TestNode, b: TestNode, { join = false } = {}): void {
    const ofA = localSerfState(a.swim);
    const ofB = localSerfState(b.swim);
    mergeSerfState(b.swim, ofA, false);
    mergeSerfState(a.swim, ofB, join);
  }

  /** Lets virtual time pass. */
  run(ms: Millis): void {
    const end = this.#now + ms;
    for (;;) {
      const deadlines = this.nodes.map(({ swim }) => swim.queries.deadlines.earliest() ?? Number.POSITIVE_INFINITY);
      const delivery = this.#queue[0];
      const at = Math.min(delivery?.at ?? Number.POSITIVE_INFINITY, ...deadlines);
      if (at > end) break;
      this.#setTime(Math.max(this.#now, at));
      if (delivery?.at === at) {
        this.#queue.shift();
        receiveSerf(delivery.to.swim, delivery.body, delivery.from);
      } else {
        expireQueries(this.node(deadlines.indexOf(at)).swim);
      }
    }
    this.#setTime(end);
  }

  #setTime(now: Millis): void {
    this.#now = now;
    for (const { swim } of this.nodes) swim.now = now;
  }

  #add(name: string, address: Address): void {
    const swim = new SwimState({
      name,
      address,
      meta: encodeTags(this.#options.tags?.(name) ?? {}),
      incarnation: 1,
      config,
      random: this.random.fork(name),
      datagramBytes: 1_400,
      wallMs: (at) => at,
      keyring: this.#options.keyring?.(name),
    });
    const node: TestNode = { name, address, swim, outputs: [], drops: {}, gossiped: [], sent: [] };
    // There are no steps and no gossip rounds here, so effects and gossip are executed at once.
    swim.effects.push = (...effects) => {
      for (const effect of effects) this.#perform(node, effect);
      return 0;
    };
    swim.gossip.queue.add = (key, part) => {
      const body = decodeBody(part);
      node.gossiped.push({ body, key });
      for (const other of this.nodes) if (other !== node) this.#send(node, other, body, false);
    };
    this.nodes.push(node);
  }

  #perform(node: TestNode, effect: Effect): void {
    if (effect.type === 'output') {
      node.outputs.push(effect.output);
    } else if (effect.type === 'drop') {
      const reason = effect.reason.replace(/^serf: /, '');
      node.drops[reason] = (node.drops[reason] ?? 0) + 1;
    } else if (effect.type === 'send') {
      const other = this.nodes.find(({ address }) => address === effect.to);
      for (const body of effect.parts.map(decodeBody)) {
        node.sent.push({ to: effect.to, body });
        if (other !== undefined) this.#send(node, other, body, true);
      }
    }
  }

  #send(from: Pick<TestNode, 'name' | 'address'>, to: TestNode, body: Uint8Array, direct: boolean): void {
    const copies = 1 + Number(chance(this.random, 0.1));
    for (let copy = 0; copy < copies; copy++) {
      if (chance(this.random, this.#options.loss ?? 0)) continue;
      if (direct && this.#options.directLoss?.(from.name, to.name) === true) continue;
      this.#queue.push({
        at: this.#now + 1 + below(this.random, 50),
        order: this.#order++,
        to,
        from: from.address,
        body,
      });
    }
    this.#queue.sort((a, b) => a.at - b.at || a.order - b.order);
  }
}

function decodeBody(part: Uint8Array): Uint8Array {
  const parts = openDatagram(part, {});
  const message = isMalformed(parts) ? undefined : parts[0]?.message;
  if (message?.type !== 'user') throw new Error('not a message of Serf');
  return message.body;
}

export function recordOf({ swim }: TestNode, name: string): MemberRecord {
  return swim.list.get(name) as MemberRecord;
}

/** Changes the status of a member in the node's list, and nothing else. */
export function setStatus(node: TestNode, name: string, status: MemberStatus): void {
  const record = recordOf(node, name);
  node.swim.list.setStatus(record, status, record.incarnation, node.swim.now);
}

export function text(bytes: Uint8Array): string {
  return new TextDecoder().decode(bytes);
}

export function bytes(value: string): Uint8Array {
  return new TextEncoder().encode(value);
}

export function outputsOf<Type extends SerfOutput['type']>(
  node: TestNode,
  type: Type,
): Extract<SerfOutput, { type: Type }>[] {
  return node.outputs.filter((output) => output.type === type) as Extract<SerfOutput, { type: Type }>[];
}

export function eventsOf(node: TestNode): string[] {
  return outputsOf(node, 'user-event').map(({ name, payload }) => `${name}:${text(payload)}`);
}

export function dropsOf(node: TestNode): Record<string, number> {
  return node.drops;
}

/** Every application responds to each query with its name and what it was asked. */
export function respondToAll(cluster: SerfCluster): void {
  for (const { swim, outputs, name } of cluster.nodes) {
    const push = outputs.push.bind(outputs);
    outputs.push = (...added) => {
      const size = push(...added);
      for (const output of added) {
        if (output.type === 'query') respond(swim, output.queryKey, bytes(`${name}<${text(output.payload)}`));
      }
      return size;
    };
  }
}
