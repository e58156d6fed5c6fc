// Commands on few keys and leases, so that they meet each other.
import * as fc from 'fast-check';
import type { CommandRequest } from '../src/codec.ts';
import { compact, del, grant, keepAlive, op, put, range, revoke, txn } from './support.ts';

const key = fc.constantFrom('a', 'b', 'c', 'd');
const lease = fc.bigInt(1n, 2n);
export const command: fc.Arbitrary<CommandRequest> = fc.oneof<fc.Arbitrary<CommandRequest>[]>(
  fc.tuple(key, fc.string()).map(([name, value]) => put(name, value)),
  fc.tuple(key, lease).map(([name, id]) => put(name, 'x', { lease: id, prevKv: true })),
  fc.tuple(key, fc.constantFrom('', 'z')).map(([name, end]) => del(name, end, true)),
  fc.tuple(key, fc.bigInt(0n, 30n)).map(([name, revision]) => txn([], [op(range(name, { revision }))])),
  fc.nat(30).map(compact),
  lease.chain((id) => fc.constantFrom<CommandRequest>(grant(id, 10), keepAlive(id), revoke(id))),
);
