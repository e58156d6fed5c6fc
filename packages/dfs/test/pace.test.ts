import { expect, test } from 'vitest';
import { masterConfig } from '../src/config.ts';
import type { MasterInput } from '../src/master/context.ts';
import { MasterMachine } from '../src/master/machine.ts';
import { Log } from './support.ts';

const mebibyte = 1_048_576;
const servers = ['n1', 'n2', 'n3'];

/** Refills n3 with 64 files of 32 MiB. Copies and the log wait in the queue of one disk. */
function refill({ mebibytesPerSecond = 1_000, logMs = 0, hasClients = true }) {
  const log = new Log();
  const incarnations = log.join(3);
  for (let blob = 1; blob <= 64; blob++) log.put(`f${blob}`, blob, ['n1', 'n2'], { bytes: 32 * mebibyte });
  const master = new MasterMachine({ meta: log.meta, config: masterConfig.defaults, service: { reserveBytes: 0 } });
  const beats = [...incarnations].map(([node, incarnation]): MasterInput => {
    return { type: 'request', ticket: 0, request: { kind: 'heartbeat', node, incarnation, freeBytes: 1e12 } };
  });
  master.step([{ type: 'up', servers }, { type: 'lead', leading: true }, ...beats], 0);

  let pending: { readonly at: number; readonly input: () => MasterInput }[] = [];
  let [now, freeAt, longestPauseMs] = [0, 0, 0];
  for (; log.meta.state.blobs.deficientCount > 0 && now < 300_000; now += 50) {
    if (hasClients && freeAt <= now) log.do({ kind: 'remove', name: 'none', requestId: `at ${now}`, at: 0 });
    const inputs = pending.filter(({ at }) => at <= now).map(({ input }) => input());
    pending = pending.filter(({ at }) => at > now);

    for (const effect of master.step(inputs, now)) {
      freeAt = Math.max(freeAt, now);
      if (effect.type === 'propose') {
        const { ticket, command } = effect;
        pending.push({ at: freeAt + logMs, input: () => ({ type: 'result', ticket, result: log.one(command) }) });
      } else if (effect.type === 'copy') {
        const { copy, to, epoch } = effect.order;
        const ack = { node: to.id, incarnation: to.incarnation, epoch };
        freeAt += 32_000 / mebibytesPerSecond;
        pending.push({ at: freeAt, input: () => ({ type: 'copied', copy, ack }) });
      }
    }
    longestPauseMs = Math.max(longestPauseMs, freeAt - now);
  }
  return { seconds: now / 1_000, longestPauseMs };
}

test('on a slow disk, the repair yields to clients', () => {
  expect(refill({ mebibytesPerSecond: 50 }).longestPauseMs).toBeLessThan(1_000);
});

test('without clients, the repair uses the whole disk', () => {
  expect(refill({ mebibytesPerSecond: 50, hasClients: false }).seconds).toBeLessThan(43);
});

test('the repair ends although the log is always slow', () => {
  expect(refill({ logMs: 2_000 }).seconds).toBeLessThan(170);
});

test.each([0, 150])('on a fast disk, the repair speeds up beside clients, if the log always takes %i ms', (logMs) => {
  expect(refill({ logMs }).seconds).toBeLessThan(30); // 41 s with its first share
});
