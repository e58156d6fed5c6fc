import Fastify from 'fastify';
import { expect, test } from 'vitest';
import { changeOptions, type ChatAccess } from '../src/chat-access.ts';
import { roomRoutes } from '../src/room-routes.ts';

// Otherwise the page gives up first, and tells its user that the node does not respond.
test.each(['rooms', 'rooms/people?room=a', 'messages?room=a', 'search?text=a', 'users'])(
  '/api/%s waits only briefly for a chat without a majority',
  async (path) => {
    const calls: unknown[] = [];
    const call = (...args: readonly unknown[]): Promise<never> => {
      calls.push(args.at(-1));
      return Promise.reject(new Error('no majority'));
    };
    const client = { rooms: call, describeRoom: call, history: call, search: call, users: call };
    const app = Fastify();
    roomRoutes(app, { as: () => client } as unknown as ChatAccess);
    await app.inject({ url: `/api/${path}`, headers: { cookie: `grp-session=${'t'.repeat(20)}.ann` } });
    expect(calls).toMatchObject([changeOptions]);
  },
);
