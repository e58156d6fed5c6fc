// Gives the users of the web page access to the file store (the role dfs), and enforces who may use which file.
//
// The file store supplies the routes, but does not know who is logged in or who can read a room. `fileScope` wraps
// those routes in hooks that ask the chat. There are two kinds of files:
// - A room's files are in `.rooms/ID/`. Whoever can read the room can read and change them (design record 18 in
//   docs/adr). The directory may also hold files of an earlier room with the same id, for example one that the chat
//   lost when it was restored from a backup. Those are "closed": they are refused and hidden from listings. All other
//   files of the room are "open". room-files.ts has the exact rule.
// - All other files are "common". Users can reach them only if the option `files` is set. For files in an S3 bucket,
//   the file store also applies the bucket's permissions.
//
// A "visit" (`RoomVisit`) holds a request's user and what the chat knows about the room. `isOpen` decides from it.
//
// A request passes through these hooks:
// 1. `onRequest` checks that the route is offered to users, and that the session is valid.
// 2. `preHandler` checks access to the room and to the file. For an upload, it arranges a second check at the end.
// 3. `preSerialization` removes from a listing whatever the user must not see.
// 4. `onSend` sets the content type of pictures, so that the page can show them in messages.
//
// deleted-files.ts adds further hooks, which hide deleted versions, and the routes that undo a deletion or an upload.
import type { ChatClient } from '@grp/chat';
import { chatError } from '@grp/chat/internal';
import type { Clock } from '@grp/core';
import type { ListDocument } from '@grp/dfs-server/api';
import { fileIn } from '@grp/dfs-server/internal';
import type { RunningRole } from '@grp/host';
import { httpError, isoTime, type HttpRequest } from '@grp/host/api';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { changeOptions, type ChatAccess } from './chat-access.ts';
import {
  erasingRoutes,
  fetchVersions,
  hideDeleted,
  timeoutMs,
  undeletePath,
  versionIn,
  versionsMax,
  type Store,
} from './deleted-files.ts';
import { firstMessagesMax, isOpen, isSinceRoom, type FileVersion, type RoomVisit } from './room-files.ts';
import { requireSession } from './session.ts';

// The routes that users may call. The file store's other routes, such as repair and inventory, are only for operators.
const offered: readonly RegExp[] = [
  /^(GET|HEAD) \/v1\/dfs\/(files|versions)$/,
  /^(GET|HEAD|PUT|DELETE) \/v1\/dfs\/files\/\*$/,
  /^POST \/v1\/dfs\/restore-version$/,
  /^POST \/api\/files\/(erase|undelete)$/,
];

/** Each room has a directory in this folder, named after its id, such as `.rooms/general/`. */
const roomsFolder = '.rooms/';

/** Returns the id of the room that a file name or a prefix belongs to, or undefined for a common file. */
function roomOfFile(file: string): string | undefined {
  return /^\.rooms\/([^/]+)\//.exec(file)?.[1];
}

/**
 * Removes the files of all rooms from a listing of common files. If the cursor `next` points into `roomsFolder`, it
 * would reveal a name, so it is moved past that folder. (U+10FFFF is the highest code point.)
 */
function withoutRooms<Listed>(payload: Listed): Listed {
  const { files, next } = payload as Partial<ListDocument>;
  if (files === undefined) return payload;
  const common = files.filter((file) => !file.name.startsWith(roomsFolder));
  return { ...payload, files: common, ...(next?.startsWith(roomsFolder) && { next: `${roomsFolder}\u{10ffff}` }) };
}

/** The extensions of pictures that the page shows in messages. SVG is left out, because it can contain scripts. */
const pictureType = /\.(?:(png|gif|webp|avif)|(jpe?g))$/i;

export interface FileScopeParts {
  /** Registers the file store's routes. Its second argument returns the author to record for a request. */
  readonly routes: NonNullable<RunningRole['userRoutes']>;
  /** The file store. Undefined if `routes` come from a role other than dfs. Closed files are then not detected. */
  readonly store: Store | undefined;
  readonly chat: ChatAccess;
  readonly clock: Clock;
  /** Whether everybody with an account can use the files that belong to no room. */
  readonly hasCommon: boolean;
}

type ListedFile = ListDocument['files'][number];
type ListedVersion = Pick<FileVersion, 'version' | 'author'> & { readonly at: string };

/** Registers the file store's routes in a Fastify scope of their own, so that the hooks apply only to them. */
export function fileScope(app: FastifyInstance, parts: FileScopeParts): void {
  const { routes, store, chat, hasCommon } = parts;
  // What the early hooks find out for the later ones: the user's account name, and the room if there is one.
  const authors = new WeakMap<HttpRequest, string>();
  const visits = new WeakMap<HttpRequest, RoomVisit>();
  app.register(async (scope) => {
    scope.addHook('onRequest', async (request, reply) => {
      if (!isOffered(request)) throw unknownRoute(request);
      authors.set(request, await chat.check(requireSession(request)));
      // Files come from other users, so a browser must never open one as a page of this origin, where its scripts could
      // use the session.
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
        // The session may end during a long upload, so check it again, bypassing the cache.
        return confirmUploadWith(request, async () => {
          chat.forget(requireSession(request));
          await chat.check(requireSession(request));
        });
      }

      const checkAccess = (): Promise<RoomVisit> => visitRoom(parts, request, id, authors.get(request) ?? '');
      const visit = await checkAccess();
      visits.set(request, visit);
      const isListing = request.routeOptions.url === '/v1/dfs/files';
      if (store !== undefined && !isListing) await checkFile(store, visit, request);
      return confirmUploadWith(request, async () => {
        // During the upload, the user may have lost access, which makes `checkAccess` throw. The room may also have
        // been deleted or replaced. That changes its `incarnation`, which tells apart all rooms that ever have the same
        // name.
        const before = visit.room.incarnation;
        const now = (await checkAccess()).room.incarnation;
        if (before !== undefined && now !== before) throw chatError('CHAT_ROOM_DENIED');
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
    if (store === undefined) return;
    // These hooks must follow the store's check of buckets, or their responses would reveal which versions exist.
    hideDeleted(scope, store);
    erasingRoutes(scope, store, (request) => visits.get(request)?.user);
  });
}

/**
 * If the request is an upload, makes the file store call `check` once the whole body has arrived. If `check` rejects,
 * nothing is stored.
 */
function confirmUploadWith(request: FastifyRequest, check: () => Promise<void>): void {
  if (request.method === 'PUT') Object.assign(request, { confirmUpload: check });
}

/**
 * Checks that the user can read the room `id`, and returns what `isOpen` needs to know about the room.
 * @throws GrpError CHAT_ROOM_DENIED, CHAT_NOT_LOGGED_IN
 */
async function visitRoom(
  { chat, clock }: FileScopeParts,
  request: FastifyRequest,
  id: string,
  user: string,
): Promise<RoomVisit> {
  const client = chat.as(requireSession(request));
  // `changeOptions` only sets a short timeout. `identity` adds `createdAt` and `incarnation` to the result.
  const room = await client.describeRoom(id, { ...changeOptions, identity: true });
  // The chat describes the current room of that name. If its id differs, the directory belongs to a different room,
  // such as a deleted one, which had other members.
  if (room.id !== id) throw chatError('CHAT_ROOM_DENIED');

  // `isOpen` needs the two lookups below only for a file that is older than the room, so they run on demand.
  const readFirstMessages: RoomVisit['firstMessages'] = async () => {
    // `createdAt` is 0 if the room does not exist.
    const name = room.createdAt === 0 ? undefined : await resolveName(client, room, user);
    return name === undefined ? [] : client.history(name, { from: 1, limit: firstMessagesMax, ...changeOptions });
  };
  let messages: ReturnType<typeof readFirstMessages> | undefined;
  const wasRegistered: RoomVisit['wasRegistered'] = async (name, registeredByMs) =>
    (await client.users(name, { registeredByMs, ...changeOptions })).includes(name);
  return { user, room, nowMs: clock.wallMs(), firstMessages: () => (messages ??= readFirstMessages()), wasRegistered };
}

/**
 * Converts a room's id to the name by which `user` addresses it: `general:2` becomes `general`, and the id of a private
 * conversation becomes `@bob`. Returns undefined if the user has no such conversation.
 */
async function resolveName(
  client: ChatClient,
  { id, members }: RoomVisit['room'],
  user: string,
): Promise<string | undefined> {
  if (!id.startsWith('@')) return id.replace(/:\d+$/, '');
  const other = members.find((member) => member !== user);
  if (other !== undefined) return `@${other}`;

  // The other person has left the conversation, or their account is closed. Search the user's rooms for the id.
  for (const { name, members: count } of await client.rooms(changeOptions)) {
    if (name.startsWith('@') && count < 2 && (await client.describeRoom(name, changeOptions)).id === id) return name;
  }
  return undefined;
}

/**
 * Refuses a request that uses a closed version of a file. A read uses the version that it names, or else the newest. A
 * change always uses the newest version, in addition to any version that it names. Undoing a deletion uses the version
 * before the newest.
 * @throws GrpError CHAT_FILE_DENIED
 */
async function checkFile(store: Store, visit: RoomVisit, request: FastifyRequest): Promise<void> {
  const wanted = versionIn(request);
  const isRead = request.method === 'GET' || request.method === 'HEAD';
  const current = request.routeOptions.url === undeletePath ? 1 : 0;
  const versions = await fetchVersions(store, fileIn(request), wanted === undefined ? 1 : versionsMax);
  for (const [at, one] of versions.entries()) {
    const isUsed = one.version === wanted || (at === current && !(isRead && wanted));
    // A version without a blob is a deletion marker, which has no content to protect.
    if (isUsed && one.blob !== undefined && !(await isOpen(visit, one))) throw chatError('CHAT_FILE_DENIED');
  }
}

/**
 * Removes the closed entries from a listing of files or versions. Returns other responses unchanged.
 * @param name the prefix of the listed files, or the file whose versions are listed
 */
async function withoutClosed(store: Store, visit: RoomVisit, name: string, payload: object): Promise<object> {
  const { versions } = payload as { readonly versions?: readonly ListedVersion[] };
  if (versions !== undefined) {
    const open = await Promise.all(versions.map((one) => isOpen(visit, { ...one, name, at: Date.parse(one.at) })));
    return { ...payload, versions: versions.filter((_, at) => open[at]) };
  }

  const { files, next, ...rest } = payload as Partial<ListDocument>;
  if (files === undefined) return payload;
  const openFiles: ListedFile[] = [];
  for (const file of files) if (await isListed(store, visit, file)) openFiles.push(file);
  if (next === undefined || next === openFiles.at(-1)?.name) return { ...payload, files: openFiles };

  // The cursor `next` would reveal the name of a closed file. Extend the page to the next open file instead.
  for await (const file of filesAfter(store, name, next)) {
    if (await isListed(store, visit, file)) return { ...rest, files: [...openFiles, file], next: file.name };
  }
  return { ...rest, files: openFiles };
}

/** Whether a listed file is open. A listing has no authors, so a file older than the room needs another lookup. */
async function isListed(store: Store, visit: RoomVisit, { name, at }: ListedFile): Promise<boolean> {
  if (isSinceRoom(visit, Date.parse(at ?? ''))) return true;
  const [newest] = await fetchVersions(store, name, 1);
  return newest?.blob !== undefined && isOpen(visit, newest);
}

/** Yields the files with this prefix whose names come after `cursor`, in the format of a listing. */
async function* filesAfter(store: Store, prefix: string, cursor: string): AsyncGenerator<ListedFile, void, void> {
  for (let after = cursor, isMore = true; isMore;) {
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
