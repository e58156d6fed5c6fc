import { expect, test } from 'vitest';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { openMapHost } from './support/map-host.ts';

test('the map compares and sets, and refuses a put without a value', async () => {
  await using host = await openMapHost(await temporaryFolder());
  await host.start();
  await expect.poll(() => host.status().ready).toBe(true);
  const send = async (command: object): Promise<unknown> => {
    const request = { method: 'POST', headers: { 'content-type': 'application/json' } };
    const body = JSON.stringify({ key: 'colour', ...command });
    return (await fetch(`${host.status().http}/v1/raft/map`, { ...request, body })).json();
  };
  expect(await send({ type: 'put', value: 'blue' })).toMatchObject({ holds: true });
  expect(await send({ type: 'compare-and-set', expected: 'red', value: 'green' })).toMatchObject({ holds: false });
  expect(await send({ type: 'put' })).toMatchObject({ error: { code: 'NODE_BODY_INVALID' } });
  expect(await send({ type: 'get' })).toMatchObject({ value: 'blue' });
});
