// Changes by few people in few rooms, so that they meet each other.
import * as fc from 'fast-check';
import { tokenOf } from './support.ts';

export const names = ['ann', 'bob', 'eve'];

export const change = fc.oneof(
  fc.record({
    case: fc.constant('setRetention' as const),
    value: fc.record({
      room: fc.constantFrom('', 'general'),
      ageMs: fc.constantFrom(0, 5, 20),
      startMs: fc.constantFrom(0, 500_000),
    }),
  }),
  fc.record({
    case: fc.constant('upkeep' as const),
    value: fc.record({ elapsedMs: fc.nat(3), sessionsEndMs: fc.constantFrom(0, 500_000), dropsDeleted: fc.boolean() }),
  }),
  fc.record({
    case: fc.constant('send' as const),
    value: fc.record({
      tokenHash: fc.constantFrom(...names).map(tokenOf),
      room: fc.constantFrom('general', 'other', 'ours', '@ann', '@bob'),
      text: fc.string({ minLength: 1, maxLength: 20 }),
    }),
  }),
  fc.record({
    case: fc.constantFrom('deleteMessage' as const, 'markRead' as const),
    value: fc.record({
      tokenHash: fc.constantFrom(...names).map(tokenOf),
      room: fc.constantFrom('general', '@bob'),
      sequence: fc.bigInt(1n, 5n),
    }),
  }),
  fc.record({
    case: fc.constantFrom('join' as const, 'leave' as const, 'createRoom' as const, 'deleteRoom' as const),
    value: fc.record({
      tokenHash: fc.constantFrom(...names).map(tokenOf),
      room: fc.constantFrom('general', 'other', 'ours'),
    }),
  }),
  fc.record({
    case: fc.constant('setMember' as const),
    value: fc.record({
      tokenHash: fc.constantFrom(...names).map(tokenOf),
      room: fc.constantFrom('other', 'ours'),
      name: fc.constantFrom(...names),
      isRemoved: fc.boolean(),
    }),
  }),
  fc.record({
    case: fc.constant('invite' as const),
    value: fc.record({
      tokenHash: fc.constantFrom(...names).map(tokenOf),
      room: fc.constantFrom('other', 'ours'),
      invitation: fc.constantFrom('one', 'two').map(tokenOf),
      expiresAtMs: fc.constantFrom(1_020, 9_000),
    }),
  }),
  fc.record({
    case: fc.constantFrom('logout' as const, 'deleteAccount' as const),
    value: fc.record({
      tokenHash: fc.constantFrom('eve', 'nobody').map(tokenOf),
    }),
  }),
);
