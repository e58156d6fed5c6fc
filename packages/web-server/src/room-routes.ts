import type { ChatClient } from '@grp/chat';
import { defined } from '@grp/core/internal';
import { checkQuery, goneSignal, headerOf, parseWhole, type Query } from '@grp/host/internal';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { changeOptions, type ChatAccess } from './chat-access.ts';
import { invitation, name, neededRoom, pageMessage, withBody, type BodyOf, type Fields } from './fields.ts';
import { requireSession } from './session.ts';

const sequenceMax = Number.MAX_SAFE_INTEGER;
const messagesMax = 200;
/** A search text is cut off after this many characters. */
const searchedMax = 200;
const dayMs = 86_400_000;
const room = { type: 'string', maxLength: 128 } as const;
const sequence = { type: 'integer', minimum: 1, maximum: sequenceMax } as const;

/**
 * Registers the routes for rooms, invitations, messages, search and users. Each forwards the request to the chat with
 * the user's session, and the chat decides whether it is allowed.
 */
export function roomRoutes(server: FastifyInstance, chat: ChatAccess): void {
  // These two helpers validate a request and require a session. `known` lists the allowed query parameters.
  const post = <Given extends Fields>(
    path: string,
    fields: Given,
    run: (client: ChatClient, body: BodyOf<Given>, request: FastifyRequest) => Promise<object | void>,
  ): void => {
    server.post(path, withBody(fields), async (request) => {
      return (await run(chat.as(requireSession(request)), request.body as BodyOf<Given>, request)) ?? {};
    });
  };
  const get = (
    path: string,
    known: readonly string[],
    run: (client: ChatClient, query: Query, options: { readonly signal: AbortSignal }) => Promise<object>,
  ): void => {
    server.get<{ Querystring: Query }>(path, async (request, reply) => {
      checkQuery(request.query, known);
      return run(chat.as(requireSession(request)), request.query, { ...changeOptions, signal: goneSignal(reply) });
    });
  };
  const app = { get, post };

  app.get('/api/rooms', [], async (client, _query, options) => ({
    rooms: await client.rooms(options),
  }));
  app.get('/api/rooms/people', ['room'], (client, query, options) =>
    client.describeRoom(neededRoom(query), { ...options, identity: true }),
  );
  app.post('/api/rooms/join', { room, invitation: { ...invitation, default: '' } }, (client, body) =>
    client.join(body.room, { invitation: body.invitation, ...changeOptions }),
  );
  app.post('/api/rooms/leave', { room }, (client, body) => client.leave(body.room, changeOptions));
  app.post('/api/rooms/create', { room }, (client, body) => client.createRoom(body.room, changeOptions));
  app.post('/api/rooms/delete', { room }, (client, body) => client.deleteRoom(body.room, changeOptions));
  app.post('/api/rooms/read', { room, sequence }, (client, body) => client.markRead(body.room, body.sequence));
  for (const [change, method] of Object.entries({ add: 'addMember', remove: 'removeMember' } as const)) {
    app.post(`/api/rooms/${change}`, { room, name }, (client, body) =>
      client[method](body.room, body.name, changeOptions),
    );
  }

  const days = { type: 'integer', minimum: 1, maximum: 365 } as const;
  app.post('/api/invitations', { room, days }, async (client, body) => {
    const expiresAt = Date.now() + body.days * dayMs;
    const fingerprints = await client.fingerprints(changeOptions);
    return { invitation: await client.invite(body.room, expiresAt, changeOptions), expiresAt, fingerprints };
  });
  app.post('/api/invitations/end', { id: invitation }, (client, body) => client.uninvite(body.id, changeOptions));

  app.get('/api/messages', ['room', 'from', 'limit'], async (client, query, options) => {
    const from = parseWhole(query, 'from', 1, sequenceMax);
    const limit = parseWhole(query, 'limit', 1, messagesMax) ?? messagesMax;
    const messages = await client.history(neededRoom(query), { ...defined({ from }), limit, ...options });
    return { messages: messages.map(pageMessage) };
  });
  app.get('/api/search', ['text'], async (client, { text = '' }, options) => {
    const { messages, more } = await client.search(text.slice(0, searchedMax), options);
    return { messages: messages.map(pageMessage), more };
  });
  // The page gives each message an id, so that a retry does not store the message twice.
  const id = { type: 'string', pattern: '^[0-9a-f]{32}$' } as const;
  const text = { type: 'string', minLength: 1, maxLength: 65_536 } as const;
  // The header `grp-incarnation` identifies the exact room that the page has open, so that the message cannot end up in
  // a new room of the same name.
  app.post('/api/messages', { room, text, id }, async (client, body, request) => {
    const options = { requestId: Buffer.from(body.id, 'hex'), incarnation: headerOf(request, 'grp-incarnation') };
    return pageMessage(await client.send(body.room, body.text, options));
  });
  app.post('/api/messages/delete', { room, sequence }, (client, body) =>
    client.deleteMessage(body.room, body.sequence, changeOptions),
  );
  app.get('/api/users', ['pattern'], async (client, { pattern = '*' }, options) => ({
    users: await client.users(pattern, options),
  }));
}
