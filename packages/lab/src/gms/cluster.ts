// Runs the real group protocol (`@grp/gms` over `@grp/link`, with the heartbeat failure detector) in the simulator. The
// runs in run.ts, founding.ts and deploy.ts build on it.
//
// Each `GmsMember` has a minimal application, which appends every delivered message to a list and hands that list to
// joining members as its state. The member reports its sends, deliveries, views and state transfers as `GroupEvent`s,
// from which the checkers of `@grp/sim` verify the group's guarantees. A "view" is the agreed list of members. Its
// first member is the leader, which puts all messages into one order.
import type { Address, GrpError, Logger, NodeId } from '@grp/core';
import { warn, fnv1a } from '@grp/core/internal';
import {
  createGroup,
  createHeartbeatDetector,
  type Delivery,
  type DeliveryLevel,
  type GmsConfig,
  type LocalGroup,
  type HeartbeatConfig,
  type JoinOptions,
  type StateTransfer,
} from '@grp/gms/internal';
import { createLinks, type LinkSettings } from '@grp/link/internal';
import { createWorld, type Host, type World } from '@grp/sim';
import type { GroupEvent } from '@grp/sim/checkers';
import { nodeNames, type RunOptions } from '../engine/run.ts';

/** The port on which simulated group members listen. Real nodes use the same number. */
export const gmsPort = 7_947;

/** Options for a simulated cluster whose nodes form one group. */
export interface GmsClusterOptions extends RunOptions {
  /** `agreed` (the default) delivers a message after all earlier ones. `safe` also waits until all members have it. */
  readonly delivery?: DeliveryLevel;
  readonly config?: Partial<GmsConfig>;
  readonly heartbeat?: Partial<HeartbeatConfig>;
  readonly links?: Partial<LinkSettings>;
  /**
   * The `expect` option that all members pass to `join`: a new group accepts no messages until it has this many members
   * (default: none). The first node still creates the group.
   */
  readonly expect?: number | undefined;
  /** Receives what the members do, such as sends, deliveries and new views, in the format of the group checkers. */
  readonly onEvent?: (event: GroupEvent) => void;
}

/** Shorter timeouts than the defaults, so that a minute of virtual time covers many failovers. */
const fastHeartbeat = { intervalMs: 100, suspectMs: 1_000, hintMs: 400 };

/** Far below the default, so that the links switch from datagrams to streams in most runs. */
const streamAfterBytes = 4_000;

/**
 * Warns of unexpected errors. The two ignored codes are normal when a member leaves during a fault, and the checkers
 * know which messages may be lost in that case.
 */
function warnIfUnexpected(error: GrpError): void {
  if (!['GMS_UNSENT', 'GMS_LEAVE_UNCONFIRMED'].includes(error.code)) warn(error);
}

/** One process of a group member. A node that restarts gets a new `GmsMember` with a new `id`. */
export class GmsMember {
  readonly group: LocalGroup;
  readonly id: NodeId;
  #isLeaveUnconfirmed = false;
  #messages: string[] = [];
  /** A running hash of `#messages`, with which the checkers compare the states of members. */
  #digest = 0;
  /** The chunks of a state transfer that have arrived so far. */
  #incoming = '';
  #sentCount = 0;
  /**
   * The event for a completed state transfer. It is held until the next view is reported, because it belongs to that
   * view.
   */
  #pendingStateEvent: GroupEvent | undefined;
  readonly #notify: (event: GroupEvent) => void;
  readonly #now: () => number;

  constructor(host: Host, options: GmsClusterOptions, now: () => number) {
    const { delivery = 'agreed', config, heartbeat, links: linkSettings, onEvent = () => {} } = options;
    this.id = `${host.name}#${host.incarnation}` as NodeId;
    this.#notify = onEvent;
    this.#now = now;

    const { clock, random } = host;
    const transport = host.transport(gmsPort);
    const streams = host.streams(gmsPort);
    const links = createLinks({ transport, streams, clock, random, config: { streamAfterBytes, ...linkSettings } });
    const detector = createHeartbeatDetector({ links, id: this.id, clock, config: { ...fastHeartbeat, ...heartbeat } });

    const defer = (run: () => void): void => void clock.wakeAt(clock.now(), run);
    const logger = this.#logger(host.logger);
    const isAddressNew = host.incarnation === 1;
    const ports = { links: detector.links, detector, clock, random, logger, defer, isAddressNew };
    const state = this.#stateTransfer();
    this.group = createGroup(ports, {
      name: host.name,
      id: this.id,
      delivery,
      state,
      onError: (error) => {
        if (error.code === 'GMS_LEAVE_UNCONFIRMED') this.#isLeaveUnconfirmed = true;
        warnIfUnexpected(error);
      },
      ...(config && { config }),
    });
    this.#listen();
    this.#notify({ type: 'start', at: now(), node: this.id });
  }

  /** The messages that this member has delivered, in order, including those that it received by state transfer. */
  get row(): readonly string[] {
    return this.#messages;
  }

  /** Whether the member has left, and the others have confirmed that. */
  get hasLeftCleanly(): boolean {
    return this.group.status === 'left' && !this.#isLeaveUnconfirmed;
  }

  /**
   * Starts to join the group through the members at `seeds`, or creates it if there are none. It runs in the
   * background, with a timeout of 50 virtual minutes, and a failure is ignored.
   */
  join(seeds: readonly Address[], founding: Pick<JoinOptions, 'expect' | 'nodes' | 'joinOnly'> = {}): void {
    this.group.join(seeds, { timeoutMs: 3_000_000, ...founding }).catch(() => {});
  }

  /**
   * Multicasts a message with a unique id, padded to at least `bytes` bytes. Returns false if the group refuses it, for
   * example because the send queue is full.
   */
  post(bytes = 0): boolean {
    const message = `${this.id}:${this.#sentCount + 1}`;
    try {
      if (!this.group.post(new TextEncoder().encode(message.padEnd(bytes)))) return false;
    } catch {
      return false; // This member is not in the group, or is cut off from the majority.
    }
    this.#sentCount++;
    this.#notify({ type: 'send', at: this.#now(), node: this.id, message });
    return true;
  }

  leave(): void {
    this.#notify({ type: 'leave', at: this.#now(), node: this.id });
    this.group.leave().catch(() => {});
  }

  #listen(): void {
    const { group, id: node } = this;
    group.on('message', (delivery) => this.#deliver(delivery));
    group.on('view', ({ view }) => {
      const members = view.members.map(({ id }) => id as string);
      this.#notify({
        type: 'install',
        at: this.#now(),
        node,
        view: { id: view.id, members, leader: members[0] as string },
      });
      if (this.#pendingStateEvent !== undefined) this.#notify(this.#pendingStateEvent);
      this.#pendingStateEvent = undefined;
    });
    group.on('excluded', () => this.#notify({ type: 'exclude', at: this.#now(), node }));
  }

  #deliver({ sequence, view, sender, payload }: Delivery): void {
    const message = new TextDecoder().decode(payload).trimEnd();
    this.#apply(message);
    const digest = `${this.#messages.length}:${this.#digest}`;
    this.#notify({ type: 'deliver', at: this.#now(), node: this.id, message, sender, view, sequence, digest });
  }

  #apply(message: string): void {
    this.#messages.push(message);
    this.#digest = fnv1a(message, this.#digest);
  }

  /** Sends and receives the state as JSON in small chunks: the delivered messages, and the id of the sender's view. */
  #stateTransfer(): StateTransfer {
    return {
      capture: () => {
        const text = JSON.stringify({ row: this.#messages, view: this.group.view?.id });
        const pieces = text.match(/.{1,4096}/gs) ?? [];
        return pieces.map((piece) => new TextEncoder().encode(piece));
      },
      restore: () => Promise.resolve(), // Never called, because `restoreChunk` takes precedence.
      restoreChunk: (chunk, { isFirst, isLast }) => {
        this.#incoming = (isFirst ? '' : this.#incoming) + new TextDecoder().decode(chunk);
        if (isLast) this.#restore();
      },
    };
  }

  #restore(): void {
    const { row, view } = JSON.parse(this.#incoming) as { row: string[]; view: number };
    this.#messages = [];
    this.#digest = 0;
    for (const message of row) this.#apply(message);
    const digest = `${row.length}:${this.#digest}`;
    this.#pendingStateEvent = { type: 'state', at: this.#now(), node: this.id, view, sequence: row.length, digest };
  }

  /**
   * Wraps the logger to turn the log event `gms.orders` into an `order` event for the checkers. A leader logs it once
   * per view, when it begins to order messages.
   */
  #logger(logger: Logger): Logger {
    return {
      log: (level, event, fields) => {
        if (event === 'gms.orders') {
          this.#notify({ type: 'order', at: this.#now(), node: this.id, view: Number(fields?.['view']) });
        }
        logger.log(level, event, fields);
      },
    };
  }
}

/**
 * Creates a simulated world with the group members `n1` … `nN`. The first process of `n1` creates the group. All other
 * processes join it, including `n1` after a restart.
 */
export function createGmsCluster(options: GmsClusterOptions): World<GmsMember> {
  const { seed, nodeCount, network, trace, expect } = options;
  // With `expect`, a member that finds no group would create its own. `joinOnly` prevents that.
  const founding = { expect, joinOnly: expect !== undefined };
  const names = nodeNames(nodeCount);
  const world = createWorld<GmsMember>({
    seed,
    network,
    trace,
    start: (host) => {
      const member = new GmsMember(host, options, () => world.now);
      const isFounder = host.name === 'n1' && host.incarnation === 1;
      const others = names.filter((name) => name !== host.name && world.names.includes(name));
      member.join(
        isFounder ? [] : others.map((name) => world.address(name, gmsPort)),
        isFounder ? { expect } : founding,
      );
      return member;
    },
  });
  for (const name of names) world.addNode(name);
  return world;
}

/**
 * Describes each member's status, view and progress in one line, for the message of a violation. `foundingId` tells
 * separately created groups apart, and `trouble` says in words why a member is stuck.
 */
export function statusesOf(world: World<GmsMember>): string {
  const texts = world.names.map((name) => {
    if (world.state(name) !== 'running') return `${name} ${world.state(name)}`;
    const { status, view, delivered, foundingId, trouble } = world.node(name).group;
    const members = view?.members.map(({ id }) => id).join() ?? '';
    const position = `${foundingId ?? '-'} view ${view?.id ?? '-'} (${members}) at ${delivered.sequence}`;
    return `${name} ${status} in ${position} ${trouble ?? ''}`;
  });
  return `${texts.join('; ')}.`;
}
