import { Readable } from 'node:stream';
import { setImmediate } from 'node:timers/promises';
import { describe, expect, test } from 'vitest';
import { Events } from '../src/events.ts';

async function collect<Event>(iteration: AsyncIterable<Event>): Promise<Event[]> {
  const seen: Event[] = [];
  for await (const event of iteration) seen.push(event);
  return seen;
}

describe('listeners', () => {
  test('hear every event in order until they cancel, twice if they listen twice', () => {
    const events = new Events<number>();
    const heard: number[] = [];
    const listener = (event: number): void => void heard.push(event);
    const [first, second] = [events.on(listener), events.on(listener)];
    events.emit(1);
    first();
    first();
    events.emit(2);
    second();
    events.emit(3);
    expect(heard).toEqual([1, 1, 2]);
  });

  test('that throw disturb nobody, and are told of', () => {
    const errors: unknown[] = [];
    const events = new Events<number>((cause) => errors.push(cause));
    const heard: number[] = [];
    events.on(() => {
      throw new Error('listener');
    });
    events.on((event) => heard.push(event));
    events.emit(1);
    expect([heard, errors]).toEqual([[1], [new Error('listener')]]);
    expect(() => {
      const silent = new Events<number>();
      silent.on(() => {
        throw new Error('listener');
      });
      silent.emit(1);
    }).not.toThrow();
  });

  test('may come and go during an event, which is for those who were there', () => {
    const events = new Events<number>();
    const heard: string[] = [];
    const cancel = events.on((event) => {
      heard.push(`a${event}`);
      cancel();
      events.on((later) => heard.push(`b${later}`));
    });
    events.emit(1);
    events.emit(2);
    expect(heard).toEqual(['a1', 'b2']);
  });

  test('hear nothing after close', () => {
    const events = new Events<number>();
    const heard: number[] = [];
    events.on((event) => heard.push(event));
    events.close();
    events.emit(1);
    expect(heard).toEqual([]);
  });
});

describe('iterations', () => {
  test('hear from the moment they were made, not from the first request', async () => {
    const events = new Events<number>();
    const iteration = events.iterate();
    events.emit(1);
    events.emit(2);
    expect(await iteration.next()).toEqual({ value: 1, done: false });
    const pending = iteration.next();
    expect(await pending).toEqual({ value: 2, done: false });
    const waiting = iteration.next();
    events.emit(3);
    expect(await waiting).toEqual({ value: 3, done: false });
  });

  test('end with close, after what was already there', async () => {
    const events = new Events<number>();
    const all = collect(events.iterate());
    for (const event of [1, 2, 3]) events.emit(event);
    events.close();
    expect(await all).toEqual([1, 2, 3]);
    expect(await collect(events.iterate())).toEqual([]);
  });

  test('end with their signal, also when it is given up before', async () => {
    const events = new Events<number>();
    const controller = new AbortController();
    const all = collect(events.iterate({ signal: controller.signal }));
    events.emit(1);
    controller.abort();
    events.emit(2);
    expect(await all).toEqual([1, 2]); // what comes before the reader looks is still given
    events.emit(3);
    expect(await collect(events.iterate({ signal: AbortSignal.abort() }))).toEqual([]);
  });

  test('keep the newest for a slow reader, and say how many went', async () => {
    const events = new Events<number>();
    let droppedCount = 0;
    const iteration = events.iterate({ bufferMax: 3, onDropped: (count) => (droppedCount += count) });
    for (let event = 1; event <= 10; event++) events.emit(event);
    events.close();
    expect(await collect(iteration)).toEqual([8, 9, 10]);
    expect(droppedCount).toBe(7);
  });

  test('fail a slow reader that has not accepted losses, even after the close', async () => {
    const events = new Events<number>();
    const iteration = events.iterate();
    for (let event = 0; event < 1_025; event++) events.emit(event);
    await setImmediate();
    events.emit(1_025);
    expect(events.listenerCount).toBe(0);
    events.close();
    await expect(iteration.next()).rejects.toMatchObject({ code: 'EVENTS_READER_BEHIND', context: { count: 1_026 } });
  });

  test('keep 1,024 for a slow reader', async () => {
    const events = new Events<number>();
    const iteration = events.iterate();
    for (let event = 0; event < 1_024; event++) {
      events.emit(event);
      await setImmediate();
    }
    events.close();
    expect(await collect(iteration)).toHaveLength(1_024);
  });

  test('fail beyond bufferMax, unless the signal has aborted', async () => {
    const [events, controller] = [new Events<number>(), new AbortController()];
    const failing = events.iterate({ bufferMax: 2 });
    const aborted = events.iterate({ bufferMax: 2, signal: controller.signal });
    controller.abort();
    for (const event of [1, 2, 3]) events.emit(event);
    await expect(collect(failing)).rejects.toMatchObject({ code: 'EVENTS_READER_BEHIND' });
    expect(await collect(aborted)).toEqual([]);
  });

  test.each([
    { what: 'before its first read', bursts: 1, size: 5_000 },
    { what: 'that follow each other', bursts: 3, size: 5_000 },
    { what: 'of one event for each microtask', bursts: 10_000, size: 1 },
  ])('give a fast reader all of the bursts $what', async ({ bursts, size }) => {
    const events = new Events<number>();
    const all = collect(events.iterate());
    for (let burst = 0; burst < bursts; burst++) {
      for (let event = 0; event < size; event++) events.emit(event);
      await Promise.resolve();
    }
    events.close();
    expect(await all).toHaveLength(bursts * size);
  });

  test('let go when their reader leaves', async () => {
    const events = new Events<number>();
    const dropped: number[] = [];
    const options = { bufferMax: 1, onDropped: (count: number) => dropped.push(count) };
    const left = events.iterate(options);
    events.emit(1);
    for await (const event of left) if (event === 1) break;
    const never = events.iterate(options);
    await never.return(); // without ever asking
    for (let event = 0; event < 10; event++) events.emit(event);
    expect(dropped).toEqual([]);
  });

  test('do not disturb each other', async () => {
    const events = new Events<number>();
    const [a, b] = [collect(events.iterate()), collect(events.iterate())];
    events.emit(1);
    events.close();
    expect([await a, await b]).toEqual([[1], [1]]);
  });
});

test.each([undefined, new Error('gone')])(
  'a stream that is destroyed with %s ends an iteration that waits',
  async (error) => {
    const iteration = new Events<number>().iterate();
    const stream = Readable.from(iteration).resume();
    await setImmediate();
    await new Promise((resolve) =>
      stream
        .on('error', () => {})
        .on('close', resolve)
        .destroy(error),
    );
    expect(await iteration.next()).toMatchObject({ done: true });
  },
);
