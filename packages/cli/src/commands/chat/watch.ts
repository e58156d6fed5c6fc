// The command `grp chat watch`, which prints the messages of a room as they arrive. With `--talk`, it also sends
// messages, from one of two sources:
// - If stdin is a terminal, a line editor reads what the user types (`talkTyped`). The command then starts at the
//   user's first unread message, and understands slash commands such as /quit.
// - Otherwise, each line of stdin is sent as it is (`talkPiped`). The command keeps watching after the input has ended.
//
// A room can be deleted while it is being watched, and somebody can then create a public room of the same name.
// Messages meant for the old room must not end up there. The command therefore "pins" the room: it fetches the room's
// incarnation, an id that differs between rooms of the same name, and passes it along with every message. The servers
// reject the message if that room no longer exists.
//
// The messages of a room have increasing sequence numbers. The servers keep a "read mark" for each member, the number
// up to which that member has read, and the command advances it as it prints (`createReadMarker`). A "direct"
// conversation, with one other person, is addressed like a room whose name is `@` and that person's name.
import { setTimeout as sleep } from 'node:timers/promises';
import type { ChatClient, ChatMessage } from '@grp/chat';
import { sanitizeText, type GrpError } from '@grp/core';
import { anySignal } from '@grp/core/internal';
import { command } from '../../frame/base.ts';
import { argument, toggle, whole } from '../../frame/flags.ts';
import { pipedLines, type PipedLinesOptions } from '../../frame/input.ts';
import { openLineEditor, type LineEditor } from '../../frame/line-editor.ts';
import { outputClosed } from '../../frame/pipes.ts';
import {
  ChatCommand,
  isMissingRoom,
  messageFields,
  messageText,
  sessionFlags,
  suggestedCommand,
  warn,
} from './base.ts';

const markEveryMs = 1_000;
const markTimeoutMs = 1_000;

/**
 * Tells the servers how far the user has read. Call `saw` for each message that is shown, and `flush` before exiting.
 * Updates are sent at most once a second, because each one is a Raft log entry, and failures are ignored.
 */
function createReadMarker(client: ChatClient, room: string) {
  // The sequence numbers of the last message shown, and of the last one reported to the servers.
  let seen = 0;
  let marked = 0;
  // Only members of a room have a read mark. After the servers have refused an update, the updates stop until the user
  // sends a message.
  let hasMark = true;
  let timer: ReturnType<typeof setTimeout> | undefined;
  const flush = async (): Promise<void> => {
    clearTimeout(timer);
    timer = undefined;
    if (!hasMark || seen === marked) return;
    marked = seen;
    await client.markRead(room, seen, { timeoutMs: markTimeoutMs }).catch(({ code }: { readonly code?: string }) => {
      if (code === 'CHAT_ROOM_DENIED') hasMark = false;
    });
  };
  const saw = (sequence: number, isOwn: boolean): void => {
    hasMark ||= isOwn; // sending a message makes the user a member
    seen = sequence;
    timer ??= setTimeout(() => void flush(), markEveryMs);
  };
  return { saw, flush };
}

/** The size of the longest message that the servers accept. */
const lineBytesMax = 4_096;

/** What `--talk` needs in order to send messages to a room. */
interface Talk {
  readonly client: ChatClient;
  readonly room: string;
  /** Returns the room's incarnation. See `pinRoom`. */
  readonly pin: () => Promise<string | undefined>;
  /** Called when a message is rejected because the room has been deleted. */
  readonly onGone: (cause: unknown) => void;
  /** Returns the full command line for `grp chat WORDS` on the same chat, to suggest to the user. */
  readonly suggest: (words: string) => string;
  /** Aborts when the command ends. */
  readonly signal: AbortSignal;
  /** Shows the user that a line was not sent, or may not have been. Later lines are still sent. */
  readonly onRefused: (text: string) => void;
}

/** Sends one line. Failures are reported through `onRefused` instead of being thrown. */
async function sendLine({ client, room, pin, signal, onRefused, onGone }: Talk, text: string): Promise<void> {
  if (text === '') return;
  try {
    await client.send(room, text, { incarnation: await pin() });
  } catch (cause) {
    if (signal.aborted) return;
    const { code, kind, message } = cause as GrpError;
    const isGone = code === 'CHAT_ROOM_UNKNOWN';
    // These errors are definite rejections. After any other, such as a timeout, the message may have been stored.
    const verdict = ['usage', 'denied', 'not-found'].includes(kind) ? 'Not sent' : 'Possibly not sent';
    onRefused(`${isGone ? '' : `${sanitizeText(message)}\n`}${verdict}: ${printableLine(text)}`);
    if (isGone) onGone(cause);
  }
}

function printableLine(text: string): string {
  return sanitizeText(text, { lengthMax: lineBytesMax });
}

/**
 * Sends the lines of stdin, in order.
 * @param onBacklog is told whether there is input that has been read but not yet sent
 * @throws GrpError TEXT_ENCODING, TEXT_LINE_TOO_LONG
 */
async function talkPiped(talk: Talk, onBacklog: (hasBacklog: boolean) => void): Promise<void> {
  talk.signal.addEventListener('abort', () => void process.stdin.destroy(), { once: true });
  try {
    for await (const text of pipedTexts({ signal: talk.signal, onBacklog })) await sendLine(talk, text);
  } catch (cause) {
    if (!talk.signal.aborted) throw cause;
  }
}

/** The quit commands that people know from other chat programs. If they are pasted or piped, they are sent as text. */
const quitCommands: readonly string[] = ['/quit', '/exit', '!q'];

const helpText = `/help   shows this list
/quit   leaves, as do /exit, !q and Ctrl-D
//TEXT  sends /TEXT
To write to one person, leave and run:`;

/** Interprets a typed line. Returns a `text` to send, a `note` to show to the user, or `end` to quit. */
function parseTyped(
  line: string,
  suggest: Talk['suggest'],
): { readonly text: string } | { readonly note: string } | 'end' {
  const trimmed = line.trim();
  if (quitCommands.includes(trimmed)) return 'end';
  if (!trimmed.startsWith('/')) return { text: line };
  if (trimmed.startsWith('//')) return { text: line.replace('/', '') };
  if (trimmed === '/help') return { note: `${helpText} ${suggest('watch @NAME --talk')}` };
  return {
    note: `Unknown command. /help lists the commands, and // writes a slash.\nNot sent: ${printableLine(line)}`,
  };
}

/**
 * Opens a line editor on `output`, and sends what the user types. `output` is stderr if stdout is redirected or carries
 * JSON.
 */
function talkTyped(talk: Omit<Talk, 'onRefused'>, output: NodeJS.WriteStream, onEnd: () => void): LineEditor {
  // The text that is in flight, or '' if there is none.
  let sending = '';
  const onRefused = (report: string): void => {
    sending = '';
    editor.print(report);
  };
  const editor: LineEditor = openLineEditor({
    input: process.stdin,
    output,
    prompt: () => `${sending === '' ? '' : '[sending] '}${sanitizeText(talk.room)}> `,
    // If messages are printed on the same stream, erase the typed line, because it comes back as a message.
    stays: () => output !== process.stdout,
    async onLine(text, { isPasted }) {
      if (talk.signal.aborted) return editor.print(`Not sent: ${printableLine(text)}`);
      const entered = isPasted ? { text } : parseTyped(text, talk.suggest);
      if (entered === 'end') return onEnd();
      if ('note' in entered) return editor.print(entered.note);

      sending = entered.text;
      await sendLine({ ...talk, onRefused }, sending);
      sending = '';
    },
    onEnd,
  });
  const reportUnconfirmedLine = (): void => {
    if (sending !== '') editor.print(`Possibly not sent: ${printableLine(sending)}`);
  };
  talk.signal.addEventListener('abort', reportUnconfirmedLine, { once: true });
  return editor;
}

/** How often `announceDirect` polls. */
const directCheckMs = 5_000;

/** Polls for unread direct messages from other people, and announces them, until the command ends. */
async function announceDirect(
  { client, room, signal, suggest }: Omit<Talk, 'onRefused'>,
  editor: LineEditor,
): Promise<void> {
  // The last sequence number that was announced, for each conversation.
  const announced = new Map<string, number>();
  while (!signal.aborted) {
    // Ignore errors here. If a problem persists, the watch of the room reports it.
    for (const { name, unread, lastSequence: last } of await client.unread({ signal }).catch(() => [])) {
      if (!name.startsWith('@') || name.toLowerCase() === room.toLowerCase() || announced.get(name) === last) continue;
      announced.set(name, last);
      editor.print(`${unread} unread from ${sanitizeText(name.slice(1))}. To read: ${suggest(`history ${name}`)}`);
    }
    await sleep(directCheckMs, undefined, { signal }).catch(() => {});
  }
}

/**
 * Yields the non-empty lines of stdin.
 * @throws GrpError TEXT_ENCODING, TEXT_LINE_TOO_LONG
 */
export async function* pipedTexts(options?: Partial<PipedLinesOptions>): AsyncGenerator<string, void> {
  for await (const { text } of pipedLines(process.stdin, { ...options, lineBytesMax })) if (text !== '') yield text;
}

/** An interactive `--talk` starts by showing at most this many unread messages. */
const unreadShownMax = 1_000;

/**
 * Decides where to start watching. The command shows the messages whose sequence number is greater than `after`.
 * `leftOutFrom` is set if `unreadShownMax` leaves out older unread messages, and says where these begin.
 * @param afterFlag the value of `--after`, which takes precedence
 * @param showsUnread whether to start at the first unread message, instead of showing only new messages
 */
async function readingStart(
  client: ChatClient,
  room: string,
  afterFlag: number | undefined,
  showsUnread: boolean,
): Promise<{ readonly after: number; readonly leftOutFrom?: number }> {
  if (afterFlag !== undefined) return { after: afterFlag };
  const last = (await client.history(room, { limit: 1 })).at(-1)?.sequence ?? 0;
  const read = (showsUnread ? await client.lastRead(room) : undefined) ?? last;
  if (last - read <= unreadShownMax) return { after: read };

  // A restore skips sequence numbers, so only the messages themselves tell how many are unread.
  const newest = await client.history(room, { limit: unreadShownMax + 1 });
  const after = newest.length > unreadShownMax ? (newest[0]?.sequence ?? 0) : 0;
  return after > read ? { after, leftOutFrom: read + 1 } : { after: read };
}

/** Tells the user which account they write as, and warns if the room does not exist. */
async function greet(
  grp: ChatCommand,
  client: ChatClient,
  {
    name,
    room,
    incarnation,
  }: { readonly name: string; readonly room: string; readonly incarnation: string | undefined },
): Promise<void> {
  const leaving = process.stdin.isTTY ? ' /quit or Ctrl-D leaves. /help lists the commands.' : '';
  grp.say(`You write as ${sanitizeText(name)}.${leaving}`);
  if (incarnation === undefined && !/^#?general$/.test(room) && (await isMissingRoom(client, room))) {
    warn(`The room ${sanitizeText(room)} does not exist, so it takes no messages. Join it or create it first.`);
  }
}

/**
 * Returns a function that gives the incarnation of the room. While the room does not exist, each call asks the servers
 * again and gives undefined. The first incarnation that is found is kept for good. For a direct conversation (`@name`),
 * the function always gives undefined.
 */
function pinRoom(client: ChatClient, room: string): () => Promise<string | undefined> {
  let incarnation: string | undefined;
  let isKnown = room.startsWith('@');
  return async () => {
    if (isKnown) return incarnation;
    // `identity` asks for `incarnation` and `createdAt`. The latter is 0 while the room does not exist.
    const details = await client.describeRoom(room, { identity: true });
    isKnown ||= details.createdAt !== 0;
    incarnation ??= details.incarnation;
    return incarnation;
  };
}

/** Ends the command on an interrupt, or from within: by `stop`, as after /quit, or by `fail`. */
class Ending {
  readonly signal: AbortSignal;
  readonly #stopped = new AbortController();
  #failure: unknown;

  constructor(interrupted: AbortSignal) {
    this.signal = anySignal([interrupted, this.#stopped.signal]);
  }

  readonly stop = (): void => this.#stopped.abort();

  readonly fail = (cause: unknown): void => {
    this.#failure = cause;
    this.stop();
  };

  throwIfFailed(): void {
    if (this.#failure !== undefined) throw this.#failure;
  }
}

/** The source of the messages that the command sends. It has none without `--talk`. */
type Input =
  | { readonly mode: 'none' }
  | { readonly mode: 'typed'; readonly editor: LineEditor }
  | { readonly mode: 'piped'; hasUnsentLines: boolean };

function inputModeOf(talks: boolean): Input['mode'] {
  if (!talks) return 'none';
  return process.stdin.isTTY ? 'typed' : 'piped';
}

/** Whether a person reads stdout: it is a terminal, and does not carry JSON. */
function isStdoutScreen(grp: ChatCommand): boolean {
  return process.stdout.isTTY && !grp.jsonEnabled();
}

/** Starts to send the lines of stdin, unless `mode` is `none`. */
function startInput(grp: ChatCommand, mode: Input['mode'], talk: Omit<Talk, 'onRefused'>, ending: Ending): Input {
  if (mode === 'none') return { mode };
  if (mode === 'typed') {
    const editor = talkTyped(talk, isStdoutScreen(grp) ? process.stdout : process.stderr, ending.stop);
    void announceDirect(talk, editor);
    return { mode, editor };
  }

  // If the command has already been interrupted, none of the input will be sent.
  const input = { mode, hasUnsentLines: talk.signal.aborted };
  // After the last line has been sent, keep watching until stdout is closed.
  talkPiped({ ...talk, onRefused: warn }, (hasBacklog) => {
    input.hasUnsentLines = hasBacklog;
  })
    .then(() => outputClosed)
    .then(ending.stop, ending.fail);
  return input;
}

/** Prints a message. On a terminal it keeps its line breaks, and goes through the line editor if there is one. */
function printMessage(grp: ChatCommand, input: Input, message: ChatMessage): void {
  if (grp.jsonEnabled()) return grp.emit({ schema: 'grp.chat.message/1', ...messageFields(message) });
  const isScreen = isStdoutScreen(grp);
  const printer = isScreen && input.mode === 'typed' ? input.editor : grp;
  printer.print(messageText(message, grp.colours, { lines: isScreen }));
}

export const ChatWatch = command(ChatCommand, {
  summary: 'Show new messages of a room until Ctrl-C',
  description: `Shows each message once and in order, even if servers fail. By default, it shows only new messages; use --after to start earlier. With --json, it prints one document per line.
With --talk, it also sends each line that you type or pipe to stdin. In a terminal, --talk first shows your unread messages. Type /help to list the commands, and /quit or Ctrl-D to exit.
Exit code 3: the room was deleted. Without --talk and with redirected output, the command instead continues with the next public room of that name.`,
  examples: {
    'Read and send messages': 'grp chat watch general --talk',
    "Print the room's first hundred messages, and then exit": 'grp chat watch general --after 0 --count 100 --json',
  },
  args: { room: argument('name of a room, or @NAME for direct messages') },
  flags: {
    ...sessionFlags,
    after: whole('start after the message with this number', 0, Number.MAX_SAFE_INTEGER),
    count: whole('stop after this many messages', 1, 1_000_000_000),
    talk: toggle('also send each line of stdin as a message'),
  },
  // The next three fields are defined in frame/traits.ts. The command may fail over to another node.
  oneNode: false,
  // If stdout is closed, the command can normally exit. With piped `--talk`, it must first finish sending its input.
  onlyPrints: ({ flags }) => !flags.talk || process.stdin.isTTY,
  // These flags can also come from `GRP_*` variables or a config file. For `after`, that causes a warning.
  shared: { sets: ['count', 'talk'], selects: ['after'] },
  async run({ args: { room }, flags }) {
    const { signal, markUnfinished } = this.armSignals();
    const suggest = (words: string): string => suggestedCommand(words, flags);
    const mode = inputModeOf(flags.talk);
    await this.withChat(flags, async (client, name) => {
      const pin = pinRoom(client, room);
      // A script that only reads does not pin the room, so it continues with the next public room of the same name.
      const incarnation = flags.talk || process.stdout.isTTY ? await pin() : undefined;
      const { after, leftOutFrom } = await readingStart(client, room, flags.after, mode === 'typed');
      if (flags.talk) await greet(this, client, { name, room, incarnation });
      if (leftOutFrom !== undefined) {
        this.say(`For earlier unread messages: ${suggest(`history ${room} --from ${leftOutFrom}`)}`);
      }

      const mark = createReadMarker(client, room);
      const ending = new Ending(signal);
      const talk = { client, room, pin, signal: ending.signal, onGone: ending.fail, suggest };
      const input = startInput(this, mode, talk, ending);
      let shownCount = 0;
      try {
        for await (const message of client.watch(room, { after, incarnation, signal: ending.signal })) {
          printMessage(this, input, message);
          mark.saw(message.sequence, message.from.toLowerCase() === name.toLowerCase());
          // The first message proves that the room exists, so pin it now. If this fails, `sendLine` tries again.
          if (flags.talk && shownCount === 0) void pin().catch(() => {});
          if (++shownCount === flags.count) break;
        }
      } finally {
        ending.stop();
        if (input.mode === 'typed') input.editor.close();
      }

      // If a signal has cut the work short, exit with that signal's code.
      if ((input.mode === 'piped' && input.hasUnsentLines) || shownCount < (flags.count ?? 0)) markUnfinished();
      await mark.flush();
      ending.throwIfFailed();
    });
  },
});
