import type { ChatMessage } from '@grp/chat';
import { serverSentEvents, streamsOf } from '@grp/host/api';
import { checkQuery, headerOf, parseWhole, type Query } from '@grp/host/internal';
import type { FastifyInstance } from 'fastify';
import type { ChatAccess } from './chat-access.ts';
import { neededRoom, pageMessage } from './fields.ts';
import { requireSession } from './session.ts';

const format = { ...serverSentEvents, opening: 'retry: 1000\n\n' };

/**
 * `/api/stream?room=ROOM&after=N`: the messages after the one with the sequence N, then the new ones as they come. A
 * browser that was disconnected sends the sequence of its last message, and continues after it.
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
