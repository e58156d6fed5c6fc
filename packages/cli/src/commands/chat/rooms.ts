// The `grp chat` commands that manage rooms, their members and their messages. index.ts adds them to the other chat
// commands.
//
// Most of them act as the logged-in user, through `ChatCommand` (base.ts). `close-room` and `retention` are for
// operators, and send their request to the HTTP API of the chat's Raft leader instead.
//
// Besides its help and flags, a command declares "traits" for the common code (frame/traits.ts):
// - `oneNode: false` lets the command fail over to another node.
// - `shared` lists the flags that can also come from `GRP_*` variables or a config file. If a flag in `deletes` gets
//   its value that way, the command warns before it acts.
import type { ChatClient } from '@grp/chat';
import { sanitizeText } from '@grp/core';
import type { chatApi } from '@grp/node/api';
import type { ResponseOf } from '../../client/http-client.ts';
import {
  ChatCommand,
  isMissingRoom,
  messageFields,
  messageText,
  warnOfNewRoom,
  sessionFlags,
  timeoutMsDefault,
} from './base.ts';
import { command, GrpCommand } from '../../frame/base.ts';
import { usageError } from '../../frame/errors.ts';
import { argument, optionalArgument, toggle, whole } from '../../frame/flags.ts';
import { document } from '../../frame/output.ts';
import { parseWhole } from '../../frame/values.ts';

const roomArgument = argument('name of the room');

interface RoomChange {
  readonly summary: string;
  readonly description: string;
  /** The success message, which is printed after the name of the room. For example, "is deleted". */
  readonly done: string;
  readonly change: (client: ChatClient, room: string) => Promise<void>;
}

/** Builds a command that takes the name of a room and applies `change` to it. */
function roomCommand(id: string, { summary, description, done, change }: RoomChange) {
  return command(ChatCommand, {
    summary,
    description,
    examples: { 'For the room "plans"': `grp chat ${id} plans`, 'In a script': `grp chat ${id} plans --json` },
    args: { room: roomArgument },
    flags: sessionFlags,
    oneNode: false,
    async run({ args: { room }, flags }) {
      await this.withChat(flags, (client) => change(client, room));
      return this.show(document(`grp.chat.${id}/1`, { room }), () => `${sanitizeText(room)} ${done}.`);
    },
  });
}

/** Builds a command with which a room's owner adds or removes a member. */
function memberCommand(id: string, method: 'addMember' | 'removeMember', summary: string, description: string) {
  return command(ChatCommand, {
    summary,
    description,
    examples: {
      'For the account "bob" and the room "plans"': `grp chat ${id} plans bob`,
      'In a script': `grp chat ${id} plans bob --json`,
    },
    args: { room: roomArgument, name: argument('name of the account') },
    flags: sessionFlags,
    oneNode: false,
    async run({ args: { room, name }, flags }) {
      await this.withChat(flags, (client) => client[method](room, name));
      return this.show(document(`grp.chat.${id}/1`, { room, name }), () =>
        sanitizeText(`${name} is ${method === 'addMember' ? 'now' : 'no longer'} in ${room}.`),
      );
    },
  });
}

/**
 * How long messages are kept. `days` applies to all rooms, and 0 means forever. `rooms` lists the rooms that have a
 * limit of their own. For these, the shorter of the two limits applies.
 */
type Retention = Omit<ResponseOf<typeof chatApi.retention>, 'schema'>;

function retentionText({ days, rooms }: Retention): string {
  const after = (count: number): string => `messages are forgotten after ${count} ${count === 1 ? 'day' : 'days'}`;
  const all = days === 0 ? 'messages stay' : after(days);
  // A global limit of 0 means forever, so it must not count as the shorter one.
  const roomLines = rooms.map((one) => `${sanitizeText(one.room)}: ${after(Math.min(one.days, days || Infinity))}.`);
  return [...roomLines, `All ${roomLines.length === 0 ? '' : 'other '}rooms and conversations: ${all}.`].join('\n');
}

export const roomCommands = {
  'chat:join': command(ChatCommand, {
    summary: 'Join a room, to keep track of your unread messages in it',
    description:
      'If the room does not exist, it is created as a public room. To join a private room, pass an invitation link instead of its name.',
    examples: { 'For the room "plans"': 'grp chat join plans', 'In a script': 'grp chat join plans --json' },
    args: { room: argument('name of the room, or a link from "chat invite"') },
    flags: sessionFlags,
    oneNode: false,
    async run({ args, flags }) {
      // If the argument is an invitation link, this is its token.
      const invitation = /\/invitation\/([\w-]+)$/.exec(args.room)?.[1];
      const room = await this.withChat(flags, async (client) => {
        const { room: wanted } = invitation === undefined ? args : await client.findInvitation(invitation);
        const isNew = invitation === undefined && (await isMissingRoom(client, wanted));
        await client.join(wanted, { invitation });
        if (isNew) warnOfNewRoom(wanted);
        return wanted;
      });
      return this.show(document('grp.chat.join/1', { room }), () => `${sanitizeText(room)} is one of your rooms.`);
    },
  }),
  'chat:leave': command(ChatCommand, {
    summary: 'Leave a room of the chat',
    description:
      'A private room is deleted once it has no members and no invitations left. Its last member therefore needs --force to leave.',
    examples: {
      'For the room "plans"': 'grp chat leave plans',
      'Leave a private room as its last member': 'grp chat leave plans --force --json',
    },
    args: { room: roomArgument },
    flags: { ...sessionFlags, force: toggle('leave even if you are the last member of a private room') },
    oneNode: false,
    shared: { deletes: ['force'] },
    async run({ args: { room }, flags }) {
      await this.withChat(flags, async (client) => {
        const { invitedOnly, members } = await client.describeRoom(room);
        if (invitedOnly && members.length === 1 && !flags.force) {
          throw usageError(
            `You are the last member of ${sanitizeText(room)}, so it would be deleted. Add --force to leave it.`,
          );
        }
        await client.leave(room);
      });
      return this.show(document('grp.chat.leave/1', { room }), () => `You have left ${sanitizeText(room)}.`);
    },
  }),
  'chat:create-room': roomCommand('create-room', {
    summary: 'Create a private room',
    description:
      'You own the new room, and can add people with "chat add-member". Exit code 6: a room with this name already exists.',
    done: 'is created, and only you are in it',
    change: (client, room) => client.createRoom(room),
  }),
  'chat:delete-room': roomCommand('delete-room', {
    summary: 'Delete a room that you own, with its messages',
    description: 'The owner of a room is the member who has been in it longest. Exit code 4: you are not the owner.',
    done: 'is deleted',
    change: (client, room) => client.deleteRoom(room),
  }),
  'chat:close-room': command(GrpCommand, {
    summary: "Delete somebody's room, with its messages",
    description:
      "This command is for operators, and uses a node's HTTP API instead of a chat login. The room's name can be used again afterwards.",
    examples: {
      'Through the node on this host': 'grp chat close-room plans',
      'Through a node on another host': 'grp chat close-room plans --node 10.0.0.1:7953 --token-file token --json',
    },
    args: { room: roomArgument },
    oneNode: false,
    async run({ args: { room }, flags }) {
      const { timeout: timeoutMs = timeoutMsDefault } = flags;
      const options = { isRepeatable: false, timeoutMs, group: 'chat' };
      const { chatApi } = await import('@grp/chat-server/api');
      await this.askLeader(flags, (client) => client.ask(chatApi.closeRoom, { room }, { timeoutMs }), options);
      return this.show(document('grp.chat.close-room/1', { room }), () => `${sanitizeText(room)} is deleted.`);
    },
  }),
  'chat:retention': command(GrpCommand, {
    summary: 'Show or set how many days messages are kept',
    description: `This command is for operators, and uses a node's HTTP API instead of a chat login.
By default, messages are kept forever. When you set --days, older messages are deleted immediately and permanently. If both a room and the whole chat have a limit, the shorter limit applies.`,
    examples: {
      'For all rooms and conversations': 'grp chat retention --days 365',
      'For one room': 'grp chat retention alerts --days 7',
      'Show the current limits': 'grp chat retention --json',
    },
    args: { room: optionalArgument('name of the room (default: all rooms and conversations)') },
    flags: { days: whole('delete messages after this many days; 0 means no limit', 0, 36_500) },
    oneNode: false,
    shared: { deletes: ['days'] },
    async run({ args: { room }, flags }) {
      const { timeout: timeoutMs = timeoutMsDefault } = flags;
      const { chatApi } = await import('@grp/chat-server/api');
      const { days, rooms } = await this.askLeader(
        flags,
        (client) =>
          flags.days === undefined
            ? client.ask(chatApi.retention, {})
            : client.ask(chatApi.setRetention, { room, days: flags.days }, { timeoutMs }),
        { isRepeatable: true, timeoutMs, group: 'chat' },
      );
      return this.show(document('grp.chat.retention/1', { days, rooms }), () => retentionText({ days, rooms }));
    },
  }),
  'chat:members': command(ChatCommand, {
    summary: 'List the people in a room, and its invitation links',
    description: 'The first member in the list owns the room.',
    examples: {
      'List the members of the room "general"': 'grp chat members general',
      'For a script': 'grp chat members general --json',
    },
    args: { room: roomArgument },
    flags: sessionFlags,
    oneNode: false,
    async run({ args: { room }, flags }) {
      // `describeRoom` returns only the first 1,000 members, so fetch the full list separately.
      const { invitedOnly, members, ...details } = await this.withChat(flags, async (client) => ({
        ...(await client.describeRoom(room)),
        members: await client.members(room),
      }));
      const invitations = details.invitations.map(({ id, from, expiresAt }) => {
        // 8.64e15 is the latest time that a `Date` can represent. `toISOString` would throw for a later one.
        return { id, from, expiresAt: new Date(Math.min(expiresAt, 8.64e15)).toISOString() };
      });
      const links = invitations.map(({ id, from, expiresAt }) => `invitation ${id} from ${from}, until ${expiresAt}`);
      return this.show(
        document('grp.chat.members/1', { room, invitedOnly, members, invitations }),
        () => [...members, ...links].map((line) => sanitizeText(line)).join('\n') || 'None.',
      );
    },
  }),
  'chat:add-member': memberCommand(
    'add-member',
    'addMember',
    'Add somebody to a private room',
    'You must own the room. The new member can read all its messages.',
  ),
  'chat:remove-member': memberCommand(
    'remove-member',
    'removeMember',
    'Remove somebody from a private room',
    'You must own the room. All invitation links to the room are revoked as well.',
  ),
  'chat:uninvite': command(ChatCommand, {
    summary: 'Revoke an invitation link',
    description: 'You can revoke the links that you created, and any link to a private room that you own.',
    examples: {
      'With an id from "chat members"': 'grp chat uninvite ID',
      'In a script': 'grp chat uninvite ID --json',
    },
    args: { id: argument('id of the invitation, from "chat members"') },
    flags: sessionFlags,
    oneNode: false,
    async run({ args: { id }, flags }) {
      await this.withChat(flags, (client) => client.uninvite(id));
      return this.show(document('grp.chat.uninvite/1', { id }), () => 'The link has ended.');
    },
  }),
  'chat:delete-message': command(ChatCommand, {
    summary: 'Delete one of your messages',
    description: 'Its text is removed for everybody. "chat history" shows the numbers of the messages.',
    examples: {
      'Message 12 of a room': 'grp chat delete-message general 12',
      'In a script': 'grp chat delete-message @bob 3 --json',
    },
    args: {
      room: argument('name of a room, or @NAME for direct messages'),
      sequence: argument('number of the message'),
    },
    flags: sessionFlags,
    oneNode: false,
    async run({ args, flags }) {
      const [room, sequence] = [args.room, parseWhole(args.sequence, 1, Number.MAX_SAFE_INTEGER)];
      await this.withChat(flags, (client) => client.deleteMessage(room, sequence));
      return this.show(
        document('grp.chat.delete-message/1', { room, sequence }),
        () => `Message ${sequence} is deleted.`,
      );
    },
  }),
  'chat:search': command(ChatCommand, {
    summary: 'Find messages in all rooms that you can read',
    description: 'Shows the newest 100 messages that contain all the words.',
    examples: {
      'Find messages that contain both words': 'grp chat search invoice march',
      'For a script': 'grp chat search invoice --json',
    },
    args: { words: argument('the words to find') },
    usage: 'chat search WORDS... [FLAGS]',
    // Accept any number of words. `argv` has all of them.
    strict: false,
    flags: sessionFlags,
    oneNode: false,
    async run({ argv, flags }) {
      const { messages, more } = await this.withChat(flags, (client) => client.search(argv.join(' ')));
      const lines = messages.map((message) => `${sanitizeText(message.room)}  ${messageText(message, this.colours)}`);
      if (more) lines.push('There are more: add a word to find older messages.');
      return this.show(
        document('grp.chat.search/1', { messages: messages.map((message) => messageFields(message)), more }),
        () => lines.join('\n') || 'No message has these words.',
      );
    },
  }),
};
