// Who leads after a transfer, and when a leader must not step down.
import { describe, expect, test } from 'vitest';
import type { Message } from '../src/protocol.ts';
import { decodeMessage, encodeMessage } from '../src/protocol/messages.ts';
import { PayloadCodec } from '../src/protocol/payload.ts';
import { Script, type ScriptOptions } from './support/script.ts';

const settleMs = 1_500;

/** Three servers, after the best one has begun to lead. */
function led(options: Partial<ScriptOptions> = {}): Script {
  const script = new Script({ voters: ['n1', 'n2', 'n3'], config: { takeoverStableMs: 100 }, ...options });
  script.live(settleMs);
  return script;
}

/** Returns the leader long after the transfer. */
function transfer(script: Script, to: string, isLasting = true): string | undefined {
  const from = script.leader() as string;
  script.ask(from, (ticket) => ({ type: 'transfer', ticket, to, isLasting }));
  script.live(settleMs);
  expect(script.take(from, 'transferred')).toMatchObject([{ isDone: true }]);
  return script.leader();
}

describe('a transfer', () => {
  test('lasts until the next transfer, also if the former leader restarts', () => {
    const script = led();
    expect(transfer(script, 'n1')).toBe('n1');
    script.restart('n3');
    script.live(settleMs);
    expect(script.leader()).toBe('n1');
    expect(transfer(script, 'n2')).toBe('n2');
  });

  test('lasts until the next election, after which the highest id leads', () => {
    const script = led();
    transfer(script, 'n1');
    script.crash('n3');
    script.restart('n1');
    script.live(settleMs);
    expect(script.leader()).toBe('n2');
    script.start('n3');
    script.live(settleMs);
    expect(script.leader()).toBe('n3');
  });

  test('does not last against a higher priority, but among equal ones', () => {
    const script = led({ priorities: { n2: 5, n3: 5 } });
    expect(transfer(script, 'n1')).toBe('n3');
    expect(transfer(script, 'n2')).toBe('n2');
  });

  test('of a leader that stops does not last', () => {
    expect(transfer(led(), 'n1', false)).toBe('n3');
  });

  test('to the leader itself keeps a higher id from taking over', () => {
    const script = led();
    script.crash('n3');
    script.live(settleMs);
    script.start('n3');
    expect(transfer(script, 'n2')).toBe('n2');
  });

  test('that has failed does not count at a later handover', () => {
    const script = led();
    script.stick('n1');
    script.propose('n3');
    script.ask('n3', (ticket) => ({ type: 'transfer', ticket, to: 'n1' }));
    script.live(400);
    expect(script.take('n3', 'transferred')).toMatchObject([{ isDone: false }]);
    script.unstick('n1');
    script.live(100);
    expect(transfer(script, 'n1', false)).toBe('n3');
  });

  test('changes only a bit of the flags on the wire, which older releases ignore', () => {
    const previous = { index: 0, term: 0 };
    const usual: Message = { type: 'append-request', term: 1, previous, entries: [], commit: 0, round: 0, rank: 0 };
    const payloads = new PayloadCodec();
    const bytes = encodeMessage({ ...usual, isChosen: true }, payloads);
    expect(bytes).toEqual(encodeMessage(usual, payloads).with(2, 2));
    expect(decodeMessage(bytes, payloads)).toEqual({ ...usual, isChosen: true });
  });
});

describe('a sole voter', () => {
  const alone = () => led({ voters: ['n1'], learners: ['n2'] });

  test('keeps leading while its disk is slow', () => {
    const script = alone();
    script.stick('n1');
    script.propose('n1');
    script.live(settleMs);
    expect(script.status('n1')).toMatchObject({ role: 'leader', term: 1 });
  });

  test('keeps leading if its process is paused again and again', () => {
    const script = alone();
    for (let pause = 0; pause < 10; pause++) {
      script.now += 450;
      script.input('n1', { type: 'wake' });
      expect(script.status('n1')).toMatchObject({ role: 'leader', term: 1 });
    }
  });

  test('steps down when its disk is full', () => {
    const script = alone();
    script.input('n1', { type: 'space', isLow: true });
    expect(script.status('n1').role).toBe('follower');
  });
});
