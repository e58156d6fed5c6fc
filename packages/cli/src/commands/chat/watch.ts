// `grp chat watch`: shows a room, and with `--talk` sends what a person types or a pipe brings.
import { setTimeout as sleep } from 'node:timers/promises';
import type { ChatClient, ChatMessage } from '@grp/chat';
import { sanitizeText, type GrpError } from '@grp/core';
import { anySignal } from '@grp/core/compat';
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

const pauseMs = 1_000;
const timeoutMs = 1_000;

/**
 * Marks the messages that a person has seen as read, at most once a second, because each mark is a log entry. Failures
 * are ignored, because people who have not joined the room have no mark.
 */
function readMark(client: ChatClient, room: string) {
  let seen = 0;
  let marked = 0;
  let hasMark = true;
  let timer: ReturnType<typeof setTimeout> | undefined;
  const flush = async (): Promise<void> => {
    clearTimeout(timer);
    timer = undefined;
    if (!hasMark || seen === marked) return;
    marked = seen;
    await client.markRead(room, seen, { timeoutMs }).catch(({ code }: { readonly code?: string }) => {
      if (code === 'CHAT_ROOM_DENIED') hasMark = false;
    });
  };
  const saw = (sequence: number, isOwn: boolean): void => {
    hasMark ||= isOwn; // whoever writes has joined
    seen = sequence;
    timer ??= setTimeout(() => void flush(), pauseMs);
  };
  return { saw, flush };
}

/** The limit of the servers. */
const lineBytesMax = 4_096;

interface Talk {
  readonly client: ChatClient;
  readonly room: string;
  /** The result of `pinRoom`. */
  readonly pin: () => Promise<string | undefined>;
  /** The room is gone. */
  readonly onGone: (cause: unknown) => void;
  /** The whole line of another command for this chat. */
  readonly suggest: (words: string) => string;
  /** Ends the talk. */
  readonly signal: AbortSignal;
  /** Gets the report about a line that was not sent. The next ones are still sent. */
  readonly onRefused: (text: string) => void;
}

async function sendLine({ client, room, pin, signal, onRefused, onGone }: Talk, text: string): Promise<void> {
  if (text === '') return;
  try {
    await client.send(room, text, { incarnation: await pin() });
  } catch (cause) {
    if (signal.aborted) return;
    const { code, kind, message } = cause as GrpError;
    const isGone = code === 'CHAT_ROOM_UNKNOWN';
    const verdict = ['usage', 'denied', 'not-found'].includes(kind) ? 'Not sent' : 'Possibly not sent';
    onRefused(`${isGone ? '' : `${sanitizeText(message)}\n`}${verdict}: ${shownLine(text)}`);
    if (isGone) onGone(cause);
  }
}

function shownLine(text: string): string {
  return sanitizeText(text, { lengthMax: lineBytesMax });
}

/** Sends the lines of a pipe, in order. @throws GrpError TEXT_ENCODING, TEXT_LINE_TOO_LONG */
async function talkPiped(talk: Talk, onBacklog: (hasBacklog: boolean) => void): Promise<void> {
  talk.signal.addEventListener('abort', () => void process.stdin.destroy(), { once: true });
  try {
    for await (const text of pipedTexts({ signal: talk.signal, onBacklog })) await sendLine(talk, text);
  } catch (cause) {
    if (!talk.signal.aborted) throw cause;
  }
}

/** The lines with which people leave other chats. They are text if they are pasted or come from a pipe. */
const leavingLines: readonly string[] = ['/quit', '/exit', '!q'];

const helpText = `/help   shows this list
/quit   leaves, as do /exit, !q and Ctrl-D
//TEXT  sends /TEXT
To write to one person, leave and run:`;

/** What a typed line means: a text to send, a note for the person, or the end. */
function parseTyped(
  line: string,
  suggest: Talk['suggest'],
): { readonly text: string } | { readonly note: string } | 'end' {
  const trimmed = line.trim();
  if (leavingLines.includes(trimmed)) return 'end';
  if (!trimmed.startsWith('/')) return { text: line };
  if (trimmed.startsWith('//')) return { text: line.replace('/', '') };
  if (trimmed === '/help') return { note: `${helpText} ${suggest('watch @NAME --talk')}` };
  return { note: `Unknown command. /help lists the commands, and // writes a slash.\nNot sent: ${shownLine(line)}` };
}

/** Sends what a person types. The editor is on stderr if stdout is for a program. */
function talkTyped(talk: Omit<Talk, 'onRefused'>, output: NodeJS.WriteStream, onEnd: () => void): LineEditor {
  let sending = '';
  const onRefused = (report: string): void => {
    sending = '';
    editor.print(report);
  };
  const editor: LineEditor = openLineEditor({
    input: process.stdin,
    output,
    prompt: () => `${sending === '' ? '' : '[sending] '}${sanitizeText(talk.room)}> `,
    stays: () => output !== process.stdout,
    async onLine(text, { isPasted }) {
      if (talk.signal.aborted) return editor.print(`Not sent: ${shownLine(text)}`);
      const entered = isPasted ? { text } : parseTyped(text, talk.suggest);
      if (entered === 'end') return onEnd();
      if ('note' in entered) return editor.print(entered.note);

      sending = entered.text;
      await sendLine({ ...talk, onRefused }, sending);
      sending = '';
    },
    onEnd,
  });
  const reportSilentServers = (): void => {
    if (sending !== '') editor.print(`Possibly not sent: ${shownLine(sending)}`);
  };
  talk.signal.addEventListener('abort', reportSilentServers, { once: true });
  return editor;
}

const directCheckMs = 5_000;

/** Says who else has written to the person, until the talk ends. */
async function announceDirect(
  { client, room, signal, suggest }: Omit<Talk, 'onRefused'>,
  editor: LineEditor,
): Promise<void> {
  const announced = new Map<string, number>();
  while (!signal.aborted) {
    // The watch reports lasting errors.
    for (const { name, unread, lastSequence: last } of await client.unread({ signal }).catch(() => [])) {
      if (!name.startsWith('@') || name.toLowerCase() === room.toLowerCase() || announced.get(name) === last) continue;
      announced.set(name, last);
      editor.print(`${unread} unread from ${sanitizeText(name.slice(1))}. To read: ${suggest(`history ${name}`)}`);
    }
    await sleep(directCheckMs, undefined, { signal }).catch(() => {});
  }
}

/** The lines of a pipe that are messages. @throws GrpError TEXT_ENCODING, TEXT_LINE_TOO_LONG */
export async function* pipedTexts(options?: Partial<PipedLinesOptions>): AsyncGenerator<string, void> {
  for await (const { text } of pipedLines(process.stdin, { ...options, lineBytesMax })) if (text !== '') yield text;
}

/** A talk begins with at most so many unread messages. */
const backlogMax = 1_000;

/** The sequence after which a person begins to read, and how many unread messages lie before it. */
async function readingStart(
  client: ChatClient,
  room: string,
  given: number | undefined,
  showsUnread: boolean,
): Promise<{ readonly after: number; readonly skipped: number }> {
  if (given !== undefined) return { after: given, skipped: 0 };
  const last = (await client.history(room, { limit: 1 })).at(-1)?.sequence ?? 0;
  const read = (showsUnread ? await client.lastRead(room) : undefined) ?? last;
  const after = Math.max(read, last - backlogMax);
  return { after, skipped: after - read };
}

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
  if (incarnation === undefined && (await isMissingRoom(client, room))) {
    warn(`The room ${sanitizeText(room)} does not exist. If your message creates it, it is public.`);
  }
}

/** Returns a function for the incarnation of the first room that has this name. It asks until there is one. */
function pinRoom(client: ChatClient, room: string): () => Promise<string | undefined> {
  let incarnation: string | undefined;
  let isKnown = room.startsWith('@');
  return async () => {
    if (isKnown) return incarnation;
    const details = await client.describeRoom(room, { identity: true });
    isKnown ||= details.createdAt !== 0;
    return (incarnation ??= details.incarnation);
  };
}

export const ChatWatch = command(ChatCommand, {
  summary: 'Show new messages of a room until Ctrl-C',
  description:
    'Starts with the messages after --after (default: only new ones). Shows each message once and in order, even if servers fail. With --talk, sends what you type, or the lines of stdin; in a terminal, it starts with your unread messages, /help lists the commands, and /quit or Ctrl-D ends. Exit code 3: the room was deleted; a script that only reads continues with the next public room of that name. With --json, prints one document per line.',
  examples: {
    'Listen and talk': 'grp chat watch general --talk',
    'The next hundred messages, from the first on': 'grp chat watch general --after 0 --count 100 --json',
  },
  args: { room: argument('general, or @bob') },
  flags: {
    ...sessionFlags,
    after: whole('begin after this message of the room', 0, Number.MAX_SAFE_INTEGER),
    count: whole('stop after this many messages', 1, 1_000_000_000),
    talk: toggle('send the lines of stdin'),
  },
  oneNode: false,
  // A conversation first sends the lines of a pipe or file.
  onlyPrints: ({ flags }) => !flags.talk || process.stdin.isTTY,
  shared: { sets: ['count', 'talk'], selects: ['after'] },
  async run({ args, flags }) {
    const { signal, markUnfinished } = this.armSignals();
    const suggest = (words: string): string => suggestedCommand(words, flags);
    await this.withChat(flags, async (client, name) => {
      const pin = pinRoom(client, args.room);
      const incarnation = flags.talk || process.stdout.isTTY ? await pin() : undefined;
      const isTyped = flags.talk && process.stdin.isTTY;
      const { after, skipped } = await readingStart(client, args.room, flags.after, isTyped);
      if (flags.talk) await greet(this, client, { name, room: args.room, incarnation });
      if (skipped > 0) {
        this.say(`For earlier unread messages: ${suggest(`history ${args.room} --from ${after - skipped + 1}`)}`);
      }

      const mark = readMark(client, args.room);
      const over = new AbortController();
      const either = anySignal([signal, over.signal]);
      let problem: unknown;
      const fail = (cause: unknown): void => {
        problem = cause;
        over.abort();
      };
      const talk = { client, room: args.room, pin, signal: either, onGone: fail, suggest };
      const screen = process.stdout.isTTY && !this.jsonEnabled() ? process.stdout : process.stderr;
      const editor = isTyped ? talkTyped(talk, screen, () => over.abort()) : undefined;
      let hasBacklog = editor === undefined && flags.talk && signal.aborted;
      if (editor !== undefined) void announceDirect(talk, editor);
      else if (flags.talk) {
        talkPiped({ ...talk, onRefused: warn }, (value) => (hasBacklog = value))
          .then(() => outputClosed)
          .then(() => over.abort(), fail);
      }

      const layout = { lines: screen === process.stdout };
      const show = (message: ChatMessage): void => {
        if (this.jsonEnabled()) this.emit({ schema: 'grp.chat.message/1', ...messageFields(message) });
        else (screen === process.stdout ? (editor ?? this) : this).print(messageText(message, this.colours, layout));
        mark.saw(message.sequence, message.from.toLowerCase() === name.toLowerCase());
        if (flags.talk && seen === 0) void pin().catch(() => {}); // the next line asks again
      };
      let seen = 0;
      try {
        for await (const message of client.watch(args.room, { after, incarnation, signal: either })) {
          show(message);
          if (++seen === flags.count) break;
        }
      } finally {
        over.abort();
        editor?.close();
      }
      if (hasBacklog || seen < (flags.count ?? 0)) markUnfinished();
      await mark.flush();
      if (problem !== undefined) throw problem;
    });
  },
});
