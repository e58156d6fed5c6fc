import { GrpError, silentLogger } from '@grp/core';
import { ManualClock } from '@grp/testkit/manual-clock';
import { expect, test } from 'vitest';
import { exitCodeOf } from '../src/frame/exit.ts';
import { whenPresent } from '../src/commands/node/late-start.ts';

const error = (code: string, system?: string): GrpError =>
  new GrpError({
    code,
    kind: 'usage',
    message: code,
    cause: system && Object.assign(new Error(system), { code: system }),
  });

/** Starts a node that fails for a minute. */
async function start(failure: GrpError, timeoutMs: number, signal = new AbortController().signal): Promise<unknown> {
  const clock = new ManualClock();
  const open = async (): Promise<string> => (clock.now() < 60_000 ? Promise.reject(failure) : 'open');
  const result = whenPresent(open, { timeoutMs, signal, clock, logger: silentLogger }).catch(exitCodeOf);
  await clock.advance(61_000);
  return result;
}

test.each([
  ['an address', error('NETWORK_ADDRESS_UNAVAILABLE')],
  ['a network', error('NETWORK_ADVERTISE_UNKNOWN')],
  ['the address of HTTP', error('NODE_ADDRESS_UNUSABLE', 'EADDRNOTAVAIL')],
  ['its name in the cluster file', error('NODE_OPTION_INVALID', 'EAI_AGAIN')],
  ['its disk', error('NODE_DATA_DIR_UNUSABLE', 'ENODEV')],
])('a node waits for %s, and does not blame a flag if it gives up', async (_, failure) => {
  expect([await start(failure, 0), await start(failure, 30_000)]).toEqual(['open', 5]);
});

test('a node does not wait for what a person must repair, or after a signal', async () => {
  expect(await start(error('NODE_ADDRESS_UNUSABLE', 'EACCES'), 0)).toBe(2);
  expect(await start(error('NODE_FILE_UNREADABLE', 'ENOENT'), 0)).toBe(2);
  expect(await start(error('NETWORK_HOST_UNKNOWN'), 0, AbortSignal.abort())).toBeUndefined();
});
