// A restored store refuses to renew the leases of its backup, and lets them run out.
import { ManualClock } from '@grp/testkit/manual-clock';
import { expect, onTestFinished, test } from 'vitest';
import { unwrapResult } from '../src/batcher.ts';
import * as codec from '../src/codec.ts';
import { KvMachine } from '../src/kv-machine.ts';
import { isAbandoned, newKeyLeaseId } from '../src/leases.ts';
import { KvService } from '../src/service.ts';
import { apply, clone } from './support.ts';

const grant = (ID: bigint) => ({ case: 'leaseGrant', value: { ID, TTL: 10n } }) as const;
const renewal = (ID: bigint) => ({ case: 'leaseKeepAlive', value: { ID } }) as const;

/** A server that starts from a snapshot with lease 1. */
function start({ isRestored }: { readonly isRestored: boolean }) {
  const saved = new KvMachine();
  apply(saved, grant(1n));
  if (isRestored) saved.state.leases.retire();
  const [machine, clock] = [clone(saved, new KvMachine()), new ManualClock()];
  const propose = async (command: Uint8Array) => machine.apply(command);
  const log = { propose, readBarrier: async () => {}, leading: true, serving: true };
  const service = new KvService({ machine, log, clock });
  onTestFinished(() => service.close());
  const renew = async (id: bigint) => (await service.execute(renewal(id), { timeoutMs: 1_000 })).value;
  const pass = async (seconds: number): Promise<void> => {
    for (let tick = 0; tick < 10 * seconds; tick++) {
      clock.advanceSync(100);
      await new Promise(setImmediate);
    }
  };
  return { machine, service, renew, pass };
}

test.each([
  ['a restore is not renewed, and runs out', true, 0n, 0],
  ['a restart is renewed', false, 10n, 1],
])('a lease from before %s', async (_, isRestored, TTL, leftCount) => {
  const { machine, renew, pass } = start({ isRestored });
  await pass(9);
  expect([await renew(1n), machine.state.leases.size]).toEqual([{ ID: 1n, TTL }, 1]);
  await pass(3);
  expect(machine.state.leases.size).toBe(leftCount);
});

test('a batch renews only the leases from after the restore', async () => {
  const { machine, service, pass } = start({ isRestored: true });
  apply(machine, grant(2n));
  await pass(9);
  const commands = [1n, 2n].map((id) => codec.encodeCommand(renewal(id)));
  const results = codec.decodeBatchResults(await service.batch(codec.encodeBatch(commands, service.newRequestId())));
  expect(results?.map((result) => unwrapResult(result).value)).toMatchObject([{ TTL: 0n }, { TTL: 10n }]);
  await pass(3);
  expect(await service.leases()).toEqual([2n]);
});

test('the id of a retired lease can be granted again', async () => {
  const { machine, renew, pass } = start({ isRestored: true });
  await pass(12);
  apply(machine, grant(1n));
  expect(await renew(1n)).toEqual({ ID: 1n, TTL: 10n });
});

test('a renewal that a server of 0.10.0 has put into the log is applied as in that release, and keeps the mark', () => {
  const { machine } = start({ isRestored: true });
  expect(unwrapResult(machine.apply(codec.encodeCommand(renewal(1n)))).value).toEqual({ ID: 1n, TTL: 10n });
  expect(machine.state.leases.isRetired(1n)).toBe(true);
});

test('the lease of a single key can still be released after a restore', () => {
  const { leases } = new KvMachine().state;
  const lease = leases.grant(newKeyLeaseId({ nextU32: () => 1 } as never), 10);
  leases.retire();
  expect(isAbandoned(lease)).toBe(true);
});
