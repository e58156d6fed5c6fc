import type { ChatMessage } from '@grp/chat';
import { serverSentEvents, streamsOf } from '@grp/host/api';
import { checkQuery, headerOf, parseWhole, type Query } from '@grp/host/internal';
import type { FastifyInstance } from 'fastify';
import type { ChatAccess } from './chat-access.ts';
import { neededRoom, pageMessage } from './fields.ts';
import { requireSession } from './session.ts';

/** `retry` tells the browser to reconnect one second after it loses the stream. */
const format = { ...serverSentEvents, opening: 'retry: 1000\n\n' };

/**
 * Registers `/api/stream?room=ROOM&after=N`, a stream of server-sent events. It sends the room's messages after the
 * sequence number N, and then new messages as they arrive. When a browser reconnects, it sends the number of its last
 * message as `Last-Event-ID`, which takes precedence over `after`.
 */
export function messageStream(app: FastifyInstance, chat: ChatAccess): void {
  app.get<{ Querystring: Query }>('/api/stream', { exposeHeadRoute: false }, async (request, reply) => {
    const { query } = request;
    checkQuery(query, ['room', 'after']);
    const room = neededRoom(query);
    const session = requireSession(request);
    await chat.check(session);
    const last = parseWhole({ id: headerOf(request, 'last-event-id') }, 'id', 0, Number.MAX_SAFE_INTEGER);
    const after = last ?? parseWhole(query, 'after', 0, Number.MAX_SAFE_INTEGER) ?? 0;

    const client = chat.as(session);
    const stream = streamsOf(reply).open(reply, format);
    stream.begin();
    await stream.send(streamEvents(client.watch(room, { after, signal: stream.signal })));
  });
}

/** Formats messages as events. An error becomes a final event `ended`, because the HTTP status is already sent. */
async function* streamEvents(messages: AsyncIterable<ChatMessage>): AsyncGenerator<string, void, void> {
  try {
    for await (const message of messages) {
      yield `id: ${message.sequence}\n${format.frame(JSON.stringify(pageMessage(message)))}`;
    }
  } catch (cause) {
    const { code = 'NODE_INTERNAL', message } = cause as { readonly code?: string; readonly message: string };
    yield `event: ended\n${format.frame(JSON.stringify({ code, message }))}`;
  }
}
