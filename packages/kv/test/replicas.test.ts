// Replicas compare responses and live keys, so a difference would take a healthy server out.
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { encodeCommand } from '../src/codec.ts';
import { KvMachine } from '../src/kv-machine.ts';
import { command } from './random-commands.ts';
import { clone } from './support.ts';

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

test('responses and live keys do not depend on restores, or on snapshots that are being read', () => {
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
