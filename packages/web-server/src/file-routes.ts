import { chatError, type ChatClient } from '@grp/chat';
import type { Clock } from '@grp/core';
import type { ListDocument } from '@grp/dfs-server/api';
import { fileIn, type DfsClient } from '@grp/dfs-server/internal';
import type { RunningRole } from '@grp/host';
import { httpError, isoTime, type HttpRequest } from '@grp/host/api';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { changeOptions, type ChatAccess } from './chat-access.ts';
import { firstMessagesMax, isOpen, isSinceRoom, type FileVersion, type RoomVisit } from './room-files.ts';
import { requireSession } from './session.ts';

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

export interface FileScopeParts {
  readonly routes: NonNullable<RunningRole['userRoutes']>;
  /** Undefined: another role than the file store has the routes. */
  readonly store: Store | undefined;
  readonly chat: ChatAccess;
  readonly clock: Clock;
  /** Whether everybody with an account can use the files that belong to no room. */
  readonly hasCommon: boolean;
}

type Store = Pick<DfsClient, 'list' | 'versions'>;
type ListedFile = ListDocument['files'][number];
type ListedVersion = Pick<FileVersion, 'version' | 'author'> & { readonly at: string };

/** As many as the store returns at once. */
const versionsMax = 1_000;
/** As long as the routes of the store wait for a leader. */
const timeoutMs = 10_000;

/** The routes of the file store for logged-in users. Who can read a room can read and change its files. */
export function fileScope(app: FastifyInstance, parts: FileScopeParts): void {
  const { routes, store, chat, hasCommon } = parts;
  const authors = new WeakMap<HttpRequest, string>();
  const visits = new WeakMap<HttpRequest, RoomVisit>();
  app.register(async (scope) => {
    scope.addHook('onRequest', async (request, reply) => {
      if (!isOffered(request)) throw unknownRoute(request);
      authors.set(request, await chat.check(requireSession(request)));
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
        return confirmUploadWith(request, async () => {
          chat.forget(requireSession(request));
          await chat.check(requireSession(request));
        });
      }

      const enter = (): Promise<RoomVisit> => visitRoom(parts, request, id, authors.get(request) ?? '');
      const visit = await enter();
      visits.set(request, visit);
      if (store !== undefined && request.routeOptions.url !== '/v1/dfs/files') await checkFile(store, visit, request);
      return confirmUploadWith(request, async () => {
        const [before, now] = [visit.room.incarnation, (await enter()).room];
        if (before !== undefined && now.createdAt !== undefined && now.incarnation !== before) {
          throw chatError('CHAT_ROOM_DENIED');
        }
      });
    });
    scope.addHook('preSerialization', async (request, _reply, payload) => {
      const visit = visits.get(request);
      if (visit === undefined) return withoutRooms(payload);
      return store === undefined ? payload : withoutClosed(store, visit, fileIn(request), payload as object);
    });
    scope.addHook('onSend', async (request, reply) => {
      const [, type, jpeg] = pictureType.exec(request.url.split('?', 1)[0] ?? '') ?? [];
      if (request.method === 'GET' && reply.statusCode < 300 && (type ?? jpeg) !== undefined) {
        reply.header('content-type', `image/${type?.toLowerCase() ?? 'jpeg'}`);
      }
    });
    routes(scope, (request) => authors.get(request) ?? '');
  });
}

/** The file store calls `check` when the body of an upload has arrived, and stores nothing if it rejects. */
function confirmUploadWith(request: FastifyRequest, check: () => Promise<void>): void {
  if (request.method === 'PUT') Object.assign(request, { confirmUpload: check });
}

/** @throws GrpError CHAT_ROOM_DENIED, CHAT_NOT_LOGGED_IN */
async function visitRoom(
  { chat, clock }: FileScopeParts,
  request: FastifyRequest,
  id: string,
  user: string,
): Promise<RoomVisit> {
  const client = chat.as(requireSession(request));
  const room = await client.describeRoom(id, { ...changeOptions, identity: true });
  // A deleted room of the same name had another id, and other members.
  if (room.id !== id) throw chatError('CHAT_ROOM_DENIED');

  const read: RoomVisit['firstMessages'] = async () => {
    const name = room.createdAt === 0 ? undefined : await resolveName(client, room, user);
    return name === undefined ? [] : client.history(name, { from: 1, limit: firstMessagesMax, ...changeOptions });
  };
  let messages: ReturnType<typeof read> | undefined;
  const wasRegistered: RoomVisit['wasRegistered'] = async (name, registeredByMs) =>
    (await client.users(name, { registeredByMs, ...changeOptions })).includes(name);
  return { user, room, nowMs: clock.wallMs(), firstMessages: () => (messages ??= read()), wasRegistered };
}

/** The person's name for a room. Undefined: it is a conversation that does not exist. */
async function resolveName(
  client: ChatClient,
  { id, members }: RoomVisit['room'],
  user: string,
): Promise<string | undefined> {
  if (!id.startsWith('@')) return id.replace(/:\d+$/, '');
  const other = members.find((member) => member !== user);
  if (other !== undefined) return `@${other}`;

  // The other person has left the conversation, or their account is closed.
  for (const { name, members: count } of await client.rooms(changeOptions)) {
    if (name.startsWith('@') && count < 2 && (await client.describeRoom(name, changeOptions)).id === id) return name;
  }
  return undefined;
}

/** Checks the version that a request reads, and the newest one if it changes the file. @throws GrpError CHAT_FILE_DENIED */
async function checkFile(store: Store, visit: RoomVisit, request: FastifyRequest): Promise<void> {
  const { version: wanted } = (request.method === 'POST' ? request.body : request.query) as {
    readonly version?: number;
  };
  const isRead = request.method === 'GET' || request.method === 'HEAD';
  const versions = await fetchVersions(store, fileIn(request), wanted === undefined ? 1 : versionsMax);

  // For a version beyond this list, the oldest one in it says nothing.
  if (versions.length === versionsMax && Number(wanted) < (versions.at(-1)?.version ?? 0)) {
    throw chatError('CHAT_FILE_DENIED');
  }
  for (const [at, one] of versions.entries()) {
    const isUsed = one.version === Number(wanted) || (at === 0 && !(isRead && wanted));
    if (isUsed && one.blob !== undefined && !(await isOpen(visit, one))) throw chatError('CHAT_FILE_DENIED');
  }
}

function fetchVersions(store: Store, name: string, limit: number): ReturnType<Store['versions']> {
  return store.versions(name, { limit, timeoutMs }).catch((cause: { readonly code?: string }) => {
    if (cause.code === 'DFS_NOT_FOUND') return [];
    throw cause;
  });
}

/** Removes what does not belong to the room from a list of files or versions. @param name the prefix, or the file */
async function withoutClosed(store: Store, visit: RoomVisit, name: string, payload: object): Promise<object> {
  const { versions } = payload as { readonly versions?: readonly ListedVersion[] };
  if (versions !== undefined) {
    const open = await Promise.all(versions.map((one) => isOpen(visit, { ...one, name, at: Date.parse(one.at) })));
    return { ...payload, versions: versions.filter((_, at) => open[at]) };
  }

  const { files, next, ...rest } = payload as Partial<ListDocument>;
  if (files === undefined) return payload;
  const shown: ListedFile[] = [];
  for (const file of files) if (await isListed(store, visit, file)) shown.push(file);
  if (next === undefined || next === shown.at(-1)?.name) return { ...payload, files: shown };

  // `next` would name a closed file, so the page continues up to an open one.
  for await (const file of filesAfter(store, name, next)) {
    if (await isListed(store, visit, file)) return { ...rest, files: [...shown, file], next: file.name };
  }
  return { ...rest, files: shown };
}

async function isListed(store: Store, visit: RoomVisit, { name, at }: ListedFile): Promise<boolean> {
  if (isSinceRoom(visit, Date.parse(at ?? ''))) return true;
  const [newest] = await fetchVersions(store, name, 1);
  return newest?.blob !== undefined && isOpen(visit, newest);
}

async function* filesAfter(store: Store, prefix: string, first: string): AsyncGenerator<ListedFile, void, void> {
  for (let after = first, isMore = true; isMore;) {
    const { files, more } = await store.list(prefix, { after, timeoutMs });
    for (const { name, version, bytes, holders, at } of files) {
      yield { name, version, bytes, replicas: holders, at: isoTime(at) };
    }
    [after, isMore] = [files.at(-1)?.name ?? after, more];
  }
}

function unknownRoute({ method, url }: FastifyRequest): Error {
  return httpError('NODE_ROUTE_UNKNOWN', { context: { method, path: url.slice(0, 200) } });
}

function isOffered({ method, routeOptions }: FastifyRequest): boolean {
  return offered.some((pattern) => pattern.test(`${method} ${routeOptions.url}`));
}
