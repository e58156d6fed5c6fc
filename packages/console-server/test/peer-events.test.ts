// The event stream of the peer channel, over a connection in memory.
import type { Address, ByteStream, StreamHandlers, Streams } from '@grp/core';
import { hostConfig } from '@grp/host';
import { EventHub } from '@grp/host/api';
import { ManualClock } from '@grp/testkit/manual-clock';
import { expect, test } from 'vitest';
import { openPeerChannel } from '../src/cluster/peer-channel.ts';

const address = '127.0.0.1:7946' as Address;

/** Lets a node follow its own events, with the rarest pings that its settings allow. */
function follow() {
  const clock = new ManualClock();
  const link = { isCut: false, dialled: [] as StreamHandlers[] };
  const streamTo = (other: () => StreamHandlers, own: () => StreamHandlers): ByteStream => ({
    peer: address,
    write(bytes) {
      if (!link.isCut) clock.wakeAt(clock.now() + 1, () => other().onData?.(bytes));
      return true;
    },
    abort: () => own().onClose?.('aborted'),
    end() {},
    pause() {},
    resume() {},
  });
  let accept: Parameters<Streams['onAccept']>[0] | undefined;
  const port: Streams = {
    self: address,
    close: async () => {},
    onAccept(given) {
      accept = given;
      return () => {};
    },
    dial(_, handlers) {
      link.dialled.push(handlers);
      const [client, server] = [() => handlers, (): StreamHandlers => accepted];
      const accepted: StreamHandlers = accept?.(streamTo(client, server)) ?? {};
      return streamTo(server, client);
    },
  };
  const channel = openPeerChannel({
    ports: [port],
    keyring: undefined,
    clock,
    name: () => 'ann',
    token: () => undefined,
    readers: () => [],
    tokens: { onWithdrawn: () => () => {} },
    get: async () => ({ statusCode: 200, body: '{}' }),
    hub: new EventHub(clock, hostConfig.resolve({ eventPingMs: 600_000 })),
  });
  const calls: string[] = [];
  const note = (call: string) => () => void calls.push(call);
  channel?.listen({ name: 'ann', address }, { opened: note('opened'), event: note('event'), closed: note('closed') });
  return { clock, link, calls, channel };
}

test('an idle stream stays open however rare the pings of the node are, and a broken one is closed', () => {
  const { clock, link, calls } = follow();
  clock.advanceSync(300_000);
  expect(calls).toEqual(['opened']);
  link.isCut = true;
  clock.advanceSync(61_000);
  expect(calls).toEqual(['opened', 'closed']);
});

test('a peer gets no further connection while one that has timed out is still opening', async () => {
  const { clock, link, channel } = follow();
  link.isCut = true;
  const dialsAfterPoll = async (): Promise<number> => {
    const response = channel?.ask({ name: 'ann', address }, '/v1/node/status', 800);
    await clock.advance(800);
    expect(await response).toMatchObject({ reach: 'silent' });
    return link.dialled.length - 1; // the first is the stream of events
  };
  expect([await dialsAfterPoll(), await dialsAfterPoll()]).toEqual([1, 1]);
  link.dialled[1]?.onOpen?.();
  expect(await dialsAfterPoll()).toBe(2);
});
