import { ManualClock } from '@grp/testkit/manual-clock';
import { recordingLogger } from '@grp/testkit/recording-logger';
import { describe, expect, test } from 'vitest';
import { FailoverLog, isExpectedStore, StoreIdentity, storeName } from '../src/internal.ts';

const [given, learnt] = ['tunnel:1', 'node:2'];

test.each<[string, string | undefined, string | undefined, boolean]>([
  ['the same store', storeName('a+', true), 'a+', true],
  ['the same store, before it knows that the id is final', storeName('a+', false), 'a+', true],
  ['another store', storeName('b+', true), 'a+', false],
  ['another store, whose id is not final', storeName('b+', false), 'a+', false],
  ['a restored copy of the store', storeName('a+0000abcd', true), 'a+', false],
  ['no group yet', storeName(undefined, false), 'a+', false],
  ['a release that names no store', undefined, 'a+', true],
  ['any store, if the client knows none', storeName('b+', true), undefined, true],
])('a server with %s: %s for %s is accepted: %s', (_, name, expected, isAccepted) => {
  expect(isExpectedStore(name, expected)).toBe(isAccepted);
});

describe('the store of a client', () => {
  test('is what a given address names, and is demanded only of learnt ones', () => {
    const store = new StoreIdentity({ given: [given] });
    store.record(learnt, 'b+');
    expect(store.expectedAt(learnt)).toBeUndefined();

    store.record(given, 'a+');
    store.record(learnt, 'b+');
    expect([store.expectedAt(given), store.expectedAt(learnt), store.generation]).toEqual([undefined, 'a+', 0]);
  });

  test('is known when a learnt server confirms the id that was not final at a given one', () => {
    const store = new StoreIdentity({ given: [given] });
    store.record(given, '?a+');
    store.record(learnt, 'b+');
    expect(store.id).toBeUndefined();

    store.record(learnt, 'a+');
    expect([store.id, store.generation]).toEqual(['a+', 0]);
  });

  test.each<[string, string | undefined, string | undefined, number]>([
    ['stays if it names the same', 'a+', 'a+', 0],
    ['stays if it does not know that the id is final', '?a+', 'a+', 0],
    ['stays if it has no group yet', '', 'a+', 0],
    ['stays if it has an earlier release', undefined, 'a+', 0],
    ['stays if the name would break a header', 'b\r\n', 'a+', 0],
    ['follows a restore', 'a+0000abcd', 'a+0000abcd', 1],
    ['is unknown while a new group agrees on its id', '?b+', undefined, 1],
  ])('after the next response of a given address, %s', (_, name, id, generation) => {
    const store = new StoreIdentity({ given: [given], id: 'a+' });
    store.record(given, name);
    expect([store.id, store.generation]).toEqual([id, generation]);
  });
});

describe('the log of a client', () => {
  function open() {
    const [clock, logger] = [new ManualClock(), recordingLogger()];
    return { clock, logger, log: new FailoverLog(logger, clock, 'kv') };
  }

  test('is empty while one server responds, and names each failover and recovery', () => {
    const { logger, log } = open();
    for (const server of ['a', 'a']) log.succeeded(server);
    expect(logger.lines).toEqual([]);

    log.retry('a', 'a is down');
    log.succeeded('a');
    for (const server of ['b', 'b']) log.succeeded(server);
    expect(logger.lines).toEqual([
      { level: 'info', event: 'kv.client-retry', server: 'a', problem: 'a is down' },
      { level: 'info', event: 'kv.client-recovered', server: 'a' },
      { level: 'info', event: 'kv.client-failover', from: 'a', to: 'b' },
    ]);
  });

  test('has a few lines for 1,100 retries in 11 seconds, and counts the others', () => {
    const { clock, logger, log } = open();
    for (let attempt = 0; attempt < 1_100; attempt++) {
      log.retry('a', 'a is down');
      log.otherStore('b');
      clock.advanceSync(10);
    }
    expect(logger.lines.map(({ event, skipped }) => [event, skipped])).toEqual([
      ['kv.client-retry', undefined],
      ['kv.client-other-store', undefined],
      ['kv.client-retry', 499],
      ['kv.client-retry', 499],
    ]);
  });
});
