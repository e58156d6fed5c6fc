// The table of all `grp chat` commands. This file defines those for accounts, messages, invitations, export and import.
// The commands for rooms are in rooms.ts, and `chat watch` is in watch.ts.
//
// There are two kinds of command:
// - Commands for chat users are built on `ChatCommand` (base.ts). They connect to the chat servers, usually with the
//   session that `chat login` has saved.
// - Commands for operators, such as `create-account` and `export`, are built on `GrpCommand` and need no chat account.
//   They use a node's HTTP API, or work on local files.
//
// Besides its help and flags, a command declares "traits" for the common code (frame/traits.ts):
// - `oneNode: false` lets the command fail over to another node.
// - `shared` lists the flags that can also come from `GRP_*` variables or a config file. Such a value is used silently
//   for a flag in `sets`, and with a warning for a flag in `selects` or `deletes`.
// - `onlyPrints` lets the command exit when stdout is closed.
import { randomBytes } from 'node:crypto';
import { sanitizeText } from '@grp/core';
import { defined, isLoopback, parseAddress } from '@grp/core/internal';
import type { ChatClient, ChatRoom } from '@grp/chat';
import type { chatApi, Terminal } from '@grp/node/api';
import { Args } from '@oclif/core';
import type { ResponseOf } from '../../client/http-client.ts';
import { cliError, usageError } from '../../frame/errors.ts';
import { readStdin } from '../../frame/input.ts';
import { document, jsonText } from '../../frame/output.ts';
import { command, dirOf, GrpCommand } from '../../frame/base.ts';
import { text, argument, toggle, optionalArgument, verbatim, whole } from '../../frame/flags.ts';
import { openBackupTarget, transfer } from '../../frame/transfer.ts';
import {
  ChatCommand,
  chatFlags,
  isMissingRoom,
  messageFields,
  messageText,
  reportOf,
  sessionFlags,
  suggestedCommand,
  timeoutMsDefault,
  warnOfNewRoom,
} from './base.ts';
import { fingerprintsOf } from './fingerprints.ts';
import { linkOf, parseLink } from './links.ts';
import { findLogin, forgetLogins, keepLogins } from './logins.ts';
import { roomCommands } from './rooms.ts';
import { ChatWatch, pipedTexts } from './watch.ts';
import { nextStepsText } from '../raft/index.ts';

interface PasswordPrompt {
  readonly message: string;
  /** True for a new password. It is asked for twice, because the user cannot see a typo. */
  readonly isNew?: boolean;
}

/**
 * Reads one password for each prompt, either from the first lines of stdin or from the terminal with masked input.
 * @throws GrpError CHAT_PASSWORD_NEEDED if a line is missing or there is no terminal, CHAT_PASSWORDS_DIFFER,
 *   TEXT_ENCODING
 */
async function readPasswords(fromStdin: boolean, prompts: readonly PasswordPrompt[]): Promise<readonly string[]> {
  if (fromStdin) {
    const lines = (await readStdin()).split('\n').slice(0, prompts.length);
    if (lines.length < prompts.length || lines.includes('')) throw cliError('CHAT_PASSWORD_NEEDED');
    return lines;
  }
  if (!process.stdin.isTTY) throw cliError('CHAT_PASSWORD_NEEDED');
  const { default: prompt } = await import('@inquirer/password');
  // The prompts go to stderr, so that stdout has only data.
  const ask = (message: string): Promise<string> => prompt({ message, mask: '•' }, { output: process.stderr });
  const passwords: string[] = [];
  for (const { message, isNew = false } of prompts) {
    const password = await ask(message);
    if (isNew && (await ask(`${message}, again`)) !== password) throw cliError('CHAT_PASSWORDS_DIFFER');
    passwords.push(password);
  }
  return passwords;
}

function roomsText(rooms: readonly ChatRoom[], { table }: Terminal): string {
  if (rooms.length === 0) return 'None.';
  return table(rooms, [
    { title: 'ROOM', text: ({ name }) => name },
    // Messages are numbered from 1. Those up to the number `forgotten` were removed, for example because of their age.
    {
      title: 'MESSAGES',
      text: ({ lastSequence, forgotten = 0, skipped = 0 }) => String(lastSequence - forgotten - skipped),
      align: 'right',
    },
    { title: 'UNREAD', text: ({ unread }) => String(unread), align: 'right' },
    { title: 'MEMBERS', text: ({ members }) => String(members), align: 'right' },
    { title: 'JOINED', text: ({ joined }) => (joined ? 'yes' : '') },
  ]);
}

/** The response to `close-account`. */
type ClosedAccount = ResponseOf<typeof chatApi.closeAccount>;

/** Lists the invitation links that still work after an account was closed. The response may have only some of them. */
function openLinksText(
  name: string,
  { invitations = [], invitationCount = 0 }: Pick<ClosedAccount, 'invitations' | 'invitationCount'>,
): string {
  const lines = [
    `These links still work. If ${name} knows one, its author can end it with: grp chat uninvite ID`,
    ...invitations.map(({ id, room, from }) => `  ${id} to ${room}, from ${from}`),
  ];
  if (invitationCount > invitations.length) {
    lines.push(`  and ${invitationCount - invitations.length} more: see "grp chat members ROOM"`);
  }
  return lines.map((line) => sanitizeText(line)).join('\n');
}

/** Returns the address of a chat server for an invitation link, preferably one that other hosts can reach. */
async function serverForGuests(client: ChatClient): Promise<string> {
  const servers = await client.servers();
  const server = servers.find((one) => !isLoopback(parseAddress(one).host)) ?? servers[0];
  if (server !== undefined) return server;
  throw usageError('The chat names neither a web page nor a server.', 'Add --page https://chat.example.org');
}

const passwordFlag = { 'password-stdin': toggle('read the password from the first line of stdin') };

const exportTimeoutMs = 120_000;
/** `chat export` buffers about this much output for each write. */
const writeBytes = 65_536;

const ChatExport = command(GrpCommand, {
  summary: 'Export accounts, rooms and messages as JSON Lines',
  description: `The file has one JSON object per line, and contains everything that was acknowledged before the command started. It includes private messages and password hashes, so only you can read it. Messages from deleted accounts are marked with the field "accountDeleted".

To start a new chat from the file, run: grp chat import FILE
For backups, use "raft backup" instead. It is faster, and people stay logged in after a restore.`,
  examples: {
    'Export the running chat': 'grp chat export chat.jsonl',
    'Search the messages in a backup': 'grp chat export - --backup chat.backup --without-hashes | grep invoice',
  },
  args: { file: argument('file to write, or - for stdout') },
  flags: {
    backup: verbatim('export this file from "raft backup" instead of the running chat', 'FILE'),
    'without-hashes': toggle('leave out password hashes; nobody can log in after an import'),
  },
  oneNode: false,
  shared: { selects: ['without-hashes', 'backup'] },
  async run({ args, flags }) {
    if (args.file === '-' && this.jsonEnabled()) throw cliError('DFS_STDOUT_TAKEN');
    const { chatLines } = await import('@grp/node');
    const { backupParts, readBackup } = await import('@grp/node/internal');
    const { backup, 'without-hashes': withoutHashes } = flags;
    // Error messages use this as the name of the backup that is being read.
    const file = backup ?? 'of the chat';
    // The message and the hint to show after Ctrl-C.
    const leftover = () => ['nothing was exported', 'The chat did not change. Run the command again.'] as const;
    const { result, path } = await transfer(
      this,
      { label: args.file, open: () => openBackupTarget(args.file), leftover },
      async ({ signal, write }) => {
        // A running chat is exported by downloading a backup of its Raft group and converting that.
        const download = async (): Promise<AsyncIterable<Uint8Array>> =>
          (await this.client(flags, exportTimeoutMs)).download('/v1/raft/backup?group=chat', { signal });
        const parts = backup === undefined ? backupParts(await download(), file) : readBackup(backup);

        let lastLine: object = {};
        let buffered = '';
        for await (const line of chatLines(parts, { file, passwords: !withoutHashes })) {
          signal.throwIfAborted();
          lastLine = line;
          buffered += `${jsonText(line)}\n`;
          if (buffered.length < writeBytes) continue;
          await write(Buffer.from(buffered));
          buffered = '';
        }
        await write(Buffer.from(buffered));
        // The last line of an export has the totals.
        return lastLine as { readonly accounts: number; readonly rooms: number; readonly messages: number };
      },
    );
    if (args.file === '-') return undefined;
    const { accounts, rooms, messages } = result;
    return this.show(
      document('grp.chat.export-done/1', { path, accounts, rooms, messages }),
      () => `${path}: ${accounts} accounts, ${rooms} rooms, ${messages} messages.`,
    );
  },
});

const ChatImport = command(GrpCommand, {
  summary: 'Start a new chat from a file that "chat export" wrote',
  description: `Writes the rooms and the messages, with their authors and times, into the empty data directory of one server. Start that server afterwards, and let the other servers join it with empty data directories.
People log in with their old passwords. An account without a password hash is imported as a deleted account. Its messages are kept, and nobody can register its name again, because permissions are tied to names.`,
  examples: {
    'Import a file; the output shows the command to run next':
      'grp chat import chat.jsonl --data-dir /var/lib/grp --name server1',
    'In a script': 'grp chat import chat.jsonl --data-dir data1 --name server1 --json',
  },
  args: { file: argument('a file that "chat export" wrote') },
  flags: {
    'data-dir': verbatim('data directory of the first server of the new chat', 'DIR'),
    name: text('name of the first server of the new chat', 'NAME'),
  },
  oneNode: false,
  shared: { sets: ['data-dir', 'name'] },
  async run({ args, flags }) {
    const { 'data-dir': dataDir, name } = flags;
    if (dataDir === undefined || name === undefined) throw cliError('RECOVERY_FIRST_SERVER_NEEDED');
    const { importChat } = await import('@grp/node');
    // `lineage` is a tag that distinguishes the new chat's Raft group from the one that was exported.
    const { accounts, rooms, messages, withoutPassword, lineage } = await importChat({
      file: args.file,
      dataDir,
      name,
    });
    const imported = { dataDir, name, accounts, rooms, messages, withoutPassword, lineage };
    const steps = await nextStepsText({ group: 'chat', name, dataDir });
    return this.show(document('grp.chat.import/1', imported), () =>
      [
        `${dataDir} holds a chat with ${accounts - withoutPassword} accounts, ${rooms} rooms, ${messages} messages.`,
        ...(withoutPassword === 0
          ? []
          : [`${withoutPassword} accounts had no password hash. They are closed, and their names stay reserved.`]),
        steps,
      ].join('\n'),
    );
  },
});

export const chatCommands = {
  ...roomCommands,
  'chat:export': ChatExport,
  'chat:import': ChatImport,
  'chat:register': command(ChatCommand, {
    summary: 'Create an account',
    description:
      "Prompts for a password, or reads it from stdin with --password-stdin. A chat that other hosts can reach needs --invitation, unless you have the cluster key or can read it on a node's host. Exit code 6: the name is already taken.",
    examples: {
      'Asks for a password': 'grp chat register ann',
      'In a script': 'grp chat register ann --password-stdin --json < password',
    },
    args: { name: argument('name of the account: letters, digits, dots, dashes, underscores') },
    flags: {
      ...chatFlags,
      ...passwordFlag,
      invitation: text('link from "chat invite"; the new account also joins the link\'s room', 'LINK'),
    },
    oneNode: false,
    shared: { sets: ['password-stdin', 'invitation'] },
    async run({ args, flags: given }) {
      const link = given.invitation === undefined ? undefined : parseLink(given.invitation);
      const invitation = link?.token;
      // The link says whom to trust, and may name a server, unless the flags do.
      const namesServers = (given.servers ?? given.node ?? given['cluster-config']) !== undefined;
      const flags = {
        ...given,
        fingerprint: given.fingerprint ?? (given['tls-ca'] === undefined ? link?.fingerprints?.slice() : undefined),
        servers: namesServers || link?.server === undefined ? given.servers : [link.server],
      };
      const prompt = { message: 'Password', isNew: true };
      const [password = ''] = await readPasswords(flags['password-stdin'], [prompt]);
      await this.withServers(
        flags,
        async (client) => {
          await client.register(args.name, password, { invitation });
          if (invitation === undefined) return;
          // Joining the room needs a session, so log in briefly. The account has already been created, so a failure
          // here prints a note instead of failing the command.
          try {
            await client.login(args.name, password);
            // The invitation determines the room, so the name is left empty.
            await client.join('', { invitation }).finally(() => client.logout());
          } catch (cause) {
            this.say(
              `${sanitizeText((cause as Error).message)} To enter the room after the login: ${suggestedCommand('join LINK', flags)}`,
            );
          }
        },
        invitation === undefined ? 'register' : 'login',
      );
      return this.show(
        document('grp.chat.register/1', { name: args.name }),
        () => `${sanitizeText(args.name)} is registered. Log in next: ${suggestedCommand(`login ${args.name}`, flags)}`,
      );
    },
  }),
  'chat:login': command(ChatCommand, {
    summary: 'Log in, so that later chat commands use your account',
    description:
      'Saves a session in a file that only you can read. The session lasts for thirty days, or until "chat logout". It works from any directory, but a session that is saved in --dir (default: ./.grp) takes precedence. Exit code 4: the name or the password is wrong.',
    examples: {
      'Asks for the password': 'grp chat login ann',
      'In a script': 'grp chat login ann --password-stdin --json < password',
    },
    args: { name: argument('name of the account') },
    flags: { ...chatFlags, ...passwordFlag },
    oneNode: false,
    shared: { sets: ['password-stdin'] },
    async run({ args, flags }) {
      const [password = ''] = await readPasswords(flags['password-stdin'], [{ message: 'Password' }]);
      // `all` has the addresses in use. `kept` has those to save with the login, and is undefined for the cluster of
      // `grp cluster up`. `learnt` is the chat's own list, which keeps the login usable if those servers are replaced.
      await this.withServers(
        flags,
        async (client, { all, kept: servers }) => {
          const token = await client.login(args.name, password);
          const { learnt, storeId, fingerprints = fingerprintsOf(flags) } = await reportOf(client);
          const login = { name: args.name, token, servers, learnt: servers && learnt, storeId, fingerprints };
          await keepLogins(flags.dir, login, all);
        },
        'login',
      );
      return this.show(
        document('grp.chat.login/1', { name: args.name }),
        () => `Logged in as ${sanitizeText(args.name)}.`,
      );
    },
  }),
  'chat:logout': command(ChatCommand, {
    summary: 'Log out of the chat',
    description: 'Ends the session on all servers and deletes it from this host.',
    examples: { 'End the current session': 'grp chat logout', 'In a script': 'grp chat logout --json' },
    flags: sessionFlags,
    oneNode: false,
    async run({ flags }) {
      const login = await findLogin(dirOf(flags), flags.as);
      const name = await this.withChat(flags, (client, account) => client.logout().then(() => account));
      await forgetLogins(dirOf(flags), login);
      return this.show(document('grp.chat.logout/1', { name }), () => `${sanitizeText(name)} is logged out.`);
    },
  }),
  'chat:passwd': command(ChatCommand, {
    summary: 'Change your password',
    description: 'Your other sessions are logged out. Exit code 4: the old password is wrong.',
    examples: {
      'Asks for both passwords': 'grp chat passwd',
      'Read the old and the new password from a file, one per line':
        'grp chat passwd --password-stdin --json < passwords',
    },
    flags: {
      ...sessionFlags,
      'password-stdin': toggle('read the old and the new password from the first two lines of stdin'),
    },
    oneNode: false,
    shared: { sets: ['password-stdin'] },
    async run({ flags }) {
      const prompts = [{ message: 'Password so far' }, { message: 'New password', isNew: true }];
      const [old = '', fresh = ''] = await readPasswords(flags['password-stdin'], prompts);
      const name = await this.withChat(flags, (client, account) =>
        client.changePassword(old, fresh).then(() => account),
      );
      return this.show(
        document('grp.chat.passwd/1', { name }),
        () => `The password of ${sanitizeText(name)} is changed.`,
      );
    },
  }),
  'chat:create-account': command(GrpCommand, {
    summary: 'Create an account for somebody, without an invitation',
    description: `This command is for operators, and uses a node's HTTP API instead of a chat login. It generates a password and prints it.
If the cluster has a key, it also prints the fingerprint that the person needs for "chat login --fingerprint".`,
    examples: {
      'Through the node on this host': 'grp chat create-account ann',
      'Through a node on another host': 'grp chat create-account ann --node 10.0.0.1:7953 --token-file token --json',
    },
    args: { name: argument('name of the account: letters, digits, dots, dashes, underscores') },
    oneNode: false,
    async run({ args: { name }, flags }) {
      const { chatApi } = await import('@grp/chat-server/api');
      const password = randomBytes(12).toString('base64url');
      const { timeout: timeoutMs = timeoutMsDefault } = flags;
      const options = { isRepeatable: false, timeoutMs, group: 'chat' };
      const { fingerprints } = await this.askLeader(
        flags,
        (client) => client.ask(chatApi.createAccount, { name, password }, { timeoutMs }),
        options,
      );
      const fingerprint = fingerprints?.join(',');
      return this.show(document('grp.chat.create-account/1', { name, password, ...defined({ fingerprint }) }), () => {
        const line = `The password of ${sanitizeText(name)}: ${password}`;
        if (fingerprint === undefined) return line;
        const login = sanitizeText(`grp chat login ${name} --node HOST --fingerprint ${fingerprint}`, {
          lengthMax: 4_096,
        });
        return `${line}\nTo log in from another host: ${login}`;
      });
    },
  }),
  'chat:reset-password': command(GrpCommand, {
    summary: 'Reset the password of an account',
    description: `This command is for operators, and uses a node's HTTP API instead of a chat login.
It prints a new password, and ends all sessions of the account. Ask the person to change that password, either with "chat passwd" or by clicking their name on the web page.`,
    examples: {
      'In the local cluster': 'grp chat reset-password ann',
      'Through a node on another host': 'grp chat reset-password ann --node 10.0.0.1 --token-file token --json',
    },
    args: { name: argument('name of the account') },
    oneNode: false,
    async run({ args: { name }, flags }) {
      const { chatApi } = await import('@grp/chat-server/api');
      const password = randomBytes(12).toString('base64url');
      const { timeout: timeoutMs = timeoutMsDefault } = flags;
      await this.askLeader(flags, (client) => client.ask(chatApi.password, { name, password }, { timeoutMs }), {
        isRepeatable: true,
        timeoutMs,
        group: 'chat',
      });
      return this.show(
        document('grp.chat.reset-password/1', { name, password }),
        () => `The new password of ${sanitizeText(name)}: ${password}`,
      );
    },
  }),
  'chat:close-account': command(GrpCommand, {
    summary: "Close somebody's account, with its sessions, invitation links and S3 keys",
    description: `This command is for operators, and uses a node's HTTP API instead of a chat login.
It revokes the invitation links that this person created and the links to their private rooms, and lists the links that still work. Private rooms that have no other members are deleted. Messages elsewhere are kept, and nobody can register the name again.`,
    examples: {
      'Through the node on this host': 'grp chat close-account cleo',
      'Through a node on another host': 'grp chat close-account cleo --node 10.0.0.1:7953 --token-file token --json',
    },
    args: { name: argument('name of the account') },
    oneNode: false,
    async run({ args: { name }, flags }) {
      const { chatApi } = await import('@grp/chat-server/api');
      const { timeout: timeoutMs = timeoutMsDefault } = flags;
      const options = { isRepeatable: false, timeoutMs, group: 'chat' };
      const {
        keysEnded,
        invitations = [],
        invitationCount = 0,
      } = await this.askLeader(flags, (client) => client.ask(chatApi.closeAccount, { name }, { timeoutMs }), options);
      // `keysEnded` is true only if the node confirms that it has revoked the account's S3 keys.
      if (!keysEnded) {
        this.say(
          `If the cluster stores files and @${sanitizeText(name)} has S3 keys, check with "grp dfs keys" that they have ended; "grp dfs revoke" ends one.`,
        );
      }
      if (invitationCount > 0) this.say(openLinksText(name, { invitations, invitationCount }));
      return this.show(
        document('grp.chat.close-account/1', {
          name,
          keysEnded,
          ...(invitationCount > 0 && { invitations, invitationCount }),
        }),
        () => `The account ${sanitizeText(name)} is closed.`,
      );
    },
  }),
  'chat:delete-account': command(ChatCommand, {
    summary: 'Delete your account',
    description:
      'Ends your sessions, and revokes the invitation links to your private rooms. Private rooms that have no other members are deleted. Your messages elsewhere still show your name, and nobody can register that name again.',
    examples: {
      'Asks for the password': 'grp chat delete-account',
      'In a script': 'grp chat delete-account --password-stdin --json < password',
    },
    flags: { ...sessionFlags, ...passwordFlag },
    oneNode: false,
    shared: { sets: ['password-stdin'] },
    async run({ flags }) {
      const [password = ''] = await readPasswords(flags['password-stdin'], [{ message: 'Password' }]);
      const login = await findLogin(dirOf(flags), flags.as);
      const name = await this.withChat(flags, (client, account) => client.deleteAccount(password).then(() => account));
      await forgetLogins(dirOf(flags), login);
      return this.show(
        document('grp.chat.delete-account/1', { name }),
        () => `The account ${sanitizeText(name)} is deleted.`,
      );
    },
  }),
  'chat:users': command(ChatCommand, {
    summary: 'List the accounts of the chat',
    description: 'Lists the accounts in alphabetical order, whether or not they are online.',
    examples: { Everyone: 'grp chat users', 'Only names that start with "a"': "grp chat users 'a*' --json" },
    args: { pattern: optionalArgument('list only matching names; * and ? are wildcards') },
    flags: sessionFlags,
    oneNode: false,
    async run({ args, flags }) {
      const users = await this.withChat(flags, (client) => client.users(args.pattern ?? '*'));
      return this.show(document('grp.chat.users/1', { users }), () =>
        users.map((name) => sanitizeText(name)).join('\n'),
      );
    },
  }),
  'chat:rooms': command(ChatCommand, {
    summary: 'List the rooms and your conversations',
    description:
      'Lists all public rooms, and your private rooms and conversations. To create a room, use "chat join" or "chat create-room". A conversation consists of your direct messages with one person, and only the two of you can see it. The column UNREAD shows how many messages you have not read.',
    examples: {
      'List the rooms with their numbers of unread messages': 'grp chat rooms',
      'For a script': 'grp chat rooms --json',
    },
    flags: sessionFlags,
    oneNode: false,
    async run({ flags }) {
      const rooms = await this.withChat(flags, (client) => client.rooms());
      return this.show(document('grp.chat.rooms/1', { rooms }), () => roomsText(rooms, this.terminal));
    },
  }),
  'chat:send': command(ChatCommand, {
    summary: 'Send a message to a room or a person',
    description: `Returns when a majority of the servers have written the message to disk. The room must exist, unless it is general. If TEXT is -, each line of stdin is sent as a separate message.
Exit code 7: no majority was reached within --timeout (default: 10s). Exit code 5: no server responded.`,
    examples: {
      'To a room': "grp chat send general 'hello everybody'",
      'As one of several accounts that are logged in': "grp chat send general 'hello' --as bob",
      'Each line of a file, to one person': 'grp chat send @bob - --json < lines.txt',
    },
    args: {
      room: argument('name of a room, or @NAME for direct messages'),
      text: Args.string({
        description: 'one or more words, up to 4,096 bytes; - reads lines from stdin',
        required: true,
        ignoreStdin: true,
      }),
    },
    usage: 'chat send ROOM TEXT... [FLAGS]',
    // Accept any number of arguments. `argv` has all of them, starting with the room.
    strict: false,
    flags: sessionFlags,
    oneNode: false,
    async run({ args, argv, flags }) {
      const typed = argv.slice(1).join(' ');
      if (args.text === '-' && typed !== '-') {
        throw usageError(
          'No words may follow -, which reads the messages from stdin.',
          'Put the whole text in quotes.',
        );
      }

      const messages = await this.withChat(flags, async (client) => {
        const sent = [];
        for await (const text of typed === '-' ? pipedTexts() : [typed]) sent.push(await client.send(args.room, text));
        return sent;
      });
      const last = messages.at(-1);
      if (last === undefined) throw usageError('There was nothing on stdin.');
      const from = sanitizeText(last.from);
      return this.show(document('grp.chat.send/1', { ...messageFields(last), count: messages.length }), () =>
        messages.length === 1
          ? `Sent by ${from} as message ${last.sequence}.`
          : `${messages.length} sent by ${from}, the last as message ${last.sequence}.`,
      );
    },
  }),
  'chat:history': command(ChatCommand, {
    summary: 'Show the messages of a room',
    description: `Includes every message that was acknowledged before the command started. The messages shown are marked as read, so "grp chat unread" no longer counts them.
With --local, the server in --node answers from its own replica, and nothing is marked as read. This works without a majority, but the replica may be out of date.`,
    examples: {
      'The last twenty messages': 'grp chat history general --limit 20',
      "Read from the third server's own replica": 'grp chat history general --node n3 --local --json',
    },
    args: { room: argument('name of a room, or @NAME for direct messages') },
    flags: {
      ...sessionFlags,
      limit: whole('show only the latest N messages (default: all)', 1, 1_000_000),
      from: whole('start at the message with this number', 1, Number.MAX_SAFE_INTEGER),
      local: toggle("read from the server's own replica, which may be out of date"),
    },
    oneNode: false,
    onlyPrints: true,
    shared: { sets: ['local'], selects: ['limit', 'from'] },
    async run({ args, flags }) {
      // 0 means no limit, and no starting point.
      const { limit = 0, from = 0, local } = flags;
      const messages = await this.withChat(flags, (client) =>
        client.history(args.room, { limit, from, local, markRead: !local }),
      );
      return this.show(
        document('grp.chat.history/1', {
          room: args.room,
          messages: messages.map((message) => messageFields(message)),
        }),
        () =>
          messages.length === 0
            ? 'Nothing yet.'
            : messages.map((message) => messageText(message, this.colours)).join('\n'),
      );
    },
  }),
  'chat:watch': ChatWatch,
  'chat:invite': command(ChatCommand, {
    summary: 'Create a link that lets people register and join a room',
    description:
      'The link opens a node\'s web page. Until the link expires, anyone who has it can choose a name and a password there, or with "chat register --invitation". Without a web page, the link works only with that command. "chat members" lists the links to a room, and "chat uninvite" revokes a link.',
    examples: {
      'A link that is valid for a week': 'grp chat invite general',
      'A link that is valid for a day, to a web page behind a proxy':
        'grp chat invite general --days 1 --page https://chat.example.org --json',
    },
    args: { room: argument('name of the room') },
    flags: {
      ...sessionFlags,
      days: whole('number of days until the link expires (default: 7)', 1, 365),
      page: text("URL of the web page to link to (default: the node's own page)", 'URL'),
    },
    oneNode: false,
    shared: { sets: ['days', 'page'] },
    async run({ args: { room }, flags }) {
      if (flags.page !== undefined && !URL.canParse(flags.page)) {
        throw usageError('--page is not a URL.', 'Write it like https://chat.example.org');
      }

      const page = flags.page ?? (await this.webPage(flags));
      const expiresAt = Date.now() + (flags.days ?? 7) * 86_400_000;
      const link = await this.withChat(flags, async (client) => {
        const isNew = await isMissingRoom(client, room);
        const place = page === undefined ? await serverForGuests(client) : new URL(page);
        const fingerprints = await client.fingerprints();
        const token = await client.invite(room, expiresAt);
        if (isNew) warnOfNewRoom(room);
        return linkOf(place, token, fingerprints);
      });
      if (page === undefined) {
        this.say(
          `The chat names no web page, so this link is for: grp chat register NAME --invitation 'LINK'\nFor a page behind a proxy, add --page https://chat.example.org`,
        );
      }
      const invitation = { room, link, expiresAt: new Date(expiresAt).toISOString() };
      return this.show(document('grp.chat.invite/1', invitation), () => link);
    },
  }),
  'chat:unread': command(ChatCommand, {
    summary: 'List rooms with unread messages',
    description:
      'A message is marked as read once "chat history" or "chat watch" has shown that message or a later one in the same room.',
    examples: { 'Rooms with new messages': 'grp chat unread', 'For a script': 'grp chat unread --json' },
    flags: sessionFlags,
    oneNode: false,
    async run({ flags }) {
      const rooms = await this.withChat(flags, (client) => client.unread());
      return this.show(document('grp.chat.unread/1', { rooms }), () => roomsText(rooms, this.terminal));
    },
  }),
};
