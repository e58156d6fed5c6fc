import { createHost } from '@grp/host';
import { expect, test } from 'vitest';
import { tracker } from '../src/index.ts';

test('a tracker is ready after its start, and warns that it has no data directory', async () => {
  const events: string[] = [];
  const logger = { log: (_level: string, event: string) => void events.push(event) };
  await using host = await createHost({ bind: '127.0.0.1:0', roles: [tracker()], logger });
  expect(host.status().notReady).toMatchObject([{ role: 'tracker', code: 'starting' }]);
  await host.start();
  expect(host.status()).toMatchObject({ ready: true, ports: { tracker: expect.any(Number) } });
  expect(host.service(tracker)?.metrics().groups).toEqual([]);
  expect(events).toContain('tracker.forgetful');
});
