import { describe, expect, test } from 'vitest';
import { lineageToAdopt, wireGroup } from '../src/managed/lineage.ts';
import { randomDigits } from '../src/nodejs/server-system.ts';

const empty = { group: 'chat', lineage: undefined, isEmpty: true };

describe('the lineage of a group', () => {
  test('a group without a lineage has its plain name on the wire, as servers of the first preview have it', () => {
    expect(wireGroup('chat', undefined)).toBe('chat');
    expect(wireGroup('chat', '0a1b2c3d')).toBe('chat+0a1b2c3d');
  });

  test('two recoveries give two lineages', () => {
    expect(randomDigits()).toMatch(/^[0-9a-f]{8}$/);
    expect(randomDigits()).not.toBe(randomDigits());
  });

  test('an empty server takes over the lineage of the leader that calls it', () => {
    expect(lineageToAdopt({ ...empty, called: 'chat+0a1b2c3d' })).toBe('0a1b2c3d');
  });

  test('a server with a log never changes its lineage', () => {
    expect(lineageToAdopt({ ...empty, isEmpty: false, called: 'chat+0a1b2c3d' })).toBeUndefined();
  });

  test('a mere call does not replace a lineage', () => {
    expect(lineageToAdopt({ ...empty, lineage: 'ffffffff', called: 'chat+0a1b2c3d' })).toBeUndefined();
  });

  test.each(['chat', 'chat+', 'chat+0a1b', 'chat+0A1B2C3D', 'chats+0a1b2c3d', 'raft+0a1b2c3d', 'chat+0a1b2c3d+1', ''])(
    'a call for the group %j is no offer',
    (called) => expect(lineageToAdopt({ ...empty, called })).toBeUndefined(),
  );
});
