import { expect, test } from 'vitest';
import { responseBytes, responseBytesMax } from '../src/serf/limits.ts';
import { Pool } from './support/pool.ts';

test('an aborted query frees its slot', async () => {
  const { world } = await new Pool().start('a');
  const reasons = new Set<unknown>();
  for (let count = 0; count < 260; count++) {
    const abort = new AbortController();
    world
      .node('a')
      .query('who', { timeoutMs: 60_000, signal: abort.signal })
      .catch(({ message }: Error) => reasons.add(message));
    await world.run(1);
    abort.abort(new Error('enough'));
  }
  expect([...reasons]).toEqual(['enough']);
});

test('a query right after a join reaches members that hear of the join later', async () => {
  const pool = await new Pool(1, { config: { broadcastMembersMax: 0 } }).start('abcdefghijkl');
  const { world } = pool;
  for (const name of world.names) world.node(name).on('query', (query) => query.respond(new Uint8Array(1)));
  await world.run(3_000);
  world.addNode('n');
  const asked = pool.join('n', ['a']).then(() => world.node('n').query('who', { timeoutMs: 3_000 }));
  await world.run(4_000);
  expect((await asked).responses).toHaveLength(12);
});

test.each([
  { role: '^(?!db)' },
  { role: '*' },
  Object.fromEntries(Array.from({ length: 17 }, (_, index) => [`t${index}`, ''])),
])('a query that nobody can read is refused: %j', async (tags) => {
  const { world } = await new Pool().start('a');
  await expect(world.node('a').query('who', { tags })).rejects.toMatchObject({ code: 'SWIM_FILTER_INVALID' });
});

test('a response of 900 bytes fits with the longest name', () => {
  expect(responseBytes('x'.repeat(63), new Uint8Array(900))).toBeLessThanOrEqual(responseBytesMax);
});

test('the reserved tag is left out with a warning', async () => {
  const { world, warnings } = await new Pool(1, { tags: { grp: 'blue', role: 'web' } }).start('a');
  expect(world.node('a').self.tags).toEqual({ role: 'web' });
  expect(warnings).toMatchObject([{ code: 'SWIM_TAG_RESERVED' }]);
});
