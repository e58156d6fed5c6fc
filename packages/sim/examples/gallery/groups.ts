// Classic mistakes of groups. Each scenario runs with its mistake, or with `isFixed` without it.
import type { Address } from '@grp/core';
import { chaos, createWorld, History, TypedMessages, type Host, type SeedOutcome } from '@grp/sim';
import { groupCheckers, type GroupEvent, type GroupView } from '@grp/sim/checkers';

const names = ['a', 'b', 'c'];
const addresses = ['10.0.0.1:1', '10.0.0.2:1', '10.0.0.3:1'] as Address[];
const leader = addresses[0] as Address;

/** A member that no longer hears the leader founds a group of its own, instead of waiting. */
export function splitBrain(seed: number, isFixed: boolean): SeedOutcome {
  const history = new History<GroupEvent>({ checkers: groupCheckers() });
  const heartbeats = new TypedMessages<{ readonly name: string; readonly view: GroupView; readonly isLost: boolean }>();

  function start({ name, clock, transport }: Host): void {
    const port = heartbeats.over(transport(1));
    const heardAt = new Map<string, number>();
    let view: GroupView = { id: 1, members: names };
    let isLost = false;
    let lostInView = 0;
    const install = (next: GroupView): void => {
      view = next;
      history.record({ type: 'install', at: clock.now(), node: name, view });
    };
    install(view);

    port.onReceive((from, heartbeat) => {
      heardAt.set(heartbeat.name, clock.now());
      if (heartbeat.isLost) lostInView = Math.max(lostInView, heartbeat.view.id);
      if (from !== leader || heartbeat.view.id <= view.id || !heartbeat.view.members.includes(name)) return;
      if (isLost) history.record({ type: 'exclude', at: clock.now(), node: name });
      isLost = false;
      install(heartbeat.view);
    });

    // The leader's views have even ids. Each has a majority of the last one.
    const lead = (heard: readonly string[]): void => {
      const hasMajority = 2 * view.members.filter((member) => heard.includes(member)).length > view.members.length;
      const isOutdated = heard.join() !== view.members.join() || lostInView >= view.id;
      if (hasMajority && isOutdated) install({ id: view.id + 2 - (view.id % 2), members: heard });
    };
    const giveUp = (): void => {
      isLost = true;
      history.record({ type: 'exclude', at: clock.now(), node: name });
      if (!isFixed) install({ id: view.id + 1 + (view.id % 2), members: [name] });
    };
    const beat = (): void => {
      const heard = names.filter((other) => clock.now() - (heardAt.get(other) ?? 0) < 500);
      if (port.self === leader) lead(heard);
      else if (!isLost && !heard.includes('a')) giveUp();
      for (const to of addresses) port.send(to, { name, view, isLost });
      clock.wakeAt(clock.now() + 200, beat);
    };
    beat();
  }

  const world = createWorld({ seed, nodes: names, start });
  chaos(world, { kinds: ['partition'] });
  world.runFor(3_000);
  world.calm();
  history.record({ type: 'calm', at: world.now });
  world.runFor(2_000);
  return { traceHash: world.traceHash(), violations: history.finish() };
}

/** The leader numbers all messages, but the members deliver them as they arrive. At the end, all members leave. */
export function deliveredOnArrival(seed: number, isFixed: boolean): SeedOutcome {
  const history = new History<GroupEvent>({ checkers: groupCheckers({ withinMs: 1_000 }) });
  const messages = new TypedMessages<{ readonly sender: string; readonly number?: number }>();

  function start({ name: node, clock, transport }: Host): void {
    const port = messages.over(transport(1));
    const senders = new Map<number, string>();
    let numberedCount = 0;
    let deliveredCount = 0;
    const deliver = (sender: string): void =>
      history.record({ type: 'deliver', at: clock.now(), node, message: `hello from ${sender}`, sender, view: 1 });

    port.onReceive((_from, { sender, number }) => {
      if (number === undefined) {
        for (const to of addresses) port.send(to, { sender, number: numberedCount });
        numberedCount++;
      } else if (isFixed) {
        senders.set(number, sender);
        while (senders.has(deliveredCount)) deliver(senders.get(deliveredCount++) as string);
      } else deliver(sender);
    });
    history.record({ type: 'install', at: 0, node, view: { id: 1, members: names } });
    clock.wakeAt(1, () => {
      history.record({ type: 'send', at: clock.now(), node, message: `hello from ${node}` });
      port.send(leader, { sender: node });
    });
  }

  const world = createWorld({ seed, nodes: names, start });
  chaos(world, { kinds: ['reorder'] });
  world.runFor(1_000);
  world.calm();
  history.record({ type: 'calm', at: world.now });
  world.runFor(1_000);
  for (const node of names) history.record({ type: 'leave', at: world.now, node });
  return { traceHash: world.traceHash(), violations: history.finish() };
}
