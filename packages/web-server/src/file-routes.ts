import { chatError } from '@grp/chat';
import type { ListDocument } from '@grp/dfs-server/api';
import { fileIn } from '@grp/dfs-server/internal';
import type { RunningRole } from '@grp/host';
import { httpError, type HttpRequest } from '@grp/host/api';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { changeOptions, type ChatAccess } from './chat-access.ts';
import { sessionOf } from './session.ts';

// The routes of the file store for users. Repair and inventories are only for operators.
const offered: readonly RegExp[] = [
  /^(GET|HEAD) \/v1\/dfs\/(files|versions)$/,
  /^(GET|HEAD|PUT|DELETE) \/v1\/dfs\/files\/\*$/,
  /^POST \/v1\/dfs\/restore-version$/,
];

/** The files of rooms. Each room has a directory with its id, such as `.rooms/general/`. */
const roomsFolder = '.rooms/';

/** The id of the room to which a file belongs. Undefined: it belongs to everybody. */
function roomOfFile(file: string): string | undefined {
  return /^\.rooms\/([^/]+)\//.exec(file)?.[1];
}

/** Removes the files of rooms from the list of all files. The next page begins after them. */
function withoutRooms<Listed>(payload: Listed): Listed {
  const { files, next } = payload as Partial<ListDocument>;
  if (files === undefined) return payload;
  const common = files.filter((file) => !file.name.startsWith(roomsFolder));
  return { ...payload, files: common, ...(next?.startsWith(roomsFolder) && { next: `${roomsFolder}\u{10ffff}` }) };
}

/** Types that a browser shows in a message. SVG is missing, because it can contain scripts. */
const pictureType = /\.(?:(png|gif|webp|avif)|(jpe?g))$/i;

/**
 * The routes of the file store for logged-in users. Who can read a room can read and change its files.
 * @param hasCommon whether everybody with an account can use the files that belong to no room
 */
export function fileScope(
  app: FastifyInstance,
  routes: NonNullable<RunningRole['userRoutes']>,
  chat: ChatAccess,
  hasCommon: boolean,
): void {
  const authors = new WeakMap<HttpRequest, string>();
  app.register(async (scope) => {
    scope.addHook('onRequest', async (request, reply) => {
      if (!isOffered(request)) throw unknownRoute(request);
      authors.set(request, await chat.check(sessionOf(request)));
      // Files come from other users. So a browser must save them and never open them as a page of this origin.
      reply.headers({
        'content-disposition': 'attachment',
        'content-security-policy': "sandbox; default-src 'none'",
        'cross-origin-resource-policy': 'same-origin',
      });
    });
    scope.addHook('preHandler', async (request) => {
      const id = roomOfFile(fileIn(request));
      if (id === undefined) {
        if (!hasCommon) throw unknownRoute(request);
        return;
      }
      const room = await chat.as(sessionOf(request)).describeRoom(id, changeOptions);
      // A deleted room of the same name had another id, and other members.
      if (room.id !== id) throw chatError('CHAT_ROOM_DENIED');
    });
    scope.addHook('preSerialization', async (request, _reply, payload) =>
      roomOfFile(fileIn(request)) === undefined ? withoutRooms(payload) : payload,
    );
    scope.addHook('onSend', async (request, reply) => {
      const [, type, jpeg] = pictureType.exec(request.url.split('?', 1)[0] ?? '') ?? [];
      if (request.method === 'GET' && reply.statusCode < 300 && (type ?? jpeg) !== undefined)
        reply.header('content-type', `image/${type?.toLowerCase() ?? 'jpeg'}`);
    });
    routes(scope, (request) => authors.get(request) ?? '');
  });
}

function unknownRoute({ method, url }: FastifyRequest): Error {
  return httpError('NODE_ROUTE_UNKNOWN', { context: { method, path: url.slice(0, 200) } });
}

function isOffered({ method, routeOptions }: FastifyRequest): boolean {
  return offered.some((pattern) => pattern.test(`${method} ${routeOptions.url}`));
}
