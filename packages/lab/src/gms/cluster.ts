import type { Address, GrpError, Logger, NodeId } from '@grp/core';
import { warn } from '@grp/core/edge';
import { fnv1a } from '@grp/core/wire';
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
} from '@grp/gms/portable';
import { createLinks, type LinkSettings } from '@grp/link';
import { createWorld, type Host, type World } from '@grp/sim';
import type { GroupEvent } from '@grp/sim/checkers';
import { nodeNames, type RunOptions } from '../engine/run.ts';

/** The port of groups in simulated worlds, as in real nodes. */
export const gmsPort = 7_947;

/** A simulated cluster with one group. */
export interface GmsClusterOptions extends RunOptions {
  readonly delivery?: DeliveryLevel;
  readonly config?: Partial<GmsConfig>;
  readonly heartbeat?: Partial<HeartbeatConfig>;
  readonly links?: Partial<LinkSettings>;
  /** As for `join`, after the first node has created the group (default: none). */
  readonly expect?: number | undefined;
  readonly onEvent?: (event: GroupEvent) => void;
}

/** Quicker than the defaults, so that a minute of virtual time sees many failovers. */
const quick = { intervalMs: 100, suspectMs: 1_000, hintMs: 400 };

/** So little that the messages of most runs change from datagrams to streams. */
const streamAfterBytes = 4_000;

/** During a fault, a member may leave. The checkers know which messages may be lost then. */
function onError(error: GrpError): void {
  if (!['GMS_UNSENT', 'GMS_LEAVE_UNCONFIRMED'].includes(error.code)) warn(error);
}

/** One process of a group member in the simulator. The state of its application is the list of delivered messages. */
export class GmsMember {
  readonly group: LocalGroup;
  readonly id: NodeId;
  #isLeaveUnconfirmed = false;
  #row: string[] = [];
  #digest = 0;
  #incoming = '';
  #sent = 0;
  /** A received state. It is reported after the next view, because it belongs to that view. */
  #received: GroupEvent | undefined;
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
    const detector = createHeartbeatDetector({ links, id: this.id, clock, config: { ...quick, ...heartbeat } });
    const defer = (run: () => void): void => void clock.wakeAt(clock.now(), run);
    const ports = { links: detector.links, detector, clock, random, logger: this.#logger(host.logger), defer };
    const state = this.#state();
    this.group = createGroup(ports, {
      name: host.name,
      id: this.id,
      delivery,
      state,
      onError: (error) => {
        if (error.code === 'GMS_LEAVE_UNCONFIRMED') this.#isLeaveUnconfirmed = true;
        onError(error);
      },
      ...(config && { config }),
    });
    this.#listen();
    this.#notify({ type: 'start', at: now(), node: this.id });
  }

  /** The messages so far, including those in a received state. */
  get row(): readonly string[] {
    return this.#row;
  }

  /** Whether the member has left, and the others have confirmed that. */
  get hasLeftCleanly(): boolean {
    return this.group.status === 'left' && !this.#isLeaveUnconfirmed;
  }

  join(seeds: readonly Address[], founding: Pick<JoinOptions, 'expect' | 'nodes' | 'joinOnly'> = {}): void {
    this.group.join(seeds, { timeoutMs: 3_000_000, ...founding }).catch(() => {});
  }

  /** Sends a message of at least so many bytes. False: the group accepts no messages now. */
  post(bytes = 0): boolean {
    const message = `${this.id}:${this.#sent + 1}`;
    try {
      if (!this.group.post(new TextEncoder().encode(message.padEnd(bytes)))) return false;
    } catch {
      return false; // not in the group, or cut off
    }
    this.#sent++;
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
      if (this.#received !== undefined) this.#notify(this.#received);
      this.#received = undefined;
    });
    group.on('excluded', () => this.#notify({ type: 'exclude', at: this.#now(), node }));
  }

  #deliver({ sequence, view, sender, payload }: Delivery): void {
    const message = new TextDecoder().decode(payload).trimEnd();
    this.#take(message);
    const digest = `${this.#row.length}:${this.#digest}`;
    this.#notify({ type: 'deliver', at: this.#now(), node: this.id, message, sender, view, sequence, digest });
  }

  #take(message: string): void {
    this.#row.push(message);
    this.#digest = fnv1a(message, this.#digest);
  }

  #state(): StateTransfer {
    return {
      capture: () => {
        const text = JSON.stringify({ row: this.#row, view: this.group.view?.id });
        const pieces = text.match(/.{1,4096}/gs) ?? [];
        return pieces.map((piece) => new TextEncoder().encode(piece));
      },
      restore: () => Promise.resolve(), // never called: there is `restoreChunk`
      restoreChunk: (chunk, { isFirst, isLast }) => {
        this.#incoming = (isFirst ? '' : this.#incoming) + new TextDecoder().decode(chunk);
        if (isLast) this.#restore();
      },
    };
  }

  #restore(): void {
    const { row, view } = JSON.parse(this.#incoming) as { row: string[]; view: number };
    this.#row = [];
    this.#digest = 0;
    for (const message of row) this.#take(message);
    const digest = `${row.length}:${this.#digest}`;
    this.#received = { type: 'state', at: this.#now(), node: this.id, view, sequence: row.length, digest };
  }

  // A leader logs once in each view that it begins to order messages.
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

/** A world of group members `n1` … `nN` over `@grp/link`: the first one creates the group, and all others join it. */
export function createGmsCluster(options: GmsClusterOptions): World<GmsMember> {
  const { seed, nodeCount, network, trace, expect } = options;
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

/** What each member says of its group, for reports of violations. */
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
