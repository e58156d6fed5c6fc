import { defined } from '@grp/core';
import type { World } from '@grp/sim';
import type { Swim, SwimConfig, SwimEvent } from '@grp/swim';
import { TraceTap, type Described } from '../trace/tap.ts';
import { createSwimCluster, isConverged, liveNames } from './cluster.ts';

/** A member that one list declares down. */
export interface Verdict {
  readonly at: number;
  readonly observer: string;
  readonly type: SwimEvent['type'];
  readonly name: string;
  /** Whether the process was running then. */
  readonly isRunning: boolean;
}

/** A simulated swim cluster whose messages are recorded, for lessons. */
export class WatchedSwim {
  readonly world: World<Swim>;
  readonly tap: TraceTap;
  readonly verdicts: Verdict[] = [];

  constructor({ seed, nodeCount, config }: { seed: number; nodeCount: number; config?: Partial<SwimConfig> }) {
    this.tap = new TraceTap(() => this.world.now);
    this.world = createSwimCluster({
      seed,
      nodeCount,
      ...defined({ config }),
      ports: (host, ports) => ({ ...ports, transport: this.tap.datagrams(host.name, ports.transport, describe) }),
      onEvent: ({ at, observer, event }) => {
        if (!('member' in event)) return;
        const { name } = event.member;
        if (event.type === 'update' || event.type === 'forget') return;
        const isRunning = this.world.names.includes(name) && this.world.state(name) !== 'crashed';
        this.verdicts.push({ at, observer, type: event.type, name, isRunning });
        const mark = event.type === 'suspect' || event.type === 'down' ? 'suspect' : 'state';
        if (observer !== name) this.tap.mark(observer, mark, `${name} ${event.type}`);
      },
    });
  }

  /** Runs until all lists are complete. */
  converge(withinMs: number): number {
    const { world } = this;
    const startedAt = world.now;
    while (!isConverged(world) && world.now - startedAt < withinMs) world.runFor(20);
    return world.now - startedAt;
  }

  /** Names that this member lists as living. */
  listOf(name: string): string {
    return liveNames(this.world.node(name)).join(' ');
  }
}

const names: Readonly<Record<number, string>> = {
  0: 'ping',
  1: 'relay-ping',
  2: 'ack',
  3: 'suspect',
  4: 'alive',
  5: 'dead',
  7: 'compound',
  11: 'nack',
};

/** A datagram with only gossip begins with this type and four bytes of checksum. */
const crcType = 12;

/** memberlist's message types, by their first byte (`@grp/swim`, PROTOCOL.md); of several in one datagram, the first. */
function describe(bytes: Uint8Array): Described {
  const [first = -1, count = 0] = bytes;
  if (first === crcType) return describe(bytes.subarray(5));
  const inner = first === 7 ? bytes[2 + 2 * count] : first;
  const kind = names[inner ?? -1] ?? 'other';
  return { kind, label: first === 7 ? `${kind} +${count - 1}` : kind };
}
