import { once } from 'node:events';
import type { ServerResponse } from 'node:http';
import { addressKey, LoginLimits, type ChatClient, type ChatMessage } from '@grp/chat';
import { defined, type Clock } from '@grp/core';
import { httpError } from '@grp/host/api';
import { checkQuery, goneSignal, headerOf, invalid, wholeOf, type Query } from '@grp/host/internal';
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import { changeOptions, type ChatAccess } from './chat-access.ts';
import { proofOf, sessionIn, sessionOf, setSession, type PageSession } from './session.ts';

const streamsMax = 2_000;
/** Proxies and phones close connections that are silent for a minute. */
const beatMs = 20_000;

/**
 * `/api/stream?room=ROOM&after=N`: the messages after the one with the sequence N, then the new ones as they come. A
 * browser that was disconnected sends the sequence of its last message, and continues after it.
 */
export function messageStream(app: FastifyInstance, chat: ChatAccess): void {
  const open = new Set<ServerResponse>();
  app.addHook('preClose', async () => {
    for (const raw of open) raw.destroy();
  });
  app.get<{ Querystring: Query }>('/api/stream', { exposeHeadRoute: false }, async (request, reply) => {
    const { query } = request;
    checkQuery(query, ['room', 'after']);
    const room = neededRoom(query);
    const session = sessionOf(request);
    await chat.check(session);
    if (open.size >= streamsMax) throw httpError('NODE_EVENTS_FULL', { context: { max: streamsMax } });
    const last = wholeOf({ id: headerOf(request, 'last-event-id') }, 'id', 0, Number.MAX_SAFE_INTEGER);
    const after = last ?? wholeOf(query, 'after', 0, Number.MAX_SAFE_INTEGER) ?? 0;
    const { raw } = reply;
    const gone = new AbortController();
    raw.once('close', () => gone.abort());
    raw.on('error', () => gone.abort());
    reply.hijack();
    raw.writeHead(200, {
      'content-type': 'text/event-stream; charset=utf-8',
      'cache-control': 'no-store',
      'x-content-type-options': 'nosniff',
      'x-accel-buffering': 'no', // otherwise nginx buffers the messages
    });
    raw.write('retry: 1000\n\n');
    open.add(raw);
    const beat = setInterval(() => raw.write(':\n\n'), beatMs);
    try {
      for await (const message of chat.as(session).watch(room, { after, signal: gone.signal })) {
        const fits = raw.write(`id: ${message.sequence}\ndata: ${JSON.stringify(pageMessage(message))}\n\n`);
        if (!fits) await once(raw, 'drain', { signal: gone.signal }).catch(() => {});
      }
    } catch (cause) {
      const { code = 'NODE_INTERNAL', message } = cause as { readonly code?: string; readonly message: string };
      raw.write(`event: ended\ndata: ${JSON.stringify({ code, message })}\n\n`);
    } finally {
      clearInterval(beat);
      open.delete(raw);
      raw.end();
    }
  });
}

interface SessionRouteParts {
  readonly chat: ChatAccess;
  readonly clock: Clock;
  /** Whether browsers use TLS. */
  readonly isSecure: boolean;
  /** Whether the page also shows the files that belong to everybody. */
  readonly files: boolean;
  /** Whether people can put files into rooms. */
  readonly roomFiles: boolean;
  /** The addresses of this page on other nodes. */
  readonly others: () => readonly string[];
}

// For the chat, all logins of the page come from this node. So the page must limit wrong passwords itself.
const guesses = { failuresMax: 10, failuresTotalMax: 50, windowMs: 60_000 };

/**
 * `/api/session`: GET returns the logged-in user, POST logs in, DELETE logs out. `/api/account` creates an account for
 * an invited person, and `/api/password` changes the password.
 */
export function sessionRoutes(app: FastifyInstance, parts: SessionRouteParts): void {
  const { chat, clock, isSecure, others, ...offers } = parts;
  const limits = new LoginLimits({ ...guesses, now: () => clock.now() });
  const describe = ({ name: user, token }: PageSession) => {
    return { name: user, ...offers, others: others(), proof: proofOf(token) };
  };

  // The page asks who is logged in right after such a refusal.
  app.addHook('onError', async (request, _reply, { code }) => {
    const session = sessionIn(request);
    if (code === 'CHAT_NOT_LOGGED_IN' && session !== undefined) chat.forget(session);
  });

  app.get('/api/session', async (request, reply) => {
    const session = sessionIn(request);
    if (session === undefined) return { name: null };
    try {
      return describe({ ...session, name: await chat.check(session) });
    } catch (cause) {
      if ((cause as { readonly code?: unknown }).code !== 'CHAT_NOT_LOGGED_IN') throw cause;
      setSession(reply, undefined, isSecure);
      return { name: null };
    }
  });

  const logIn = async (request: FastifyRequest<{ Body: PageBody }>, reply: FastifyReply) => {
    const user = request.body.name.trim();
    const client = chat.as(undefined);
    const signal = goneSignal(reply);
    const token = await limits.guess({ name: user, address: addressKey(request.ip) }, () =>
      client.login(user, request.body.password, { signal }),
    );
    // Uses the spelling of the registration, because the user may have typed `ann` for `Ann`.
    const [registered = user] = await client.users(user, { signal });
    const session = { token, name: registered };
    setSession(reply, session, isSecure);
    return { client, answer: describe(session) };
  };
  app.post<{ Body: PageBody }>('/api/session', { schema: bodyOf({ name, password }) }, async (request, reply) => {
    return (await logIn(request, reply)).answer;
  });

  const invited = { schema: bodyOf({ name, password, invitation }) };
  app.post<{ Body: PageBody }>('/api/account', invited, async (request, reply) => {
    const { body } = request;
    await chat.as(undefined).findInvitation(body.invitation);
    await chat.as(undefined).register(body.name.trim(), body.password, { invitation: body.invitation });
    const { client, answer } = await logIn(request, reply);
    await client.join('', { invitation: body.invitation });
    return answer;
  });
  // The token is in no URL, because URLs are logged.
  const findable = { schema: bodyOf({ invitation }) };
  app.post<{ Body: PageBody }>('/api/invitations/find', findable, ({ body }) =>
    chat.as(undefined).findInvitation(body.invitation, changeOptions),
  );

  const passwords = { schema: bodyOf({ old: password, new: password }) };
  app.post<{ Body: PageBody }>('/api/password', passwords, async (request) => {
    const { body, ip } = request;
    const session = sessionOf(request);
    await limits.guess({ name: `session ${session.token}`, address: addressKey(ip) }, () =>
      chat.as(session).changePassword(body.old, body.new),
    );
    return {};
  });

  app.delete('/api/session', async (request, reply) => {
    const session = sessionIn(request);
    setSession(reply, undefined, isSecure);
    if (session === undefined) return {};
    chat.forget(session);
    await chat.as(session).logout(changeOptions);
    return {};
  });
}

const sequenceMax = Number.MAX_SAFE_INTEGER;
const messagesMax = 200;
const dayMs = 86_400_000;
const room = { type: 'string', maxLength: 128 };
const name = { type: 'string', maxLength: 64 };
const password = { type: 'string', maxLength: 4_096 };
const invitation = { type: 'string', maxLength: 128 };
const sequence = { type: 'integer', minimum: 1, maximum: sequenceMax };

/** The schema of a body. Fields with a default can be missing. */
function bodyOf(properties: Readonly<Record<string, object>>): object {
  const required = Object.keys(properties).filter((key) => !('default' in (properties[key] as object)));
  return { body: { type: 'object', additionalProperties: false, required, properties } };
}

/** The fields of all bodies. The schema of a route says which ones it has. */
interface PageBody {
  readonly room: string;
  readonly sequence: number;
  readonly text: string;
  /** Of a message: 32 hexadecimal digits. A message that is sent again with the same id is stored only once. */
  readonly id: string;
  readonly name: string;
  readonly password: string;
  readonly old: string;
  readonly new: string;
  readonly days: number;
  /** The token of an invitation. */
  readonly invitation: string;
}

/** `/api/rooms`, `/api/messages`, `/api/users`, `/api/invitations`: the chat for the web page. */
export function roomRoutes(server: FastifyInstance, chat: ChatAccess): void {
  const post = (
    path: string,
    properties: Readonly<Record<string, object>>,
    run: (client: ChatClient, body: PageBody) => Promise<object | void>,
  ): void => {
    server.post<{ Body: PageBody }>(path, { schema: bodyOf(properties) }, async (request) => {
      return (await run(chat.as(sessionOf(request)), request.body)) ?? {};
    });
  };
  const get = (
    path: string,
    known: readonly string[],
    run: (client: ChatClient, query: Query, options: { readonly signal: AbortSignal }) => Promise<object>,
  ): void => {
    server.get<{ Querystring: Query }>(path, async (request, reply) => {
      checkQuery(request.query, known);
      return run(chat.as(sessionOf(request)), request.query, { signal: goneSignal(reply) });
    });
  };
  const app = { get, post };

  app.get('/api/rooms', [], async (client, _query, options) => ({
    rooms: await client.rooms({ ...options, ...changeOptions }),
  }));
  app.get('/api/rooms/people', ['room'], (client, query, options) =>
    client.describeRoom(neededRoom(query), { ...options, ...changeOptions }),
  );
  app.post('/api/rooms/join', { room, invitation: { ...invitation, default: '' } }, (client, body) =>
    client.join(body.room, { invitation: body.invitation }),
  );
  app.post('/api/rooms/leave', { room }, (client, body) => client.leave(body.room));
  app.post('/api/rooms/create', { room }, (client, body) => client.createRoom(body.room, changeOptions));
  app.post('/api/rooms/delete', { room }, (client, body) => client.deleteRoom(body.room, changeOptions));
  app.post('/api/rooms/read', { room, sequence }, (client, body) => client.markRead(body.room, body.sequence));
  for (const [change, method] of Object.entries({ add: 'addMember', remove: 'removeMember' } as const))
    app.post(`/api/rooms/${change}`, { room, name }, (client, body) =>
      client[method](body.room, body.name, changeOptions),
    );

  const days = { type: 'integer', minimum: 1, maximum: 365 };
  app.post('/api/invitations', { room, days }, async (client, body) => {
    const expiresAt = Date.now() + body.days * dayMs;
    return { invitation: await client.invite(body.room, expiresAt, changeOptions), expiresAt };
  });
  app.post('/api/invitations/end', { id: invitation }, (client, body) => client.uninvite(body.id));

  app.get('/api/messages', ['room', 'from', 'limit'], async (client, query, options) => {
    const from = wholeOf(query, 'from', 1, sequenceMax);
    const limit = wholeOf(query, 'limit', 1, messagesMax) ?? messagesMax;
    const messages = await client.history(neededRoom(query), { ...defined({ from }), limit, ...options });
    return { messages: messages.map(pageMessage) };
  });
  app.get('/api/search', ['text'], async (client, { text = '' }, options) => {
    const { messages, more } = await client.search(text.slice(0, searchedMax), options);
    return { messages: messages.map(pageMessage), more };
  });
  const id = { type: 'string', pattern: '^[0-9a-f]{32}$' };
  const text = { type: 'string', minLength: 1, maxLength: 65_536 };
  app.post('/api/messages', { room, text, id }, async (client, body) =>
    pageMessage(await client.send(body.room, body.text, { requestId: Buffer.from(body.id, 'hex') })),
  );
  app.post('/api/messages/delete', { room, sequence }, (client, body) =>
    client.deleteMessage(body.room, body.sequence),
  );
  app.get('/api/users', ['pattern'], async (client, { pattern = '*' }, options) => ({
    users: await client.users(pattern, options),
  }));
}

const searchedMax = 200;
/** @throws GrpError NODE_REQUEST_INVALID */
function neededRoom(query: Query): string {
  const { room: wanted } = query;
  if (wanted === undefined || wanted === '') throw invalid('say which room with ?room=');
  return wanted;
}

/** The fields of a message for the page. */
function pageMessage({ room: label, from, text, at, sequence: position, deleted }: ChatMessage): object {
  return { room: label, from, text, at, sequence: position, deleted };
}
