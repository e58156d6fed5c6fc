// The Protocol Buffers codecs for the messages between clients and servers. They are written by hand, and must match
// `proto/grp/chat/v1/chat.proto`, which explains the fields. test/messages.test.ts checks that they do.
import { blob, bool, list, message, nested, oneof, optional, text, texts, uint, uint64 } from '@grp/core/internal';
import type { ValueOf } from '@grp/core/wire';

const requestId = blob(1);
const room = text(2);
/** The response of a method that returns nothing. */
const done = message({});

export type Message = ValueOf<typeof Message>;
export const Message = message({
  id: text(1),
  room,
  from: text(3),
  text: text(4),
  atMs: uint(5),
  index: uint(6),
  sequence: uint(7),
  deleted: bool(8),
  skipped: optional(uint(9)),
});

export type Room = ValueOf<typeof Room>;
const Room = message({
  name: text(1),
  lastSequence: uint(2),
  members: uint(3),
  joined: bool(4),
  unread: uint(5),
  invitedOnly: bool(6),
  deletedMessages: uint(7),
  forgotten: optional(uint(8)),
  skipped: optional(uint(9)),
});
const Invitation = message({ id: text(1), room, from: text(3), expiresAtMs: uint(4) });

// `uint64` fields are decoded as bigints. They are used where a client may send any 64-bit number, whereas `uint` holds
// only safe integers.
const RoomsRequest = message({ limit: uint(1), from: uint64(2) });
const RoomsResponse = message({ rooms: list(1, Room), next: uint(2) });
const RoomRequest = message({ requestId, room });
const SequenceRequest = message({ requestId, room, sequence: uint64(3) });
const SendRequest = message({ requestId, room, text: text(3), incarnation: optional(text(4)) });

/** The unary methods of the service `grp.chat.v1.Chat`, each as [gRPC method name, request, response]. */
export const methods = {
  register: ['Register', message({ requestId, name: text(2), password: text(3), invitation: text(4) }), done],
  login: ['Login', message({ name: text(1), password: text(2) }), message({ token: text(1), expiresAtMs: uint(2) })],
  logout: ['Logout', message({}), done],
  changePassword: ['ChangePassword', message({ requestId, oldPassword: text(2), newPassword: text(3) }), done],
  deleteAccount: ['DeleteAccount', message({ requestId, password: text(2) }), done],
  listUsers: [
    'ListUsers',
    message({ pattern: text(1), limit: uint(2), after: text(3), registeredByMs: optional(uint(4)) }),
    message({ names: texts(1), more: bool(2) }),
  ],
  listRooms: ['ListRooms', RoomsRequest, RoomsResponse],
  joinRoom: ['JoinRoom', message({ requestId, room, invitation: text(3) }), done],
  leaveRoom: ['LeaveRoom', RoomRequest, done],
  send: ['Send', SendRequest, message({ message: nested(1, Message) })],
  deleteMessage: ['DeleteMessage', SequenceRequest, done],
  markRead: ['MarkRead', SequenceRequest, done],
  history: [
    'History',
    message({ room: text(1), fromSequence: uint64(2), limit: uint(3), local: bool(4) }),
    message({ messages: list(1, Message), more: bool(2), read: optional(uint(3)) }),
  ],
  unread: ['Unread', RoomsRequest, RoomsResponse],
  listServers: [
    'ListServers',
    message({}),
    message({ servers: texts(1), storeId: text(2), webPage: optional(text(3)), fingerprints: texts(4) }),
  ],
  whoAmI: ['WhoAmI', message({}), message({ name: text(1) })],
  createRoom: ['CreateRoom', RoomRequest, done],
  deleteRoom: ['DeleteRoom', RoomRequest, done],
  describeRoom: [
    'DescribeRoom',
    message({ room: text(1), from: uint(2) }),
    message({
      id: text(1),
      invitedOnly: bool(2),
      members: texts(3),
      invitations: list(4, Invitation),
      next: uint(5),
      incarnation: optional(text(6)),
      createdAtMs: optional(uint(7)),
      isOriginalChat: bool(8),
    }),
  ],
  setMember: ['SetMember', message({ requestId, room, name: text(3), isRemoved: bool(4) }), done],
  invite: ['Invite', message({ requestId, room, token: text(3), expiresAtMs: uint(4) }), done],
  uninvite: ['Uninvite', message({ requestId, id: text(2) }), done],
  findInvitation: ['FindInvitation', message({ token: text(1) }), message({ invitation: nested(1, Invitation) })],
  search: [
    'Search',
    message({ text: text(1), limit: uint(2) }),
    message({ messages: list(1, Message), more: bool(2) }),
  ],
} as const;

export type MethodName = keyof typeof methods;
export type RequestOf<Name extends MethodName> = ValueOf<(typeof methods)[Name][1]>;
export type ResponseOf<Name extends MethodName> = ValueOf<(typeof methods)[Name][2]>;

export const serviceName = 'grp.chat.v1.Chat';

export type ConverseRequest = ValueOf<typeof ConverseRequest>;
export const ConverseRequest = message({
  request: oneof({
    follow: nested(1, message({ room: text(1), afterSequence: uint64(2), incarnation: optional(text(3)) })),
    send: nested(2, SendRequest),
    markRead: nested(3, SequenceRequest),
  }),
});

export type ConverseResponse = ValueOf<typeof ConverseResponse>;
export const ConverseResponse = message({
  response: oneof({
    message: nested(1, Message),
    sent: nested(2, message({ requestId, message: optional(nested(2, Message)) })),
    failure: nested(3, message({ requestId, code: text(2), message: text(3), retry: bool(4) })),
    following: nested(4, message({ room: text(1), sequence: uint(2), incarnation: optional(text(3)) })),
  }),
});
