// Replicas compare answers and live keys, so a difference would take a healthy server out.
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { encodeCommand, type CommandRequest } from '../src/codec.ts';
import { KvMachine } from '../src/index.ts';
import { clone, compact, del, grant, keepAlive, op, put, range, revoke, txn } from './support.ts';

const key = fc.constantFrom('a', 'b', 'c', 'd');
const lease = fc.bigInt(1n, 2n);
const command = fc.oneof<fc.Arbitrary<CommandRequest>[]>(
  fc.tuple(key, fc.string()).map(([name, value]) => put(name, value)),
  fc.tuple(key, lease).map(([name, id]) => put(name, 'x', { lease: id, prevKv: true })),
  fc.tuple(key, fc.constantFrom('', 'z')).map(([name, end]) => del(name, end, true)),
  fc.tuple(key, fc.bigInt(0n, 30n)).map(([name, revision]) => txn([], [op(range(name, { revision }))])),
  fc.nat(30).map(compact),
  lease.chain((id) => fc.constantFrom<CommandRequest>(grant(id, 10), keepAlive(id), revoke(id))),
);

function compared({ state: { store, leases } }: KvMachine): unknown {
  const keys = [...store.live()].map((one) => [
    one.key,
    [...one.value],
    one.revision,
    one.createdRevision,
    one.version,
    one.lease,
  ]);
  return [store.revision, new Set(leases.all().map(({ id, ttl }) => [id, ttl])), keys];
}

test('answers and live keys do not depend on restores, or on snapshots that are being read', () => {
  const config = { historyBytesMax: 1_024 };
  fc.assert(
    fc.property(fc.array(fc.tuple(command, fc.nat(7)), { maxLength: 80, size: 'max' }), (steps) => {
      const plain = new KvMachine(config);
      let other = new KvMachine(config);
      for (const [request, event] of steps) {
        const bytes = encodeCommand(request);
        expect([...other.apply(bytes)]).toEqual([...plain.apply(bytes)]);
        if (event === 0) other = clone(other, new KvMachine(config));
        if (event === 1) other.state.store.capture();
      }
      expect(compared(other)).toEqual(compared(plain));
    }),
    { numRuns: Number(process.env['GRP_SEEDS'] ?? 30) },
  );
});
