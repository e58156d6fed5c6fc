// Which readers a capture or a restore of the state has to wait for.
import { ManualClock } from '@grp/testkit/manual-clock';
import { expect, onTestFinished, test, vi } from 'vitest';
import { Listeners } from '../src/driver/listeners.ts';

function setUp() {
  const listeners = new Listeners({ report: () => {}, warn: () => {}, clock: new ManualClock(), idleMs: 1_000 });
  onTestFinished(() => listeners.close());
  let sequence = 0;
  const deliver = (count: number): void => {
    for (let index = 0; index < count; index++) {
      listeners.emit({ type: 'message', sequence: ++sequence, view: 1, sender: 'ann' as never, payload: '' });
    }
  };
  return { listeners, deliver };
}

test('a barrier waits until a reader has finished with the earlier messages', async () => {
  const { listeners, deliver } = setUp();
  const reader = listeners.events({ bufferMax: 2, onDropped: () => {} });
  deliver(1);
  const onReached = vi.fn<() => void>();
  listeners.whenRead(onReached);
  deliver(1);
  await reader.next();
  expect(onReached).not.toHaveBeenCalled();
  expect((await reader.next()).value).toMatchObject({ sequence: 2 });
  expect(onReached).toHaveBeenCalledOnce();
});

test('a reader that tolerates its losses neither holds up a barrier nor waits at one', async () => {
  const { listeners, deliver } = setUp();
  const lossy = listeners.events({ bufferMax: 2, onDropped: () => {} });
  const slow = listeners.events({});
  deliver(1);
  const onReached = vi.fn<() => void>();
  listeners.whenRead(onReached);
  deliver(3);
  expect((await lossy.next()).value).toMatchObject({ sequence: 3 });
  expect((await lossy.next()).value).toMatchObject({ sequence: 4 });
  expect(onReached).not.toHaveBeenCalled();

  await slow.next();
  await slow.next();
  expect(onReached).toHaveBeenCalledOnce();
  await slow.return?.();
  expect(listeners.areReadersDone).toBe(true);
});

test('a reader that does not tolerate losses reports their number, and holds up no barrier', async () => {
  const { listeners, deliver } = setUp();
  const reader = listeners.messages({ bufferMax: 2 });
  deliver(5);
  expect(listeners.areReadersDone).toBe(true);
  await expect(reader.next()).rejects.toMatchObject({ code: 'GMS_READER_BEHIND', context: { count: 3 } });
});
