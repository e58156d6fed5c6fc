// The stand-in for a membership service in a simulated run of `@grp/ordering` (run.ts). That protocol does not decide
// who is in the group, so the "authority" hands out the views, which are numbered lists of members.
import type { Random } from '@grp/core';
import { below, chance } from '@grp/core/internal';
import type { OrderingMember, OrderingView } from '@grp/ordering/internal';
import type { World } from '@grp/sim';
import type { OrderingSubject } from './subject.ts';

/**
 * Creates the authority, which decides the views as the tracker does in a real cluster. It is not part of the protocol
 * under test. Each member receives a new view after a different random delay. The authority also resends the latest
 * view every 400 ms, but not earlier views, so a member that was unreachable can skip some.
 */
export function authorityOf(world: World<OrderingSubject>, random: Random) {
  let members: readonly OrderingMember[] = [];
  let number = 0;
  /** The view in which each member last joined. */
  const joinedInView = new Map<string, number>();
  let isFrozen = false;
  let isReachable: (name: string) => boolean = () => true;
  const has = (id: string): boolean => members.some((member) => member.id === id);

  // The timer runs on the member's clock, so that it does not fire while the process is paused or after it has crashed.
  function sendView(name: string, withinMs: number): void {
    if (world.state(name) === 'crashed' || !isReachable(name)) return;
    const { clock } = world.host(name);
    const subject = world.node(name);
    const view = { number, members };
    clock.wakeAt(clock.now() + below(random, withinMs), () => subject.receiveView(view));
  }

  function repeat(): void {
    world.at(world.now + 400, () => {
      if (number > 0) for (const name of world.names) sendView(name, 50);
      repeat();
    });
  }

  repeat();
  return {
    get view(): OrderingView {
      return { number, members };
    },
    has,
    /** Whether `id` has been a member without interruption since this view. If not, it may have missed messages. */
    hasStayed: (id: string, sinceView: number): boolean => has(id) && (joinedInView.get(id) ?? 0) <= sinceView,
    /** From now on, sends views only to the nodes that `isAllowed` accepts. This simulates a partition. */
    limit: (isAllowed: (name: string) => boolean): void => {
      isReachable = isAllowed;
    },
    /** Makes the current view final. Later calls of `change` are ignored. */
    freeze: (): void => {
      isFrozen = true;
    },
    /**
     * Issues a new view, and sends it to the old and new members. Added members go at the end of the list, and replace
     * any earlier process at the same address. A change that would leave the group empty is ignored.
     */
    change({ add = [], remove = [] }: { add?: readonly OrderingMember[]; remove?: readonly string[] }): void {
      const addresses = new Set(add.map(({ address }) => address));
      const stay = members.filter(({ id, address }) => !remove.includes(id) && !addresses.has(address));
      if (stay.length + add.length === 0 || isFrozen) return;
      // A member's id is `name#incarnation`, and views are sent by node name.
      const notified = new Set([...members, ...add].map(({ id }) => id.split('#')[0] as string));
      members = [...stay, ...add];
      number++;
      for (const { id } of add) joinedInView.set(id, number);
      world.note('view', { number, members: members.map(({ id }) => id).join(' ') });
      for (const name of notified) sendView(name, chance(random, 0.1) ? 200 : 20);
    },
  };
}
