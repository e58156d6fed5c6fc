import type { Address, Clock, Millis, NodeId, Random } from '@grp/core';
import type { LinkProgress, Links } from '@grp/link';
import type { Signer, Ticket, TicketProblem, TrackerCrypto } from '@grp/tracker';
import { fromBase64, randomBytes } from '@grp/tracker/protocol';
import { equalBytes, joined, TokenBucket, type BucketRate } from '@grp/core/wire';
import type { MessengerConfig } from './config.ts';
import {
  decodeFrame,
  decodeHello,
  encodeHello,
  frameHead,
  GroupNames,
  nonceBytes,
  proofBytes,
  type Frame,
  type Hello,
} from './frames.ts';
import type { Refusals } from './errors.ts';

export type ChannelKind = 'direct' | 'relay';

/** A path to one address, while the session of the link lasts. */
export interface Channel {
  readonly kind: ChannelKind;
  readonly address: Address;
}

/** A group, as far as authentication needs it. */
export interface Door {
  readonly self: NodeId;
  /** The ticket of this member. */
  readonly ticket: string | undefined;
  check(ticket: string): Ticket | { readonly problem: TicketProblem };
  /** Both sides have authenticated each other. The channel leads to this member. */
  onReady(id: NodeId, channel: Channel): void;
  onFrame(id: NodeId, frame: Frame, over: ChannelKind): void;
  /** The link has room again. */
  onWritable(id: NodeId): void;
  /** The channel has ended. */
  onLost(id: NodeId, channel: Channel): void;
}

/** One peer in one group, on one channel. */
interface Acquaintance {
  /** Its ticket was valid. This side must sign the number. */
  theirs:
    | {
        readonly ticket: Ticket;
        readonly nonce: Uint8Array;
        readonly seen: string | undefined;
        /** The signature of the number. */
        readonly proof: Uint8Array;
      }
    | undefined;
  /** It has signed the number from this side. */
  isProven: boolean;
  /** The member that this side has looked for here. */
  sought?: NodeId;
  /** The last hello of this side. It is under way until the peer has acknowledged it. */
  hello?: { readonly sentAt: Millis; readonly isUnderWay: () => boolean };
}

interface OpenChannel extends Channel {
  readonly links: Links;
  readonly nonce: Uint8Array;
  readonly groups: Map<string, Acquaintance>;
}

export interface ChannelsOptions {
  readonly links: Readonly<Record<ChannelKind, Links>>;
  readonly door: (group: string) => Door | undefined;
  /** An authenticated member has reported the address from which it sees this member's datagrams. */
  readonly onSeen: (address: Address) => void;
  readonly signer: Signer;
  readonly crypto: TrackerCrypto;
  readonly clock: Clock;
  readonly random: Random;
  readonly config: MessengerConfig;
  readonly refusals: Refusals;
}

const noProgress: LinkProgress = { queuedBytes: 0, acknowledgedBytes: 0, receivedBytes: 0, isReceiving: false };

/**
 * Authenticates the peer at the other end of a link. Each side sends its ticket from the tracker and a random number. The other
 * side signs that number with the key in its ticket. Before that, all other frames of the peer are dropped, and it receives
 * none.
 */
export class Channels {
  readonly #options: ChannelsOptions;
  readonly #open = { direct: new Map<Address, OpenChannel>(), relay: new Map<Address, OpenChannel>() };
  readonly #names = new GroupNames();
  readonly #helloRate: BucketRate;
  readonly #hellos: TokenBucket;

  constructor(options: ChannelsOptions) {
    this.#options = options;
    const { hellosPerSecond: perSecond } = options.config;
    this.#helloRate = { perSecond, burst: 2 * perSecond };
    this.#hellos = new TokenBucket(this.#helloRate.burst);
    for (const kind of ['direct', 'relay'] as const) {
      const links = options.links[kind];
      links.onReceive((from, message) => this.#receive(kind, from, message));
      links.onReset((peer) => this.#lose(kind, peer));
      links.onWritable((peer) => this.#writable(kind, peer));
    }
  }

  /**
   * Starts the authentication with an address, unless a hello is still under way. The link repeats a lost one. A further
   * hello would wait behind it, and cost a busy peer another signature check.
   */
  greet(kind: ChannelKind, address: Address, { group, id }: { group: string; id: NodeId }): void {
    const ticket = this.#options.door(group)?.ticket;
    if (ticket === undefined) return;
    const channel = this.#channel(kind, address);
    const known = acquaintance(channel, group);
    known.sought = id;
    if (known.hello?.isUnderWay() === true) return;
    this.#hello(channel, group, { ticket, isAsking: true });
    known.hello = { sentAt: this.#options.clock.now(), isUnderWay: this.track(channel) };
  }

  /**
   * Ends a channel whose hello has been under way for so long, as a ping does with an authenticated one. Example: a NAT
   * changes this member's port during the handshake. The peer then responds to the old port until a new session begins.
   */
  dropIfSilent(kind: ChannelKind, address: Address, silentMs: Millis): void {
    const channel = this.#open[kind].get(address);
    if (channel === undefined) return;
    const known = [...channel.groups.values()];
    if (known.some(({ isProven }) => isProven)) return;
    const limit = this.#options.clock.now() - silentMs;
    if (known.some(({ hello }) => hello !== undefined && hello.sentAt <= limit && hello.isUnderWay())) {
      this.drop(channel);
    }
  }

  /**
   * False: there is no room, or the peer is not authenticated yet. `onWritable` or `onReady` says when to try again.
   */
  send(channel: Channel, frame: Uint8Array): boolean {
    return this.#options.links[channel.kind].send(channel.address, frame);
  }

  /** The function returns true while a frame that was sent so far is under way. */
  track({ kind, address }: Channel): () => boolean {
    return this.#options.links[kind].track?.(address) ?? (() => false);
  }

  /** How far the frames of all groups have come on a channel. */
  progress(channel: Channel | undefined): LinkProgress {
    if (channel === undefined) return noProgress;
    return this.#options.links[channel.kind].progress?.(channel.address) ?? noProgress;
  }

  /** Ends a channel and drops its queue. */
  drop(channel: Channel): void {
    this.#options.links[channel.kind].forget(channel.address);
    this.#lose(channel.kind, channel.address);
  }

  /** The group has ended, or members have left it. They must not use their channels any more. */
  forget(group: string, isGone: (member: Pick<Ticket, 'id' | 'view'>) => boolean = () => true): void {
    for (const channel of [...this.#open.direct.values(), ...this.#open.relay.values()]) {
      const known = channel.groups.get(group);
      // A member that has never responded must be forgotten, too, or the link would call it for ever.
      const member = known?.theirs?.ticket ?? (known?.sought === undefined ? undefined : { id: known.sought, view: 0 });
      if (member === undefined || !isGone(member)) continue;
      channel.groups.delete(group);
      if (channel.groups.size > 0) continue;
      this.#open[channel.kind].delete(channel.address);
      channel.links.forget(channel.address);
    }
  }

  #receive(kind: ChannelKind, from: Address, message: Uint8Array): void {
    const { refusals, door } = this.#options;
    const frame = decodeFrame(message, this.#names);
    if (frame === undefined) return refusals.count('malformed-frame');
    const group = door(frame.group);
    if (group === undefined) return refusals.count('other-group');
    if (frame.kind === 'hello') return this.#onHello({ kind, from, frame, door: group });
    const channel = this.#open[kind].get(from);
    const known = channel?.groups.get(frame.group);
    if (channel === undefined || known?.theirs === undefined) return refusals.count('stranger');
    if (frame.kind === 'proof') return this.#onProof(channel, known, frame, group);
    if (known.isProven) group.onFrame(known.theirs.ticket.id, frame, kind);
    else refusals.count('unproven');
  }

  #onHello(given: { kind: ChannelKind; from: Address; frame: Frame; door: Door }): void {
    const { kind, from, frame, door } = given;
    const { refusals, clock, signer, links } = this.#options;
    const hello = decodeHello(frame.body);
    if (hello === undefined) return refusals.count('malformed-hello');
    if (this.#hellos.take(clock.now(), this.#helloRate) > 0) return refusals.count('hello-rate');
    const ticket = door.check(hello.ticket);
    if ('problem' in ticket) return refusals.count(`ticket-${ticket.problem}`);
    // For a relayed frame, the tracker names the sender. A member never authenticates with itself.
    const isOther = kind === 'relay' && ticket.id !== (from as string);
    if (ticket.id === door.self || isOther) return refusals.count('ticket-other-member');
    const channel = this.#channel(kind, from);
    const known = acquaintance(channel, frame.group);
    const before = known.theirs?.ticket.id === ticket.id ? known.theirs : undefined;
    if (before === undefined) known.isProven = false;
    // If both sides say hello, each of them gets the same number twice.
    const isRepeated = before !== undefined && equalBytes(before.nonce, hello.nonce);
    const said = { group: frame.group, prover: door.self, verifier: ticket.id, nonce: hello.nonce };
    const proof = isRepeated ? before.proof : signer.sign(proofBytes(said));
    known.theirs = { ticket, nonce: hello.nonce, seen: hello.seen ?? known.theirs?.seen, proof };
    if (hello.isAsking && door.ticket !== undefined) {
      this.#hello(channel, frame.group, { ticket: door.ticket, isAsking: false, seen: from });
    }
    links[kind].send(from, joined([frameHead('proof', frame.group), proof]));
  }

  #onProof(channel: OpenChannel, known: Acquaintance, frame: Frame, door: Door): void {
    const { crypto, refusals, clock } = this.#options;
    const { theirs } = known;
    if (theirs === undefined) return;
    if (known.isProven) {
      door.onReady(theirs.ticket.id, channel); // its first frame may have arrived before the view with this member
      return;
    }
    if (this.#hellos.take(clock.now(), this.#helloRate) > 0) return refusals.count('hello-rate');
    const said = { group: frame.group, prover: theirs.ticket.id, verifier: door.self, nonce: channel.nonce };
    const key = fromBase64(theirs.ticket.key);
    if (key === undefined || !crypto.verify(key, proofBytes(said), frame.body)) return refusals.count('forged-proof');
    known.isProven = true;
    if (channel.kind === 'direct' && theirs.seen !== undefined) this.#options.onSeen(theirs.seen as Address);
    door.onReady(theirs.ticket.id, channel);
  }

  #hello(channel: OpenChannel, group: string, said: Omit<Hello, 'nonce'>): void {
    const body = encodeHello({ ...said, nonce: channel.nonce });
    channel.links.send(channel.address, joined([frameHead('hello', group), body]));
  }

  #channel(kind: ChannelKind, address: Address): OpenChannel {
    const known = this.#open[kind].get(address);
    if (known !== undefined) return known;
    const { links, random } = this.#options;
    const nonce = randomBytes(random, nonceBytes);
    const channel: OpenChannel = { kind, address, links: links[kind], nonce, groups: new Map() };
    this.#open[kind].set(address, channel);
    return channel;
  }

  #lose(kind: ChannelKind, address: Address): void {
    const channel = this.#open[kind].get(address);
    if (channel === undefined) return;
    this.#open[kind].delete(address);
    this.#each(channel, (door, id) => door.onLost(id, channel));
  }

  #writable(kind: ChannelKind, address: Address): void {
    const channel = this.#open[kind].get(address);
    if (channel !== undefined) this.#each(channel, (door, id) => door.onWritable(id));
  }

  #each(channel: OpenChannel, action: (door: Door, id: NodeId) => void): void {
    for (const [group, { theirs, isProven }] of channel.groups) {
      const door = this.#options.door(group);
      if (door !== undefined && isProven && theirs !== undefined) action(door, theirs.ticket.id);
    }
  }
}

function acquaintance(channel: OpenChannel, group: string): Acquaintance {
  const known = channel.groups.get(group) ?? { theirs: undefined, isProven: false };
  channel.groups.set(group, known);
  return known;
}
