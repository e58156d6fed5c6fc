// One copy of a shared shopping list: node list.js NAME
import { readFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { jsonCodec, openGroup, valueState } from '@grp/gms';

const name = process.argv[2];
const addresses = JSON.parse(readFileSync('members.json', 'utf8'));
if (!Object.hasOwn(addresses, name ?? '')) {
  console.error(`Say who you are: node list.js ${Object.keys(addresses).join('|')}`);
  process.exit(2);
}

/** @type {Set<string>} */
const items = new Set();
// Whoever joins later receives the list first, and then the changes.
const state = valueState({
  capture: () => [...items],
  restore: (all) => {
    items.clear();
    for (const item of all) items.add(item);
  },
});
const group = await openGroup({ name, bind: addresses[name], codec: jsonCodec, state });

// Every member receives the same changes in the same order, so all lists are the same.
group.on('message', ({ payload: { add, remove } }) => {
  if (add !== undefined) items.add(add);
  else items.delete(remove);
  show();
});
group.on('view', ({ view }) => console.log(`here: ${view.members.map((member) => member.name).join(', ')}`));

console.log('looking for the others …');
await group.join(Object.values(addresses), { expect: 1 });
console.log('Type what you need, and -ITEM when you have it. Ctrl+D ends.');
show();

const input = createInterface({ input: process.stdin });
process.once('SIGINT', () => input.close());
process.once('SIGTERM', () => input.close());
for await (const line of input) {
  const text = line.trim();
  if (text === '') continue;
  const change = text.startsWith('-') ? { remove: text.slice(1).trim() } : { add: text };
  // A member that is cut off from the others says so here, and the list stays as it is.
  await group.multicast(change).catch((error) => console.log(`${error.message} ${error.hint ?? ''}`));
}
await group.leave();

function show() {
  console.log(`list: ${[...items].join(', ') || 'empty'}`);
}
