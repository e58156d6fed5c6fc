// Who gets in, who does not, and what guessing costs.
import { once } from 'node:events';
import { systemClock, type Clock } from '@grp/core';
import { credentials } from '@grpc/grpc-js';
import { isLong } from '@grp/testkit/long';
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { ChatClient } from '../src/client/client.ts';
import type { PasswordHasher } from '../src/ports.ts';
import { createPasswordHasher } from '../src/server/passwords.ts';
import { codes, TestServer } from './calls.ts';
import { cert, key, nextCert, nextKey } from '@grp/testkit/certificate';

const { UNAUTHENTICATED, UNAVAILABLE, RESOURCE_EXHAUSTED } = codes;

/** Knows right from wrong without work, and counts. */
class FastHasher implements PasswordHasher {
  count = 0;

  async hash(password: string): Promise<string> {
    return `hash of ${password}`;
  }

  async verify(password: string, hash: string | undefined): Promise<boolean> {
    this.count++;
    await new Promise((resolve) => setTimeout(resolve, 5));
    return hash === `hash of ${password}`;
  }
}

describe('requests from the same process', () => {
  test('share the limit of wrong passwords for one name with those from the network', async () => {
    const config = { loginFailuresMax: 2, loginFailuresTotalMax: 2 };
    const chat = await new TestServer({ hasher: new FastHasher(), config }).start();
    onTestFinished(() => chat.close());
    const page = new ChatClient({ servers: [`127.0.0.1:${chat.port}`], local: chat.server.local });
    onTestFinished(() => page.close());
    await chat.arrive('ann');
    for (const password of ['guess one', 'guess two']) await chat.failure('login', { name: 'ann', password });
    await expect(page.login('ann', 'guess three')).rejects.toMatchObject({ code: 'CHAT_TOO_MANY_GUESSES' });
  });

  test('do not begin a retention at the time of a clock that has jumped ahead', async () => {
    const [real, dayMs] = [systemClock(), 86_400_000];
    let aheadMs = 0;
    const clock: Clock = {
      now: () => real.now(),
      wallMs: () => real.wallMs() + aheadMs,
      wakeAt: (at, callback) => real.wakeAt(at, callback),
    };
    const chat = await new TestServer({ hasher: new FastHasher(), clock }).start();
    onTestFinished(() => chat.close());
    const client = new ChatClient({ servers: [`127.0.0.1:${chat.port}`] });
    onTestFinished(() => client.close());
    await client.register('ann', 'a long password');
    await client.login('ann', 'a long password');
    await client.send('general', 'today');
    aheadMs = 365 * dayMs;
    await client.login('ann', 'a long password');
    await chat.server.setRetention({ ageMs: 30 * dayMs }, new AbortController().signal);
    expect(chat.machine.view.room('general')?.messages.forgotten).toBe(0);
  });
});

test('closing an account ends its stream in a quiet room', async () => {
  const chat = await new TestServer({ hasher: new FastHasher() }).start();
  onTestFinished(() => chat.close());
  await chat.arrive('ann');
  const stream = chat.converse(await chat.login('ann'));
  stream.write({ request: { case: 'follow', value: { room: 'general', afterSequence: 0n } } } as never);
  await once(stream, 'data');
  const ended = once(stream, 'error');
  await chat.server.closeAccount('ann', new AbortController().signal);
  expect(await ended).toMatchObject([{ code: UNAUTHENTICATED }]);
});

describe('log-ins', () => {
  const hasher = new FastHasher();
  let server: TestServer;

  beforeAll(async () => {
    server = await new TestServer({ hasher }).start();
  });
  afterAll(() => server.close());

  test('forty guesses at once are ten guesses', async () => {
    await server.arrive('ann');
    hasher.count = 0;
    const guesses = Array.from({ length: 40 }, (_, guess) =>
      server.failure('login', { name: 'ann', password: `guess number ${guess}` }),
    );
    const ends = (await Promise.all(guesses)).map(([code]) => code);
    expect(ends.filter((code) => code === UNAUTHENTICATED).length).toBeLessThanOrEqual(10);
    expect(ends.every((code) => code === UNAUTHENTICATED || code === RESOURCE_EXHAUSTED)).toBe(true);
    expect(hasher.count).toBeLessThanOrEqual(10);
    // The right one has to wait as well.
    expect(await server.failure('login', { name: 'ANN', password: 'password of ann' })).toEqual([
      RESOURCE_EXHAUSTED,
      'CHAT_TOO_MANY_GUESSES',
    ]);
  });

  test('who guesses locks out nobody else behind the same address', async () => {
    await server.arrive('bob');
    for (let guess = 0; guess < 11; guess++) {
      await server.failure('login', { name: 'nobody', password: `guess ${guess}` });
    }
    expect(await server.login('bob')).toBeTypeOf('string');
  });

  test('our client says at once why, and how long to wait', async () => {
    const client = new ChatClient({ servers: [`127.0.0.1:${server.port}`] });
    for (let guess = 0; guess < 10; guess++) await client.login('eve', `guess ${guess}`).catch(() => {});
    await expect(client.login('eve', 'one more')).rejects.toMatchObject({
      code: 'CHAT_TOO_MANY_GUESSES',
      kind: 'denied',
      message: expect.stringMatching(/^Too many wrong passwords: wait \d+ s\.$/),
    });
    client.close();
  });
});

describe('a token', () => {
  const hasher = new FastHasher();
  let server: TestServer;

  beforeAll(async () => {
    server = await new TestServer({ hasher }).start();
  });
  afterAll(() => server.close());

  async function endOf(token: string, act: () => Promise<unknown>): Promise<number> {
    const stream = server.converse(token);
    const ended = new Promise<number>((resolve) =>
      stream.on('error', (error: { readonly code: number }) => resolve(error.code)),
    );
    const live = new Promise((resolve) => stream.once('data', resolve));
    stream.write({ request: { case: 'follow', value: { room: 'general', afterSequence: 0n } } } as never);
    await live;
    await act();
    await server.call(
      'send',
      { room: 'general', text: 'something new' },
      { token: await server.arrive(`w${server.id()[15]}`) },
    );
    return ended;
  }

  test('ends with log-out, for calls and for streams', async () => {
    const token = await server.arrive('bob');
    expect(await endOf(token, () => server.call('logout', {}, { token }))).toBe(UNAUTHENTICATED);
    expect(await server.failure('unread', {}, { token })).toEqual([UNAUTHENTICATED, 'CHAT_NOT_LOGGED_IN']);
    expect(await server.failure('send', { room: 'x', text: 'x' }, { token })).toEqual([
      UNAUTHENTICATED,
      'CHAT_NOT_LOGGED_IN',
    ]);
  });

  test('ends with the account, whose name stays reserved', async () => {
    const token = await server.arrive('cid');
    const other = await server.login('cid');
    const remove = () => server.call('deleteAccount', { password: 'password of cid' }, { token: other });
    expect(await endOf(token, remove)).toBe(UNAUTHENTICATED);
    for (const ended of [token, other]) {
      expect(await server.failure('unread', {}, { token: ended })).toEqual([UNAUTHENTICATED, 'CHAT_NOT_LOGGED_IN']);
    }
    const taken = await server.failure('register', { name: 'Cid', password: 'password of a stranger' });
    expect(taken[1]).toBe('CHAT_NAME_TAKEN');
    expect(await server.failure('login', { name: 'cid', password: 'password of cid' })).toEqual([
      UNAUTHENTICATED,
      'CHAT_LOGIN_REFUSED',
    ]);
  });

  test('does not let its thief guess the password for ever', async () => {
    const token = await server.arrive('dan');
    const guesses = Array.from({ length: 30 }, (_, guess) =>
      guess % 2 === 0
        ? server.failure('deleteAccount', { password: `guess number ${guess}` }, { token })
        : server.failure(
            'changePassword',
            { oldPassword: `guess ${guess}`, newPassword: 'stolen permanently' },
            { token },
          ),
    );
    const ends = (await Promise.all(guesses)).map(([code]) => code);
    expect(ends.filter((code) => code === UNAUTHENTICATED).length).toBeLessThanOrEqual(10);
    expect(ends).toContain(RESOURCE_EXHAUSTED);
  });
});

test.runIf(isLong)('a log-in takes as long for a name that there is as for one that there is not', async () => {
  const server = await new TestServer({ hasher: createPasswordHasher(), config: { loginFailuresMax: 1_000 } }).start();
  await server.arrive('ann');
  // CPU time, which other programs on the machine do not disturb; in turn, so that warming up counts for both.
  const spent = { ann: 0, nobody: 0 };
  for (let round = 0; round < 12; round++) {
    for (const name of ['ann', 'nobody'] as const) {
      const before = process.cpuUsage();
      expect(await server.failure('login', { name, password: 'not the password' })).toEqual([
        UNAUTHENTICATED,
        'CHAT_LOGIN_REFUSED',
      ]);
      const { user, system } = process.cpuUsage(before);
      spent[name] += user + system;
    }
  }
  await server.close();
  expect(spent.ann).toBeGreaterThan(12 * 5_000); // a hash is hard work
  // Without a hash for who is unknown it would be a hundredth; the rest is what a busy machine's caches do.
  expect(spent.ann / spent.nobody).toBeGreaterThan(0.5);
  expect(spent.ann / spent.nobody).toBeLessThan(2);
});

describe('TLS', () => {
  let server: TestServer | undefined;
  afterEach(() => server?.close());
  const deadline = (): number => Date.now() + 5_000;
  const list = { pattern: '' };

  test('a client that trusts the certificate gets in; without TLS, or with another trust, nobody does', async () => {
    server = await new TestServer({ tls: { cert, key } }).start();
    const safe = server.client(credentials.createSsl(cert));
    await server.call('register', { name: 'ann', password: 'password of ann' }, { client: safe });
    expect(
      (await server.call('login', { name: 'ann', password: 'password of ann' }, { client: safe }))['token'],
    ).toBeTypeOf('string');
    for (const creds of [credentials.createInsecure(), credentials.createSsl()]) {
      const client = server.client(creds);
      expect(await server.failure('listUsers', list, { client, deadline: deadline() })).toEqual([UNAVAILABLE]);
    }
  });

  test('a new certificate is for new connections; open ones stay', async () => {
    server = await new TestServer({ tls: { cert, key } }).start();
    const before = server.client(credentials.createSsl(cert));
    await server.call('register', { name: 'ann', password: 'password of ann' }, { client: before });
    server.setTls({ cert: nextCert, key: nextKey });
    const after = server.client(credentials.createSsl(nextCert));
    for (const client of [before, after]) {
      expect(await server.failure('listUsers', list, { client })).toEqual([UNAUTHENTICATED, 'CHAT_NOT_LOGGED_IN']);
    }
  });

  test('with an authority for clients, whoever has no certificate of it stays outside', async () => {
    server = await new TestServer({ tls: { cert, key, ca: cert } }).start();
    const without = server.client(credentials.createSsl(cert));
    expect(await server.failure('listUsers', list, { client: without, deadline: deadline() })).toEqual([UNAVAILABLE]);
    const client = server.client(credentials.createSsl(cert, key, cert));
    expect(await server.failure('listUsers', list, { client })).toEqual([UNAUTHENTICATED, 'CHAT_NOT_LOGGED_IN']);
  });
});
