import { Readable } from 'node:stream';
import { expect, test } from 'vitest';
import { reachableAddress } from '../src/addresses.ts';
import { openRoom, screen } from './support/world.ts';

const invalid = expect.objectContaining({ code: 'ARGUMENT_INVALID' });

test('wrong values fail at the call, errors of listeners reach onError, and the messenger continues', async () => {
  const room = await openRoom();
  const causes: unknown[] = [];
  const ann = await room.add('ann', { onError: ({ cause }) => void causes.push(cause) });
  const { messenger } = ann;
  await expect(messenger.join('tea', { order: 'Total' as never })).rejects.toThrow('order');
  await expect(messenger.join('tea', { password: 'x' } as never)).rejects.toMatchObject({ code: 'OPTION_UNKNOWN' });
  await room.settle(messenger.join('tea'));
  expect(() => messenger.send('tea', { cups: 2 } as never)).toThrow('codec');
  expect(() => messenger.send(undefined as never, 'tea')).toThrow(invalid);
  expect(() => messenger.ignore('bob', undefined as never)).toThrow(invalid);
  expect(() => messenger.on('mesage' as never, () => {})).toThrow(invalid);
  await expect(messenger.close({ drainMs: 'soon' as never })).rejects.toEqual(invalid);
  messenger.on('message', ({ text }) => Promise.reject(text));
  const events = messenger.events();
  messenger.send('tea', 'milk?');
  await room.settle(messenger.close());
  expect([causes, screen(ann, 'tea'), await messenger.closed]).toEqual([['milk?'], ['ann: milk?'], undefined]);
  expect(
    await Readable.from(events)
      .map(({ type }: { type: string }) => type)
      .toArray(),
  ).toContain('message');
});

test('a messenger that the tracker refuses ends, and closed says why', async () => {
  const room = await openRoom();
  await room.add('ann');
  const { messenger } = await room.add('bob', { nick: 'ann' });
  expect(await room.settle(messenger.closed)).toMatchObject({ code: 'TRACKER_NICK_TAKEN' });
});

test('a member that leaves without the tracker is out of the group, and can join it again', async () => {
  const room = await openRoom();
  await room.gather('tea', ['ann', 'bob']);
  room.world.crash('tracker');
  const { messenger } = room.chatter('ann');
  await expect(room.settle(messenger.leave('tea', undefined, { timeoutMs: 100 }))).rejects.toThrow('tracker');
  expect(messenger.groups()).toEqual([]);
  room.world.restart('tracker');
  await room.until(() => messenger.tracker.state === 'ready', 'the tracker is back');
  await room.settle(messenger.join('tea'));
  await room.until(() => messenger.groups()[0]?.status === 'active', 'ann is in a view');
  messenger.send('tea', 'again');
  await room.until(() => screen(room.chatter('bob'), 'tea').includes('ann: again'), 'bob reads it');
});

test.each([
  ['127.0.0.1:40', '10.0.0.1:7949', '10.0.0.1:40'],
  ['127.0.1.1:40', '10.0.0.1:7949', '10.0.0.1:40'],
  ['[::1]:40', '[fd00::1]:7949', '[fd00::1]:40'],
  ['127.0.0.1:40', '127.0.1.1:7949', '127.0.0.1:40'],
  ['10.0.0.2:40', '10.0.0.1:7949', '10.0.0.2:40'],
])('a member at %s, with the tracker at %s, is reached at %s', (address, tracker, reached) => {
  expect(reachableAddress(address as never, tracker)).toBe(reached);
});

test('a member that gives a loopback address to a tracker on another host is told so', async () => {
  const room = await openRoom();
  const { events } = await room.add('ann', { address: '127.0.1.1:7948' });
  await room.world.run(10);
  expect(events).toContainEqual(expect.objectContaining({ type: 'trouble', code: 'MESSENGER_LOOPBACK' }));
});

test('a loop of calls at a closed messenger does not starve the event loop', async () => {
  const room = await openRoom();
  const { messenger } = await room.add('ann');
  await room.settle(messenger.close());
  for (const call of [() => messenger.start(), () => messenger.join('tea'), () => messenger.leave('tea')]) {
    const turn = { hasCome: false };
    setImmediate(() => (turn.hasCome = true));
    for (let count = 0; count < 50_000 && !turn.hasCome; count++) await call().catch(() => {});
    expect(turn.hasCome).toBe(true);
  }
});
