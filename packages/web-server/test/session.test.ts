import fastify from 'fastify';
import { expect, onTestFinished, test } from 'vitest';
import { proofOf, requireSession, setSession } from '../src/session.ts';

const ann = { token: 'a'.repeat(43), name: 'ann.lee' };
const cookie = `grp-session=${ann.token}.${ann.name}`;

function open() {
  const app = fastify();
  app.get('/login', (_, reply) => (setSession(reply, ann, true), {}));
  app.get('/logout', (_, reply) => (setSession(reply, undefined, false), {}));
  app.get('/who', (request) => requireSession(request));
  onTestFinished(() => app.close());
  return {
    cookieOf: async (url: string) => (await app.inject({ url })).headers['set-cookie'],
    who: async (headers: Record<string, string>) => (await app.inject({ url: '/who', headers })).json<object>(),
  };
}

test('the cookie is hidden from scripts and other sites, and a logout deletes it', async () => {
  const { cookieOf } = open();
  expect(await cookieOf('/login')).toBe(`${cookie}; Path=/; Max-Age=2592000; HttpOnly; SameSite=Strict; Secure`);
  expect(await cookieOf('/logout')).toBe('grp-session=; Path=/; Max-Age=0; HttpOnly; SameSite=Strict');
});

test('the session is found among other cookies, and a page may name it by its proof', async () => {
  const { who } = open();
  expect(await who({ cookie: `theme=dark; ${cookie}; x=1` })).toEqual(ann);
  expect(await who({ cookie, 'grp-session': proofOf(ann.token) })).toEqual(ann);
});

test.each([
  ['no cookie', {}],
  ['a cookie with a similar name', { cookie: `old-${cookie}` }],
  ['a short token', { cookie: 'grp-session=abc.ann' }],
  ['no name', { cookie: `grp-session=${ann.token}` }],
  ['a logout that no node has confirmed yet', { cookie: `${cookie}; grp-logout=ticket` }],
  ['the page of another session', { cookie, 'grp-session': proofOf('b'.repeat(43)) }],
])('a request with %s is not logged in', async (_, headers) => {
  expect(await open().who(headers)).toMatchObject({ code: 'CHAT_NOT_LOGGED_IN' });
});
