import { expect, test } from 'vitest';
import { wholeRing } from './support/small.ts';

test.each([1, 2, 3])('members that were all cut off from each other for long continue together (seed %i)', (seed) => {
  const ring = wholeRing(3, { seed });
  const peers = [...ring.peers.values()].map(({ name, member }) => ({ name, id: member.id }));
  const names = peers.map(({ name }) => name);
  for (const [index, name] of names.entries()) ring.cut([name], names.slice(index + 1));
  for (const { name } of peers) {
    for (const { id } of peers) if (id !== ring.idOf(name)) ring.send(name, { type: 'suspect', member: id });
  }
  ring.runFor(45_000);
  // The failure detector reaches the others before the group's own messages do.
  for (const { id } of peers) ring.trustEverywhere(id);
  ring.runFor(600);
  ring.heal();
  // Busy processes take several messages at a time.
  for (let turn = 0; turn < 500 && !ring.isWhole(); turn++) {
    for (const name of names) ring.pause(name, true);
    ring.runFor(4);
    for (const name of names) ring.pause(name, false);
  }
  expect(ring.isWhole()).toBe(true);
  expect(ring.counters['gms.excluded']).toBeUndefined();
  expect(ring.counters['gms.flush']).toBeLessThan(12);
  expect(ring.peers.size).toBe(3);
});
