import { EventEmitter } from 'node:events';
import { ManualClock, settle } from '@grp/testkit/manual-clock';
import { expect, test, vi } from 'vitest';
import { AdmittedBody } from '../src/edge/admitted-body.ts';
import { RequestAllowance } from '../src/edge/request-allowance.ts';
import { ResponseRoom, smallResponseBytes } from '../src/edge/response-room.ts';

test('requests get room in the order in which they came', async () => {
  const [allowance, clock] = [new RequestAllowance(100), new ManualClock()];
  const admitted: number[] = [];
  for (const bytes of [60, 70, 10]) void allowance.reserve(bytes, clock).then(() => admitted.push(bytes));
  await settle();
  expect(admitted).toEqual([60]);
  allowance.free(60);
  await settle();
  expect([admitted, allowance.usedBytes]).toEqual([[60, 70, 10], 80]);
});

test('a request that is larger than the allowance is served alone', () => {
  const allowance = new RequestAllowance(100);
  expect([allowance.take(500), allowance.take(1)]).toEqual([true, false]);
});

test('at most 256 requests wait, for at most five seconds', async () => {
  const [allowance, clock] = [new RequestAllowance(100), new ManualClock()];
  allowance.take(100);
  let refused = 0;
  for (let count = 0; count < 257; count++) void allowance.reserve(1, clock).then((has) => (refused += Number(!has)));
  await clock.advance(4_999);
  await settle();
  expect(refused).toBe(1);
  await clock.advance(1);
  await settle();
  expect([refused, allowance.usedBytes]).toEqual([257, 100]);
});

test('a body whose client has left during the wait keeps no room', async () => {
  const [allowance, clock] = [new RequestAllowance(100), new ManualClock()];
  allowance.take(100);
  const body = new AdmittedBody({ allowance, clock, length: '20000', bytesMax: 1e6, errorOf: (why) => new Error(why) });
  async function* chunks(): AsyncGenerator<Uint8Array> {
    yield new Uint8Array(20_000);
  }
  const reading = body.read(chunks()).next();
  await settle();
  body.release();
  allowance.free(100);
  await expect(reading).rejects.toThrow('busy');
  expect(allowance.usedBytes).toBe(0);
});

function response() {
  const socket = Object.assign(new EventEmitter(), { destroyed: false });
  return Object.assign(new EventEmitter(), { closed: false, req: { socket }, setTimeout() {}, destroy() {} });
}

test('a large response is built when the one before it has been read, and a small one does not wait', async () => {
  const [allowance, clock] = [new RequestAllowance(4_000_000), new ManualClock()];
  const built: number[] = [];
  const respond = (bytes: number) => {
    const raw = response();
    const build = (mustFit: (bytes: number) => void) => (mustFit(bytes), built.push(bytes));
    return { raw, done: new ResponseRoom(allowance, raw).build(build, clock, () => new Error('busy')) };
  };
  const [first, , third] = [respond(9_000_000), respond(2_500_000), respond(2_400_000), respond(smallResponseBytes)];
  await settle();
  expect(built).toEqual([9_000_000, smallResponseBytes]);

  for (const closing of [first.raw.req.socket, first.raw]) closing.emit('close');
  await settle();
  expect([built.at(-1), allowance.usedBytes]).toEqual([2_500_000, 2_500_000]);
  const outcome = third.done.catch(String);
  await clock.advance(5_000);
  expect(await outcome).toBe('Error: busy');
});

test('a client that leaves a large response unread for 30 s is disconnected, and one that has read it is not', () => {
  const raw = { setTimeout: vi.fn<(ms: number, listener?: () => void) => void>(), destroy: vi.fn<() => void>() };
  const unread = Object.assign(response(), raw);
  new ResponseRoom(new RequestAllowance(4_000_000), unread).take(1_000_000);
  unread.emit('finish');
  expect(raw.setTimeout.mock.calls.map(([ms]) => ms)).toEqual([30_000, 0]);
  raw.setTimeout.mock.calls[0]?.[1]?.();
  expect(raw.destroy).toHaveBeenCalledOnce();
});
