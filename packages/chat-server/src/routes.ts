// The chat's part of a node's HTTP API, under `/v1/chat/`. role.ts serves these routes.
//
// There are two groups of routes. The first reads messages, rooms and accounts on behalf of a user, and needs the token
// of a chat session. The second lets operators manage accounts, rooms and retention periods. Everything else, such as
// logging in or sending a message, is available only through gRPC.
import type { Caller, ChatInvitation, ChatReads, ChatServer, LabelledMessage, RoomFacts } from '@grp/chat';
import { anyText, asDocument, get, isoTime, post, toggle, whole } from '@grp/host/api';

/** The maximum number of messages in one response. */
const messagesMax = 10_000;
const roomsMax = 100_000;
/** The maximum number of invitations that the response to `close-account` lists. */
const invitationsMax = 100;
const sequenceMax = Number.MAX_SAFE_INTEGER;
const dayMs = 86_400_000;

/** What a route needs in order to handle one request. */
export interface ChatRequest {
  readonly server: Pick<ChatServer, 'reads' | 'createAccount' | 'resetPassword' | 'deleteRoom' | 'setRetention'>;
  /** The token of the client's chat session, which the chat checks on each read. */
  readonly token: string | undefined;
  /** Closes an account. Resolves with true if this node has also revoked the account's S3 keys. */
  readonly closeAccount: (name: string, signal: AbortSignal) => Promise<boolean>;
  /** Returns the fingerprints of the cluster's authorities. There are none without a key. */
  readonly fingerprints: () => readonly string[];
  /** Returns all valid invitations, newest first. */
  readonly invitations: () => readonly ChatInvitation[];
  /** Returns the retention periods in ms, by room. The empty name stands for all rooms. */
  readonly ages: () => ReadonlyMap<string, number>;
}

const text = anyText('');

/** The routes under `/v1/chat/`, which read the chat for a user or manage it for an operator. */
export const chatApi = {
  history: get('/v1/chat/history', {
    summary: 'Read the messages of a room',
    args: { room: text },
    flags: { from: whole('', 1, sequenceMax), limit: whole('', 1, messagesMax), local: toggle('') },
    async answer({ server, token }: ChatRequest, { room, from, limit = messagesMax, local = false }, { signal }) {
      const { messages, more } = await history(server.reads, { room, from, limit, local }, { token, signal });
      return asDocument('chat.history', { room, messages: messages.map(messageFields), more });
    },
  }),
  rooms: roomList('rooms', 'List rooms. To get more, pass `next` as `from`'),
  unread: roomList('unread', 'List the rooms with unread messages'),
  users: get('/v1/chat/users', {
    summary: 'List accounts',
    flags: { pattern: text, after: text },
    async answer({ server, token }: ChatRequest, { pattern = '', after = '' }, { signal }) {
      const { names, more } = await server.reads.users({ pattern, after, limit: 0 }, { token, signal });
      return asDocument('chat.users', { users: names, more });
    },
  }),
  createAccount: post('/v1/chat/create-account', {
    summary: 'For operators: create an account without an invitation',
    logs: ['name'],
    args: { name: text, password: text },
    async answer(chat: ChatRequest, { name, password }, { signal }) {
      await chat.server.createAccount(name, password, signal);
      const fingerprints = chat.fingerprints();
      return asDocument('chat.create-account', { name, ...(fingerprints.length > 0 && { fingerprints }) });
    },
  }),
  password: post('/v1/chat/password', {
    summary: 'For operators: set the password of an account',
    logs: ['name'],
    args: { name: text, password: text },
    async answer({ server }: ChatRequest, { name, password }, { signal }) {
      await server.resetPassword(name, password, signal);
      return asDocument('chat.password', { name });
    },
  }),
  closeAccount: post('/v1/chat/close-account', {
    summary: 'For operators: close an account',
    logs: ['name'],
    args: { name: text },
    async answer(chat: ChatRequest, { name }, { signal }) {
      const keysEnded = await chat.closeAccount(name, signal);
      const open = chat.invitations();
      const invitations = open.slice(0, invitationsMax).map(({ id, room, from }) => ({ id, room, from }));
      const links = open.length > 0 && { invitations, invitationCount: open.length };
      return asDocument('chat.close-account', { name, keysEnded, ...links });
    },
  }),
  closeRoom: post('/v1/chat/close-room', {
    summary: 'For operators: delete a room with its messages',
    logs: ['room'],
    args: { room: text },
    async answer({ server }: ChatRequest, { room }, { signal }) {
      await server.deleteRoom(room, signal);
      return asDocument('chat.close-room', { room });
    },
  }),
  retention: get('/v1/chat/retention', {
    summary: 'For operators: after how many days messages are forgotten; 0: never',
    right: 'read',
    flags: {}, // declared so that unknown parameters are refused
    answer: ({ ages }: ChatRequest) => retentionDocument(ages()),
  }),
  setRetention: post('/v1/chat/retention', {
    summary: 'For operators: set the retention of a room, or of all rooms',
    logs: ['room', 'days'],
    args: { days: whole('', 0, 36_500) },
    flags: { room: text },
    async answer({ server, ages }: ChatRequest, { room, days }, { signal }) {
      await server.setRetention({ room, ageMs: days * dayMs }, signal);
      return retentionDocument(ages());
    },
  }),
};

function roomList(list: 'rooms' | 'unread', summary: string) {
  return get(`/v1/chat/${list}`, {
    summary,
    flags: { limit: whole('', 1, roomsMax), from: whole('', 0, sequenceMax) },
    async answer({ server, token }: ChatRequest, { from = 0, limit = 0 }, { signal }) {
      const wanted = { from, limit, unread: list === 'unread' };
      const { rooms, next } = await server.reads.roomPage(wanted, { token, signal });
      return asDocument(`chat.${list}`, { rooms: rooms.map(roomFields), ...(next > 0 && { next }) });
    },
  });
}

function retentionDocument(ages: ReadonlyMap<string, number>) {
  const rooms = [...ages].flatMap(([room, ageMs]) => (room === '' ? [] : { room, days: ageMs / dayMs }));
  return asDocument('chat.retention', { days: (ages.get('') ?? 0) / dayMs, rooms });
}

interface Wanted {
  readonly room: string;
  /** The sequence number of the first message, or undefined for the newest messages. */
  readonly from: number | undefined;
  readonly limit: number;
  readonly local: boolean;
}

/**
 * Reads up to `limit` messages, in as many pages as necessary. Only the first read needs a read barrier. After it, this
 * server's replica is recent enough, so the other reads are local.
 */
async function history(
  reads: ChatReads,
  { room, from, limit, local }: Wanted,
  caller: Caller,
): Promise<{ readonly messages: readonly LabelledMessage[]; readonly more: boolean }> {
  let next = from ?? 0;
  let isLocal = local;
  const messages: LabelledMessage[] = [];
  let more = true;
  while (more && messages.length < limit) {
    const wanted = { room, fromSequence: next, newest: limit, limit: limit - messages.length, local: isLocal };
    const page = await reads.history(wanted, caller);
    messages.push(...page.messages);
    next = (messages.at(-1)?.message.sequence ?? 0) + 1;
    more = page.more && page.messages.length > 0;
    isLocal = true;
  }
  return { messages, more };
}

function messageFields({ room, message }: LabelledMessage) {
  const { id, from, text, atMs, index, sequence, skipped, deleted } = message;
  return {
    id,
    room,
    from,
    text,
    at: isoTime(atMs),
    index,
    sequence,
    ...(skipped && { skipped }),
    ...(deleted && { deleted }),
  };
}

function roomFields({
  label: name,
  lastSequence,
  members,
  joined,
  unread,
  invitedOnly,
  forgotten,
  skipped,
}: RoomFacts) {
  return {
    name,
    lastSequence,
    members,
    joined,
    unread,
    ...(invitedOnly && { invitedOnly }),
    ...(forgotten && { forgotten }),
    ...(skipped && { skipped }),
  };
}
