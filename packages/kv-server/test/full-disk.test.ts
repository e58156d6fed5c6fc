import { EventEmitter } from 'node:events';
import { ManualClock } from '@grp/testkit/manual-clock';
import { expect, test } from 'vitest';
import { kvRoutes } from '../src/routes.ts';

test('a request that waits for the only server ends when its disk is full, and names the disk', async () => {
  const [clock, group] = [new ManualClock(), { isStoppedByDisk: false, server: { manager: {} } }];
  const handlers = new Map<string, (request: object, reply: object) => Promise<unknown>>();
  const post = (path: string, ...rest: never[]) => handlers.set(path, rest.at(-1) as never);
  const range = (_request: unknown, { signal }: { signal: AbortSignal }) =>
    new Promise((_resolve, reject) => signal.addEventListener('abort', () => reject(signal.reason)));
  kvRoutes({ post, get() {} } as never, { service: { range }, group, clock } as never);
  let error: unknown;
  handlers
    .get('/v1/kv/range')?.({ headers: {}, body: { key: 'YQ==' } }, { raw: new EventEmitter() })
    .catch((cause: unknown) => (error = cause));
  await clock.advance(3_000);
  expect(error).toBeUndefined();
  group.isStoppedByDisk = true;
  await clock.advance(1_000);
  await expect
    .poll(() => error)
    .toMatchObject({
      code: 'KV_UNAVAILABLE',
      message: expect.stringMatching(/disk.*full/),
      hint: expect.stringMatching(/^Free/),
    });
});
