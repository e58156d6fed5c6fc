// Authenticates the members at the other end of each link, and routes their frames to the right group.
//
// A "link" (`@grp/link`) delivers messages, here called "frames", reliably over datagrams. One link is direct. The
// other is relayed by the "tracker", the server that publishes each group's numbered member lists ("views").
//
// A "channel" in this file is a session of either link with one address. (It is not a chat channel, which the code
// calls a group.) All groups share a channel, but each group has its own handshake on it. To "greet" is to start one:
//
//   ann                                        bob
//    | -- hello (ticket, nonce a, asking) -->  |   Bob checks Ann's ticket.
//    | <-- hello (ticket, nonce b) ----------  |   Ann checks Bob's ticket.
//    | <-- proof (signature over a) ---------  |   Ann now accepts Bob's frames.
//    | -- proof (signature over b) --------->  |   Bob now accepts Ann's frames.
//
// A "ticket" is the tracker's signed statement that a member with a certain public key belongs to the group. Anybody
// can copy a ticket, so its sender must also prove that it has the key, by signing the other side's random nonce. Until
// then, all other frames from that peer are dropped, and the group is not given the channel to send on.
//
// paths.ts decides whom to greet and when. See also "How members meet" in PROTOCOL.md.
import type { Address, Clock, Millis, NodeId, Random } from '@grp/core';
import type { LinkProgress, Links } from '@grp/link';
import type { Signer, Ticket, TicketProblem, TrackerCrypto } from '@grp/tracker';
import { fromBase64, randomBytes } from '@grp/tracker/internal';
import { equalBytes, joined } from '@grp/core/internal';
import { TokenBucket, type BucketRate } from '@grp/core/wire';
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

/** A path to one address. It lasts as long as the link's session, and a new session gets a new object. */
export interface Channel {
  readonly kind: ChannelKind;
  readonly address: Address;
}

/** What `Channels` needs from a group: its tickets, and callbacks for the events of its authenticated peers. */
export interface GroupHandlers {
  /** This member's id. */
  readonly self: NodeId;
  /** This member's ticket for the group. */
  readonly ticket: string | undefined;
  /** Verifies a peer's ticket. */
  check(ticket: string): Ticket | { readonly problem: TicketProblem };
  /** Member `id` has proved its identity on `channel`. This can be called more than once for the same channel. */
  onReady(id: NodeId, channel: Channel): void;
  /** An authenticated peer has sent a frame that is not part of the handshake. */
  onFrame(id: NodeId, frame: Frame, over: ChannelKind): void;
  /** The link's send queue for member `id` has room again. */
  onWritable(id: NodeId): void;
  /** The channel has ended. */
  onLost(id: NodeId, channel: Channel): void;
}

/** A peer that has sent a hello with a valid ticket. The fields come from its latest such hello. */
interface HandshakePeer {
  /** `claimed` until the peer has sent a valid signature over this side's nonce, and then `proven`. */
  phase: 'claimed' | 'proven';
  readonly ticket: Ticket;
  readonly nonce: Uint8Array;
  /** The address from which the peer sees this member's datagrams, if it has reported one. */
  readonly seen: string | undefined;
  /** This member's signature over `nonce`. It is kept so that a repeated hello needs no new signature. */
  readonly ownProof: Uint8Array;
}

/** The state of the handshake for one group on one channel. */
interface Handshake {
  /** Undefined until a hello with a valid ticket has arrived. */
  peer?: HandshakePeer;
  /** The member that `greet` expected to find at this address. */
  sought?: NodeId;
  /** The last hello that `greet` sent. It is under way (in flight) until the peer's link has acknowledged it. */
  hello?: { readonly sentAt: Millis; readonly isUnderWay: () => boolean };
}

interface OpenChannel extends Channel {
  readonly links: Links;
  /** The nonce that the peer must sign. It is the same for all groups on this channel. */
  readonly nonce: Uint8Array;
  readonly groups: Map<string, Handshake>;
}

export interface ChannelsOptions {
  readonly links: Readonly<Record<ChannelKind, Links>>;
  /** Looks up a group by its folded (normalized) name. Returns undefined if this member is not in it. */
  readonly handlersOf: (group: string) => GroupHandlers | undefined;
  /** An authenticated member has reported the address from which it sees this member's datagrams. */
  readonly onSeen: (address: Address) => void;
  readonly signer: Signer;
  readonly crypto: TrackerCrypto;
  readonly clock: Clock;
  readonly random: Random;
  readonly config: MessengerConfig;
  /** Counts the rejected frames by reason, for the metrics. */
  readonly refusals: Refusals;
}

const noProgress: LinkProgress = { queuedBytes: 0, acknowledgedBytes: 0, receivedBytes: 0, isReceiving: false };

/** All channels of one messenger. */
export class Channels {
  readonly #options: ChannelsOptions;
  readonly #open = { direct: new Map<Address, OpenChannel>(), relay: new Map<Address, OpenChannel>() };
  readonly #names = new GroupNames();
  /** Limits the rate of incoming hellos and proofs from all peers together, because each costs a signature check. */
  readonly #helloRate: BucketRate;
  readonly #helloBucket: TokenBucket;

  constructor(options: ChannelsOptions) {
    this.#options = options;
    const { hellosPerSecond: perSecond } = options.config;
    this.#helloRate = { perSecond, burst: 2 * perSecond };
    this.#helloBucket = new TokenBucket(this.#helloRate.burst);
    for (const kind of ['direct', 'relay'] as const) {
      const links = options.links[kind];
      links.onReceive((from, message) => this.#receive(kind, from, message));
      links.onReset((peer) => this.#onChannelEnded(kind, peer));
      links.onWritable((peer) => this.#onWritable(kind, peer));
    }
  }

  /**
   * Starts the handshake with member `id` at `address`. Does nothing while an earlier hello is in flight, because the
   * link retransmits that one. A second hello would only queue behind it, and cost a busy peer another signature check.
   */
  greet(kind: ChannelKind, address: Address, { group, id }: { group: string; id: NodeId }): void {
    const ticket = this.#options.handlersOf(group)?.ticket;
    if (ticket === undefined) return;
    const channel = this.#getOrOpenChannel(kind, address);
    const handshake = getOrCreateHandshake(channel, group);
    handshake.sought = id;
    if (handshake.hello?.isUnderWay() === true) return;
    this.#sendHello(channel, group, { ticket, isAsking: true });
    handshake.hello = { sentAt: this.#options.clock.now(), isUnderWay: this.track(channel) };
  }

  /**
   * Drops a channel whose hello has been in flight for `silentMs`, so that the next hello starts a new link session.
   * This is needed if, for example, a NAT changes this member's port during the handshake: the peer keeps responding to
   * the old port until a new session begins. Authenticated channels are left alone, because pings monitor them.
   */
  dropIfSilent(kind: ChannelKind, address: Address, silentMs: Millis): void {
    const channel = this.#open[kind].get(address);
    if (channel === undefined) return;
    const handshakes = [...channel.groups.values()];
    if (handshakes.some(({ peer }) => peer?.phase === 'proven')) return;
    const limit = this.#options.clock.now() - silentMs;
    if (handshakes.some(({ hello }) => hello !== undefined && hello.sentAt <= limit && hello.isUnderWay())) {
      this.drop(channel);
    }
  }

  /** Returns false if the link's send queue is full. `GroupHandlers.onWritable` signals when to try again. */
  send(channel: Channel, frame: Uint8Array): boolean {
    return this.#options.links[channel.kind].send(channel.address, frame);
  }

  /** Returns a function that tells whether any of the frames sent on this channel so far is still in flight. */
  track({ kind, address }: Channel): () => boolean {
    return this.#options.links[kind].track?.(address) ?? (() => false);
  }

  /** Returns the link's byte counters for a channel. They include the frames of all groups. */
  progress(channel: Channel | undefined): LinkProgress {
    if (channel === undefined) return noProgress;
    return this.#options.links[channel.kind].progress?.(channel.address) ?? noProgress;
  }

  /** Ends a channel and drops its queue. */
  drop(channel: Channel): void {
    this.#options.links[channel.kind].forget(channel.address);
    this.#onChannelEnded(channel.kind, channel.address);
  }

  /**
   * Discards a group's handshakes with the members that `isGone` selects (by default, all of them), so that their
   * frames are no longer accepted. Closes each channel that no other group uses.
   * @param isGone gets a member's id and the number of the view in its ticket, or 0 if it has sent no ticket
   */
  forget(group: string, isGone: (member: Pick<Ticket, 'id' | 'view'>) => boolean = () => true): void {
    for (const channel of [...this.#open.direct.values(), ...this.#open.relay.values()]) {
      const handshake = channel.groups.get(group);
      // A member that has never responded has not sent a ticket. It must be forgotten too, or the link would retransmit
      // the hello forever.
      const member =
        handshake?.peer?.ticket ?? (handshake?.sought === undefined ? undefined : { id: handshake.sought, view: 0 });
      if (member === undefined || !isGone(member)) continue;
      channel.groups.delete(group);
      if (channel.groups.size > 0) continue;
      this.#open[channel.kind].delete(channel.address);
      channel.links.forget(channel.address);
    }
  }

  /** Handles a frame from either link. Only frames of authenticated peers reach the group. */
  #receive(kind: ChannelKind, from: Address, message: Uint8Array): void {
    const { refusals, handlersOf } = this.#options;
    const frame = decodeFrame(message, this.#names);
    if (frame === undefined) return refusals.count('malformed-frame');
    const handlers = handlersOf(frame.group);
    if (handlers === undefined) return refusals.count('other-group');
    if (frame.kind === 'hello') return this.#onHello({ kind, from, frame, handlers });
    const channel = this.#open[kind].get(from);
    const peer = channel?.groups.get(frame.group)?.peer;
    if (channel === undefined || peer === undefined) return refusals.count('stranger');
    if (frame.kind === 'proof') return this.#onProof(channel, peer, frame, handlers);
    if (peer.phase === 'proven') handlers.onFrame(peer.ticket.id, frame, kind);
    else refusals.count('unproven');
  }

  /** Checks the ticket in a peer's hello, and responds with a proof, preceded by a hello if the peer asks for one. */
  #onHello(received: { kind: ChannelKind; from: Address; frame: Frame; handlers: GroupHandlers }): void {
    const { kind, from, frame, handlers } = received;
    const { refusals, clock, signer, links } = this.#options;
    const hello = decodeHello(frame.body);
    if (hello === undefined) return refusals.count('malformed-hello');
    if (this.#helloBucket.take(clock.now(), this.#helloRate) > 0) return refusals.count('hello-rate');
    const ticket = handlers.check(hello.ticket);
    if ('problem' in ticket) return refusals.count(`ticket-${ticket.problem}`);
    // On the relay, `from` is the sender's id as the tracker knows it, so the ticket must have the same id. This
    // member's own ticket is rejected on every path.
    const isWrongSender = kind === 'relay' && ticket.id !== (from as string);
    if (ticket.id === handlers.self || isWrongSender) return refusals.count('ticket-other-member');

    const channel = this.#getOrOpenChannel(kind, from);
    const handshake = getOrCreateHandshake(channel, frame.group);
    // If a different member now uses this address, it does not inherit the proof of its predecessor.
    const previous = handshake.peer?.ticket.id === ticket.id ? handshake.peer : undefined;
    // If both sides start the handshake concurrently, each receives the same nonce twice. Sign it only once.
    const isRepeated = previous !== undefined && equalBytes(previous.nonce, hello.nonce);
    const statement = { group: frame.group, prover: handlers.self, verifier: ticket.id, nonce: hello.nonce };
    const proof = isRepeated ? previous.ownProof : signer.sign(proofBytes(statement));
    const seen = hello.seen ?? handshake.peer?.seen;
    handshake.peer = { phase: previous?.phase ?? 'claimed', ticket, nonce: hello.nonce, seen, ownProof: proof };

    if (hello.isAsking && handlers.ticket !== undefined) {
      this.#sendHello(channel, frame.group, { ticket: handlers.ticket, isAsking: false, seen: from });
    }
    links[kind].send(from, joined([frameHead('proof', frame.group), proof]));
  }

  /** Completes the handshake if the peer has signed this channel's nonce with the key from its ticket. */
  #onProof(channel: OpenChannel, peer: HandshakePeer, frame: Frame, handlers: GroupHandlers): void {
    const { crypto, refusals, clock } = this.#options;
    if (peer.phase === 'proven') {
      // Report the channel again. The group ignored the first report if its view did not contain the peer yet.
      handlers.onReady(peer.ticket.id, channel);
      return;
    }
    if (this.#helloBucket.take(clock.now(), this.#helloRate) > 0) return refusals.count('hello-rate');
    const statement = { group: frame.group, prover: peer.ticket.id, verifier: handlers.self, nonce: channel.nonce };
    const key = fromBase64(peer.ticket.key);
    if (key === undefined || !crypto.verify(key, proofBytes(statement), frame.body)) {
      return refusals.count('forged-proof');
    }
    peer.phase = 'proven';
    if (channel.kind === 'direct' && peer.seen !== undefined) this.#options.onSeen(peer.seen as Address);
    handlers.onReady(peer.ticket.id, channel);
  }

  #sendHello(channel: OpenChannel, group: string, hello: Omit<Hello, 'nonce'>): void {
    const body = encodeHello({ ...hello, nonce: channel.nonce });
    channel.links.send(channel.address, joined([frameHead('hello', group), body]));
  }

  #getOrOpenChannel(kind: ChannelKind, address: Address): OpenChannel {
    const existing = this.#open[kind].get(address);
    if (existing !== undefined) return existing;
    const { links, random } = this.#options;
    const nonce = randomBytes(random, nonceBytes);
    const channel: OpenChannel = { kind, address, links: links[kind], nonce, groups: new Map() };
    this.#open[kind].set(address, channel);
    return channel;
  }

  #onChannelEnded(kind: ChannelKind, address: Address): void {
    const channel = this.#open[kind].get(address);
    if (channel === undefined) return;
    this.#open[kind].delete(address);
    this.#forEachProvenPeer(channel, (handlers, id) => handlers.onLost(id, channel));
  }

  #onWritable(kind: ChannelKind, address: Address): void {
    const channel = this.#open[kind].get(address);
    if (channel !== undefined) this.#forEachProvenPeer(channel, (handlers, id) => handlers.onWritable(id));
  }

  #forEachProvenPeer(channel: OpenChannel, action: (handlers: GroupHandlers, id: NodeId) => void): void {
    for (const [group, { peer }] of channel.groups) {
      const handlers = this.#options.handlersOf(group);
      if (handlers !== undefined && peer?.phase === 'proven') action(handlers, peer.ticket.id);
    }
  }
}

/** Returns the handshake state for a group on this channel, and creates it if there is none. */
function getOrCreateHandshake(channel: OpenChannel, group: string): Handshake {
  const handshake = channel.groups.get(group) ?? {};
  channel.groups.set(group, handshake);
  return handshake;
}
