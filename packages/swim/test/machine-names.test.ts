import type { Address } from '@grp/core';
import type { StreamMessage } from '@grp/memberlist-wire';
import { describe, expect, test } from 'vitest';
import { addressOf, alive, epochMs, node, pushPull, Solo, versions, type SoloOptions } from './support/solo.ts';

const join = (...names: readonly string[]) => ({ type: 'join' as const, ticket: 1, addresses: names.map(addressOf) });
const reply = (ticket: number, message: StreamMessage) => ({ type: 'reply' as const, ticket, message });
const noReply = (ticket: number, reason: 'refused' | 'timeout' | 'malformed') => ({
  type: 'no-reply' as const,
  ticket,
  reason,
});

describe('one name, one living node', () => {
  const rival = (startedAt: number, incarnation = 5) => node('a', { address: addressOf('r'), startedAt, incarnation });
  const older = rival(epochMs - 60_000);

  /** Joins through b, whose list has somebody else under the name a. */
  function joining(listed = older, options: SoloOptions = {}): Solo {
    const solo = new Solo(options);
    solo.give(join('b'));
    solo.give(reply(solo.dialled()[0]?.ticket ?? 0, pushPull([node('b'), listed], true)));
    return solo;
  }

  test('an older node with this name at another address is asked, and the join waits for its response', () => {
    const solo = joining();
    expect(solo.takeStory()).toEqual([
      '0 dial b: push-pull [a alive@10] within 10000',
      '0 event join b@10',
      '0 dial r: ping a #1 within 1000',
    ]);
  });

  test('if the older node responds, this node yields', () => {
    const solo = joining();
    const asked = solo.dialled().at(-1);
    solo.give(reply(asked?.ticket ?? 0, { type: 'ack', sequence: asked?.ticket ?? 0, payload: new Uint8Array(0) }));
    expect(solo.takeStory()).toContain('0 conflict r');
  });

  test('if the older node is silent, this node announces itself every second until the others accept it', () => {
    const solo = joining();
    solo.run(1_000);
    solo.give(noReply(solo.dialled().at(-1)?.ticket ?? 0, 'timeout'));
    expect(solo.takeStory()).toContain('1000 joined through [b], failed []');
    solo.take();
    solo.run(2_500);
    const [asked, ...announced] = solo.dialled();
    expect(asked?.to).toBe(addressOf('r'));
    expect(announced.map(({ to }) => to)).toEqual([addressOf('b'), addressOf('b')]);
    for (const { ticket } of announced) solo.give(reply(ticket, pushPull([node('b'), older])));
    expect(solo.take().filter((line) => line.includes('dial r'))).toHaveLength(1); // one request at a time
    // b has noticed, and lists this run.
    solo.run(1_000);
    solo.give(reply(solo.dialled().at(-1)?.ticket ?? 0, pushPull([node('b'), node('a')])));
    solo.take();
    solo.run(10_000);
    expect(solo.dialled()).toEqual([]);
  });

  test('if the older node was only busy, this node yields when it responds', () => {
    const solo = joining();
    const lastRequest = (): number => solo.dialled().findLast(({ to }) => to === addressOf('r'))?.ticket ?? 0;
    for (let turn = 0; turn < 3; turn++) {
      solo.give(noReply(lastRequest(), 'timeout'));
      solo.run(1_000);
    }
    solo.give(reply(lastRequest(), { type: 'ack', sequence: lastRequest(), payload: new Uint8Array(0) }));
    expect(solo.takeStory()).toContain('3000 conflict r');
  });

  test('a silent node with a greater incarnation is refuted', () => {
    const solo = joining(rival(epochMs - 60_000, 500));
    solo.give(noReply(solo.dialled().at(-1)?.ticket ?? 0, 'refused'));
    expect(solo.status('a')).toBe('alive@501');
  });

  test('a node that leaves while it waits for the rival does not announce itself again', () => {
    const solo = joining(rival(epochMs - 60_000, 500));
    const ticket = solo.dialled().at(-1)?.ticket ?? 0;
    solo.give({ type: 'leave' });
    solo.give(noReply(ticket, 'refused'));
    expect(solo.status('a')).toBe('left@10');
  });

  test('an earlier run at this very address is superseded at once, without a request', () => {
    const solo = joining(node('a', { startedAt: epochMs - 60_000, incarnation: 500 }));
    expect(solo.takeStory()).toEqual([
      '0 dial b: push-pull [a alive@10] within 10000',
      '0 event join b@10',
      // b does not know this address as a member's, if the earlier run has been forgotten there.
      '0 dial b: push-pull [a alive@501, b alive@10] within 10000',
      '0 joined through [b], failed []',
    ]);
    expect(solo.status('a')).toBe('alive@501');
  });

  /** What comes of it when the rival responds, with or without the time for which it has been running. */
  function responses(solo: Solo, ageMs?: number): string[] {
    const asked = solo.dialled().at(-1);
    const payload = new Uint8Array(ageMs === undefined ? 0 : 9);
    if (ageMs !== undefined) {
      payload[0] = 0x61;
      new DataView(payload.buffer).setFloat64(1, ageMs);
    }
    solo.take();
    solo.give(reply(asked?.ticket ?? 0, { type: 'ack', sequence: asked?.ticket ?? 0, payload }));
    return solo.take().filter((line) => line.includes('conflict'));
  }

  test('of two that started in the same instant the smaller address stays', () => {
    const yields = joining({ ...rival(epochMs), address: '10.0.0.0:7946' as Address });
    expect(responses(yields, 10)).toHaveLength(1);
    const stays = joining({ ...rival(epochMs), address: '10.0.0.9:7946' as Address });
    expect(responses(stays, 10)).toEqual([]);
  });

  test('the one that has been running for longer stays, whatever the clocks of the two say', () => {
    expect(responses(joining(rival(epochMs + 86_400_000)), 3_600_000)).toEqual(['0 conflict r']);
    const stays = joining(undefined, { startedAt: epochMs + 86_400_000 });
    stays.run(900);
    stays.now = 60_000;
    expect(responses(stays, 10)).toEqual([]);
  });

  test('a member that does not say for how long it has been running is judged by the clocks', () => {
    expect(responses(joining(rival(epochMs + 60_000)))).toEqual([]);
    expect(responses(joining(rival(epochMs - 60_000)))).toEqual(['0 conflict r']);
  });

  test('a younger node that responds is refuted, and asked again only after a second', () => {
    const solo = joining(rival(epochMs + 60_000, 500));
    expect(responses(solo, 0)).toEqual([]);
    expect(solo.status('a')).toBe('alive@501');
    const claim = () => solo.datagram('b', alive('a', { ...rival(epochMs + 60_000, 600) }));
    claim();
    expect(solo.dialled()).toEqual([]);
    expect(solo.status('a')).toBe('alive@601');
    solo.run(1_000);
    claim();
    expect(solo.dialled().map(({ to }) => to)).toContain(addressOf('r'));
  });

  test('a Serf agent, which says no start, was there before', () => {
    const solo = joining(node('a', { address: addressOf('r'), meta: new Uint8Array(0), versions }));
    expect(solo.takeStory()).toContain('0 dial r: ping a #1 within 1000');
  });

  test('asked over a stream, a member responds, under its own name only', () => {
    const solo = new Solo();
    solo.give({
      type: 'request',
      ticket: 3,
      from: addressOf('b'),
      message: { type: 'ping', sequence: 9, node: 'a', source: undefined },
    });
    solo.give({
      type: 'request',
      ticket: 4,
      from: addressOf('b'),
      message: { type: 'ping', sequence: 9, node: 'z', source: undefined },
    });
    expect(solo.take()).toEqual(['0 answer ack #1', '0 drop stream-request', '0 hang-up']);
  });
});
