import type { Address, Random } from '@grp/core';
import { below, chance, pick } from '@grp/core/internal';
import {
  encodeSerf,
  encodeTags,
  isMalformed,
  openDatagram,
  type Message,
  type NodeState,
  type SerfMessage,
  type StreamMessage,
} from '@grp/memberlist-wire';
import { seededRandom } from '@grp/sim/internal';
import { encodeAckPayload } from '../../src/detection/ack-payload.ts';
import { swimConfig } from '../../src/config.ts';
import { writeMeta } from '../../src/membership/members.ts';
import type { Effect, Input, MachineOptions } from '../../src/protocol.ts';

const names = ['a', 'b', 'c', 'd', 'e', 'f:1'];
const addresses = names.map((_, index) => `10.0.0.${index + 1}:7946` as Address);
const metas = [writeMeta({}, 1_000), writeMeta({ role: 'web' }, 1_000), writeMeta({}, 500), encodeTags({})];
const versions = Uint8Array.of(1, 5, 2, 2, 5, 5);

/** The member `a`, with small limits and short times, so that a short run reaches them. */
export function machineOptions(seed: number): MachineOptions {
  return {
    name: 'a',
    address: addresses[0] as Address,
    meta: metas[0] as Uint8Array,
    incarnation: 1,
    config: swimConfig.resolve({ broadcastsMax: 16, forgetDownMs: 5_000, forgetLeftMs: 3_000 }),
    random: seededRandom(seed),
    datagramBytes: 1_400,
    wallMs: (at) => 1_000 + at,
  };
}

/**
 * Well-formed inputs that make no sense together. There are few names, addresses and incarnations, so they contradict
 * each other often. Acks and replies belong to pings and exchanges that the machine has really started.
 */
export class RandomInputs {
  readonly #random: Random;
  readonly #sequences = [1];
  readonly #tickets = [1];
  #count = 0;

  constructor(random: Random) {
    this.#random = random;
  }

  observe(effects: readonly Effect[]): void {
    for (const effect of effects) {
      if (effect.type === 'exchange') this.#tickets.push(effect.ticket);
      if (effect.type !== 'send') continue;
      const parts = openDatagram(effect.parts[0] as Uint8Array, {});
      const message = isMalformed(parts) ? undefined : parts[0]?.message;
      if (message?.type === 'ping') this.#sequences.push(message.sequence);
    }
  }

  next(): Input {
    const ticket = ++this.#count;
    if (chance(this.#random, 0.002)) return { type: 'leave' };
    const from = this.#one(addresses);
    if (chance(this.#random, 0.6)) return { type: 'datagram', from, bytes: 100, messages: [this.#message()] };
    const asked = this.#one(this.#tickets.slice(-4));
    return this.#one<Input>([
      { type: 'reply', ticket: asked, message: this.#streamMessage() },
      { type: 'no-reply', ticket: asked, reason: this.#one(['refused', 'reset', 'timeout'] as const) },
      { type: 'request', ticket, from, message: this.#streamMessage() },
      { type: 'join', ticket, addresses: [from] },
      { type: 'end-join', ticket: ticket - below(this.#random, 10), reason: 'timeout' },
      { type: 'hint', member: this.#one(names) },
      { type: 'set-meta', meta: this.#one(metas.slice(0, 2)) },
      { type: 'send-event', name: 'e', payload: Uint8Array.of(ticket), coalesce: false },
      { type: 'ask', ticket, name: 'q', options: { acknowledge: true, timeoutMs: 500 } },
      { type: 'respond', queryKey: `${this.#counter()}.1`, payload: new Uint8Array() },
      { type: 'manage-keys', ticket, action: 'list', key: undefined },
    ]);
  }

  #one<Item>(items: readonly Item[]): Item {
    return pick(this.#random, items) as Item;
  }

  /** An incarnation or a Lamport time. It rises slowly, so that some are new and some are stale. */
  #counter(): number {
    return Math.floor(this.#count / 10) + below(this.#random, 4);
  }

  #member(): NodeState {
    const index = below(this.#random, names.length);
    return {
      name: names[index] as string,
      address: chance(this.#random, 0.8) ? (addresses[index] as Address) : this.#one(addresses),
      meta: chance(this.#random, 0.7) ? (metas[index % metas.length] as Uint8Array) : this.#one(metas),
      incarnation: this.#counter(),
      versions,
      state: this.#one(['alive', 'alive', 'alive', 'suspect', 'dead', 'left'] as const),
    };
  }

  #ack(): Extract<Message, { type: 'ack' }> {
    const payload = this.#one([new Uint8Array(), encodeAckPayload({ digest: 1, coordinate: undefined })]);
    return { type: 'ack', sequence: this.#one(this.#sequences.slice(-3)), payload };
  }

  #message(): Message {
    const { name: node, address, meta, incarnation } = this.#member();
    const ack = this.#ack();
    return this.#one<Message>([
      { type: 'alive', node, address, meta, incarnation, versions },
      { type: 'suspect', node, incarnation, from: this.#one(names) },
      { type: 'dead', node, incarnation, from: this.#one(names) },
      { type: 'ping', sequence: 7, node, source: undefined },
      { type: 'indirect-ping', sequence: 7, node, target: address, nack: chance(this.#random, 0.5), source: undefined },
      ack,
      { type: 'nack', sequence: ack.sequence },
      { type: 'user', body: encodeSerf(this.#serfMessage()) },
    ]);
  }

  #serfMessage(): SerfMessage {
    const { name, address } = this.#member();
    const time = this.#counter();
    const payload = new Uint8Array();
    const source = { name, address };
    return this.#one<SerfMessage>([
      { type: 'join', time, node: name },
      { type: 'leave', time, node: name, prune: chance(this.#random, 0.5) },
      { type: 'user-event', time, name, payload, coalesce: false },
      { type: 'query', time, id: 1, source, filters: [], flags: 1, relayCount: 1, timeoutMs: 500, name, payload },
    ]);
  }

  #streamMessage(): StreamMessage {
    const nodes = Array.from({ length: below(this.#random, 5) }, () => this.#member());
    const time = this.#counter();
    const userState = encodeSerf({
      type: 'push-pull',
      time,
      statusTimes: new Map(nodes.map(({ name }) => [name, this.#counter()])),
      leftMembers: nodes.filter(({ state }) => state === 'left').map(({ name }) => name),
      eventTime: time,
      events: [],
      queryTime: time,
    });
    const list = { type: 'push-pull', join: chance(this.#random, 0.3), nodes, userState } as const;
    const ping = { type: 'ping', sequence: 7, node: 'a', source: undefined } as const;
    return this.#one<StreamMessage>([list, list, ping, this.#ack()]);
  }
}
