// A simulated SWIM cluster for the lessons of `grp lab`. It records the members' datagrams and the changes in their
// lists, so that a lesson can draw them as a diagram and report who declared whom down.
import { defined } from '@grp/core/internal';
import type { World } from '@grp/sim';
import type { Swim, SwimConfig, SwimEvent } from '@grp/swim';
import { TraceTap, type Described } from '../trace/tap.ts';
import { createSwimCluster, isConverged, liveNames } from './cluster.ts';

/** A change of status in one member's list: `observer` now regards `name` as joined, alive, suspect, down or left. */
export interface Verdict {
  readonly at: number;
  readonly observer: string;
  readonly type: SwimEvent['type'];
  readonly name: string;
  /** Whether the node `name` was actually up at that time. A paused node is treated as up. */
  readonly isRunning: boolean;
}

/** A simulated SWIM cluster that records its messages in `tap` and its status changes in `verdicts`. */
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

  /** Runs until all lists agree on the running members, or for `withinMs` at most. Returns how long it ran. */
  converge(withinMs: number): number {
    const { world } = this;
    const startedAt = world.now;
    while (!isConverged(world) && world.now - startedAt < withinMs) world.runFor(20);
    return world.now - startedAt;
  }

  /** Returns the names that this member lists as alive or suspect, separated by spaces, or says that it has crashed. */
  listOf(name: string): string {
    if (this.world.state(name) === 'crashed') return `${name} has crashed`;
    return liveNames(this.world.node(name)).join(' ');
  }
}

/** The message types by their first byte. The format is that of HashiCorp's memberlist (packages/swim/PROTOCOL.md). */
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

/** The first byte of a datagram that has a checksum. Four bytes of CRC follow, and then the message itself. */
const crcType = 12;

/**
 * Labels a datagram for the diagram. A compound datagram is labelled with its first message and the number of further
 * messages, as in `ping +2`.
 */
function describe(bytes: Uint8Array): Described {
  const [first = -1, count = 0] = bytes;
  if (first === crcType) return describe(bytes.subarray(5));
  // A compound datagram (type 7) has a count, then two bytes of length for each message, and then the messages.
  const inner = first === 7 ? bytes[2 + 2 * count] : first;
  const kind = names[inner ?? -1] ?? 'other';
  return { kind, label: first === 7 ? `${kind} +${count - 1}` : kind };
}
