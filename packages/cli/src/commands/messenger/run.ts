// The input and output of `grp messenger`. index.ts connects to the tracker, and then calls one of two main loops:
// - `converseOnTerminal` is for a person. It has a line editor, tab completion and a prompt that shows the status.
// - `converse` is for scripts. It reads lines from stdin, waits until they are acknowledged, and reports how many of
//   them may not have arrived.
//
// Both pass each line to a `Conversation` (conversation.ts), which sends it or executes it as a command such as `!j`.
// The conversation reports results and incoming messages as `Output` values to a `Screen`. The first part of this file
// formats these values and implements the three screens: terminal, plain text and JSON.
//
// The "tracker" is the server through which members find each other, and the user interface calls a group a "channel".
import { createInterface } from 'node:readline';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { GrpError, sanitizeText } from '@grp/core';
import { causeText, defined, withResolvers } from '@grp/core/internal';
import {
  type ChatMessage,
  type JoinOptions,
  type MessengerEvent,
  type PeerInfo,
  type OpenMessengerOptions,
  messengerConfig,
  type Messenger,
  type MessengerMetrics,
} from '@grp/messenger';
import { readKeyFile } from '@grp/node/internal';
import type { Terminal } from '@grp/node/api';
import { storedSeed } from '@grp/tracker/internal/node';
import { type TableOptions, jsonText } from '../../frame/output.ts';
import { outputClosed } from '../../frame/pipes.ts';
import {
  type Output,
  commandTable,
  type Screen,
  Conversation,
  drainMs,
  parseLine,
  parsePipedLine,
  type CommandSigns,
} from './conversation.ts';
import { fingerprintsOf, type TrustedTls } from '../chat/fingerprints.ts';
import { withDefaultPort } from '../../frame/values.ts';
import { linesWaitingMax, openLineEditor, type LineEditorOptions } from '../../frame/line-editor.ts';
import { userStateDir } from '../../client/cluster-state.ts';
import { loadSecret, readTextFile, pipedLines } from '../../frame/input.ts';
import { cliError } from '../../frame/errors.ts';

const alignRight = { align: 'right' } as const;
/** The helpers for formatting text: colours, and a function that draws tables. */
type Printer = Terminal & TableOptions;

/** The function that formats each type of output as text. */
const texts: {
  readonly [Type in Output['type']]: (output: Extract<Output, { readonly type: Type }>, printer: Printer) => string;
} = {
  message: messageText,
  view: ({ group, members }, { dim }) => dim(`[${safe(group)}] members: ${members.map(safe).join(', ')}`),
  notice: ({ group, text }, { colours }) =>
    colours.cyan(`* ${group === undefined ? '' : `[${safe(group)}] `}${safe(text)}`),
  error: ({ error: { message, hint } }, { red }) =>
    red(`! ${safe(message)}${hint === undefined ? '' : ` ${safe(hint)}`}`),
  log: ({ messages }, printer) => messages.map((message) => messageText(message, printer)).join('\n'),
  order: orderText,
  help: (_, { table }) =>
    table(Object.entries(commandTable), [
      { title: 'COMMAND', text: ([name, { short, takes }]) => `!${short} or /${name} ${takes}` },
      { title: '', text: ([, { does }]) => does },
    ]),
  groups: ({ groups }, { table }) =>
    groups.length === 0
      ? 'There are no channels yet: create one with !j NAME.'
      : table(groups, [
          { title: 'CHANNEL', text: ({ group, isJoined }) => (isJoined ? `${group} *` : group) },
          { title: 'ORDER', text: ({ order, isis }) => (isis === true ? 'isis' : order) },
          {
            title: 'POLICY',
            text: ({ access, moderated, secret }) =>
              [access, ...(moderated ? ['moderated'] : []), ...(secret ? ['secret'] : [])].join(', '),
          },
          {
            title: 'MEMBERS',
            ...alignRight,
            text: ({ members, limit }) => `${members}${limit > 0 ? ` of ${limit}` : ''}`,
          },
          { title: 'UNREAD', ...alignRight, text: ({ unread, isJoined }) => (isJoined ? String(unread) : '') },
          { title: 'TOPIC', text: ({ topic }) => topic },
        ]),
  members: ({ members }, { table }) =>
    table(members, [
      { title: 'NICK', text: ({ nick }) => nick },
      { title: 'ROLE', text: ({ role }) => role },
      { title: 'ADDRESS', text: ({ address }) => address ?? '' },
      {
        title: 'IDLE',
        ...alignRight,
        text: ({ idleMs }) => (idleMs === undefined ? '' : `${Math.round(idleMs / 1_000)} s`),
      },
      { title: 'AWAY', text: ({ away }) => away ?? '' },
    ]),
  peers({ peers, state }, { table }) {
    const heard = (ms: number | undefined): string => (ms === undefined ? 'never' : `${(ms / 1_000).toFixed(1)} s ago`);
    // `flood` counts the member's frames that we have delayed or dropped because it sends faster than we accept.
    const held = ({ delayed, dropped }: PeerInfo['flood']): string =>
      delayed === 0 ? '' : `${delayed} delayed, ${dropped} dropped`;
    const rows = table(peers, [
      { title: 'NICK', text: ({ nick, isIgnored }) => (isIgnored ? `${nick} (ignored)` : nick) },
      { title: 'PATH', text: ({ path }) => (path === 'relay' ? 'through the tracker' : path) },
      { title: 'ADDRESS', text: ({ address }) => address },
      { title: 'RTT', ...alignRight, text: ({ rttMs }) => (rttMs === undefined ? '' : `${rttMs.toFixed(2)} ms`) },
      { title: 'HEARD', ...alignRight, text: ({ silentMs }) => heard(silentMs) },
      { title: 'HELD', ...alignRight, text: ({ flood }) => held(flood) },
    ]);
    return `${rows}\n${state.reached} of ${state.others} reached`;
  },
  metrics({ groups }, { table }) {
    if (groups.length === 0) return 'Nothing was measured: you were in no channel.';
    const ms = (value: number | undefined): string =>
      value === undefined ? '-' : `${value.toFixed(value < 10 ? 2 : 0)} ms`;
    return table(groups, [
      { title: 'CHANNEL', text: ({ group }) => group },
      { title: 'ORDER', text: ({ order, isis }) => (isis === true ? 'isis' : order) },
      { title: 'SENT', ...alignRight, text: ({ sent }) => String(sent) },
      { title: 'RECEIVED', ...alignRight, text: ({ received }) => String(received) },
      { title: 'EXCHANGED', ...alignRight, text: ({ exchanged }) => String(exchanged) },
      { title: 'MESSAGES/S', ...alignRight, text: ({ throughputPerSecond }) => throughputPerSecond.toFixed(1) },
      { title: 'P50', ...alignRight, text: ({ latencyMs }) => ms(latencyMs.p50) },
      { title: 'P95', ...alignRight, text: ({ latencyMs }) => ms(latencyMs.p95) },
      { title: 'P99', ...alignRight, text: ({ latencyMs }) => ms(latencyMs.p99) },
    ]);
  },
};

/** Formats an output as text. Strings from other members are sanitized, so that they cannot control the terminal. */
export function outputText(output: Output, printer: Printer): string {
  return (texts[output.type] as (output: Output, printer: Printer) => string)(output, printer);
}

/** Formats a chat message. A "replay" is an earlier message from the group's history. */
function messageText({ group, from, text, isReplay, isOwn }: ChatMessage, { colours }: Printer): string {
  const nick = isOwn ? colours.bold(safe(from)) : colours.green(safe(from));
  return `[${safe(group)}] ${nick}: ${safe(text)}${isReplay ? ` ${colours.dim('(replay)')}` : ''}`;
}

/**
 * Formats the statistics of the ordering protocol, for `!o`. A "round" is a batch of one sender's messages. It is "held
 * back" from its arrival until its turn to be delivered, and a "gap" means that rounds are missing. In the ISIS
 * protocol, all members propose a sequence number for a round and then agree on one.
 */
function orderText({ group, ordering, nicks, isis }: Extract<Output, { type: 'order' }>): string {
  const { order, status, position, sent, delivered, outbox, holdBack, numbers, gaps, waitingFor } = ordering;
  const lines = [
    `[${safe(group)}] ${order === 'total' ? 'total order: everybody reads the same messages in the same order' : 'FIFO: the messages of each sender in its order'}`,
    `${status}; ${position} delivered in the channel, ${delivered} here, ${sent} sent here`,
    `waiting to be sent ${outbox.messages}; held back ${holdBack.messages} (${holdBack.undeliverableRounds} undeliverable rounds, at most ${holdBack.roundsMax} at any time)`,
    ...(order === 'total'
      ? [`${isis === true ? 'ISIS: ' : ''}last number proposed here ${numbers.proposed}, agreed ${numbers.agreed}`]
      : []),
    `gaps: ${gaps.open} open, ${gaps.filled} filled, ${gaps.unfilled} unfilled`,
  ];
  if (waitingFor.length > 0) lines.push(`waiting for ${waitingFor.map((id) => safe(nicks[id] ?? id)).join(', ')}`);
  return lines.join('\n');
}

/** Makes a text from another member safe to print: without control characters, and of limited length. */
function safe(text: string): string {
  return sanitizeText(text, { lengthMax: 8_192 });
}

/** Returns a screen with a line editor. Output appears above the line that the user is typing. */
export function terminalScreen(options: LineEditorOptions & { readonly text: Printer }): Screen & { close(): void } {
  const { print, refresh, close } = openLineEditor(options);
  return { show: (output) => print(outputText(output, options.text)), refresh, close };
}

/** Returns a screen that writes each output as one line of JSON. */
export function jsonScreen(write: (text: string) => void): Screen {
  return { show: (output) => write(`${jsonText({ schema: `grp.messenger.${output.type}/1`, ...output })}\n`) };
}

/** The outputs that only report status. All other outputs are data: messages and responses to commands. */
const notices: readonly Output['type'][] = ['view', 'notice', 'error'];

/** Returns a screen that writes plain text: data goes to `out`, and `notices` go to `err`. */
export function plainScreen(out: (text: string) => void, err: (text: string) => void, options: Printer): Screen {
  return {
    show(output) {
      const write = notices.includes(output.type) ? err : out;
      write(`${outputText(output, options)}\n`);
    },
  };
}

type MessengerFlags = {
  readonly tls: boolean;
  readonly tracker: string;
  readonly insecure?: boolean | undefined;
  readonly fingerprint?: readonly string[] | undefined;
} & Partial<Record<'bind' | 'advertise' | 'key-file' | 'group-key-file' | 'tls-ca', string | undefined>>;

interface MessengerInput extends Omit<OpenMessengerOptions, 'nick' | 'tls'> {
  readonly tls: TrustedTls | undefined;
  /** The password for joining groups (`--group-key-file`). In contrast, `keys` encrypt messages (`--key-file`). */
  readonly key: string | undefined;
}

/**
 * Converts the flags to options for the messenger, and reads the files that they name.
 * @throws GrpError CLI_FILE_UNREADABLE, CLI_KEY_FILE_OPEN, NODE_KEY_INVALID, NODE_FILE_PERMISSIONS
 */
export async function messengerInput(flags: MessengerFlags): Promise<MessengerInput> {
  const { bind, advertise, tracker } = flags;
  const keyFile = flags['key-file'];
  const groupKeyFile = flags['group-key-file'];
  const caFile = flags['tls-ca'];
  const keys = keyFile === undefined ? undefined : await readKeyFile(keyFile);
  const key = await loadSecret(groupKeyFile);
  const trust = defined({ fingerprints: fingerprintsOf(flags), ca: caFile && (await readTextFile(caFile)) });
  const tls = flags.tls || Object.keys(trust).length > 0 ? trust : undefined;
  return {
    tracker: withDefaultPort(tracker, 'tracker'),
    bind,
    advertise,
    keys,
    tls,
    key,
    insecure: flags.insecure ?? false,
  };
}

/**
 * Loads or creates the secret key (`seed`) of a nick. The tracker ties roles to this key, so it is stored on disk and
 * reused. The option `yields` makes the tracker refuse this client while another client with the same nick and key is
 * connected, instead of letting it take the nick over.
 *
 * If `dataDir` is not given and the default directory is unusable, as in some containers, calls `warn` and returns no
 * key. The messenger then uses a new key for this run only.
 * @throws GrpError TRACKER_NICK_INVALID, TRACKER_SEED_FILE
 */
export async function loadIdentity(
  nick: string,
  dataDir: string | undefined,
  warn: (text: string) => void,
): Promise<Pick<OpenMessengerOptions, 'seed' | 'yields'>> {
  if (dataDir !== undefined) return { seed: await storedSeed(dataDir, nick), yields: true };
  try {
    return { seed: await storedSeed(join(userStateDir(), 'messenger'), nick), yields: true };
  } catch (cause) {
    if (cause instanceof GrpError && cause.code === 'TRACKER_NICK_INVALID') throw cause;
    warn(
      `* ${safe(causeText(cause)).replace(/\.$/, '')}. Your roles end with this run; to keep them, give --data-dir.`,
    );
    return {};
  }
}

/**
 * At the end of the input, `converse` waits for outstanding acknowledgements until none has arrived for this long. A
 * crashed member never acknowledges, so this must be longer than the tracker takes to remove such a member (its setting
 * `lostMs`, 7 s by default).
 */
const progressMs = 12_000;
/** How often the terminal counts the unacknowledged messages for its prompt. */
const unsettledEveryMs = 500;
/** How long to keep reading after `!q`, in order to report the remaining lines as not sent. */
const afterQuitMs = 10;
const lineBytesMax = messengerConfig.table.textBytesMax.default;

interface RunOptions {
  readonly messenger: Messenger;
  /** The groups to join at the start. Texts go to the first. */
  readonly groups: readonly string[];
  /** Events that arrived while the messenger was connecting, and have not been shown yet. */
  readonly early?: readonly MessengerEvent[];
  /** The message order of groups that the user creates. */
  readonly order: JoinOptions['order'];
  /** The password for joining `groups`. */
  readonly key: string | undefined;
  readonly signal: AbortSignal;
}

interface PlainOptions extends RunOptions {
  readonly screen: Screen;
  readonly input: AsyncIterable<Uint8Array>;
  /** Whether to keep showing messages after the input has ended, until an interrupt or until stdout is closed. */
  readonly stay: boolean;
  /** Which prefixes mark a line as a command: `!` and `/` (`all`), only `!` (`bang`), or none. */
  readonly signs: CommandSigns;
}

/**
 * Executes the lines of `input` until `!q`, the end of the input or an abort of `signal`, and then closes the
 * messenger. Returns how many lines were not sent or may not have been delivered. If the abort has left input
 * unprocessed, that adds 1, however many lines it had.
 * @throws GrpError TEXT_ENCODING, TEXT_LINE_TOO_LONG
 */
export async function converse(options: PlainOptions): Promise<number> {
  const { messenger, signal, stay, signs } = options;
  const conversation = new Conversation({ ...options, progressMs, parse: (line) => parsePipedLine(line, signs) });
  await conversation.begin();

  const aborted = once(signal, 'abort');
  /** Whether input has been read that the conversation has not processed yet. */
  let hasBacklog = false;
  const onBacklog = (value: boolean): void => {
    hasBacklog = value;
  };
  try {
    signal.throwIfAborted();
    await Promise.race([aborted, readLines(options, conversation, onBacklog)]);
    if (stay && conversation.quit === undefined) await Promise.race([aborted, outputClosed]);
    if (!signal.aborted) await Promise.race([aborted, conversation.settled(progressMs)]);
  } finally {
    await messenger.close({ ...conversation.quit, drainMs });
  }
  return conversation.unsaidCount + Number(signal.aborted && hasBacklog);
}

/** Passes each line of the input to the conversation, until the input ends or a line is `!q`. */
async function readLines(
  { input, signs, signal }: PlainOptions,
  conversation: Conversation,
  onBacklog: (hasBacklog: boolean) => void,
): Promise<void> {
  // `pipedLines` reads ahead to validate lines before any is sent. After `!q`, it should not wait for more.
  const isLast = (text: string): boolean => {
    const typed = parsePipedLine(text, signs);
    return typed.type === 'command' && typed.name === 'quit';
  };
  const lines = pipedLines(input, { lineBytesMax, isLast, signal, onBacklog });
  for (let line = await lines.next(); line.done !== true; line = await lines.next()) {
    await conversation.line(line.value.text);
    if (conversation.quit !== undefined) return dropRest(lines, conversation);
  }
}

/**
 * Reports the lines that immediately follow `!q` as not sent. Both the time and the number of lines are limited,
 * because a pipe may never end.
 */
async function dropRest(lines: ReturnType<typeof pipedLines>, conversation: Conversation): Promise<void> {
  const timeout = sleep(afterQuitMs);
  for (let count = 0; count < linesWaitingMax; count++) {
    const line = await Promise.race([lines.next(), timeout]);
    if (line === undefined || line.done === true) return;
    conversation.drop(line.value.text);
  }
}

/**
 * Prompts for a nick on the terminal. An empty answer selects the user's login name. Returns undefined on Ctrl-C or
 * Ctrl-D.
 */
export function askName(signal: AbortSignal): Promise<string | undefined> {
  const loginName = process.env['USER'] ?? process.env['USERNAME'] ?? '';
  const editor = createInterface({ input: process.stdin, output: process.stdout, signal });
  return new Promise((resolve) => {
    editor.once('close', () => resolve(undefined));
    editor.question(loginName === '' ? 'Your name: ' : `Your name [${safe(loginName)}]: `, (response) => {
      resolve(response.trim() || loginName);
      editor.close();
    });
  });
}

/**
 * Runs a conversation with a line editor until `!q`, Ctrl-C, Ctrl-D or an abort of `signal`, and then closes the
 * messenger.
 */
export async function converseOnTerminal({
  messenger,
  signal,
  text,
  ...rest
}: RunOptions & { readonly text: Printer }): Promise<void> {
  const { promise: ended, resolve: end } = withResolvers<void>();
  signal.addEventListener('abort', () => end(), { once: true });
  // Lines that are typed before the initial groups have been joined wait for this promise.
  const begun = withResolvers<void>();
  // The screen and the conversation need each other. The screen draws its first prompt while this is still undefined.
  let conversation: Conversation | undefined;
  // The timer below maintains these counts of unacknowledged messages.
  let previousCount = 0;
  let overdue = 0;
  const screen = terminalScreen({
    input: process.stdin,
    output: process.stdout,
    text,
    prompt: () => promptText(messenger, conversation?.current, overdue, text),
    complete: (line) => complete(messenger, conversation?.current, line),
    // Keep commands on the screen. A chat line is erased, because it appears again when it is delivered.
    stays: (line, entry) => ['command', 'unknown'].includes(parseLine(line, entry).type),
    async onLine(line, entry) {
      await begun.promise;
      if (conversation?.quit === undefined) await conversation?.line(line, entry);
      else conversation.drop(line);
      if (conversation?.quit !== undefined) end();
    },
    onEnd: () => end(),
  });
  conversation = new Conversation({ messenger, screen, ...rest });

  // The prompt shows how many messages are overdue for acknowledgement. Every message is unacknowledged for a moment,
  // so use the smaller of two consecutive counts. Otherwise the prompt would flicker with each line.
  const counting = setInterval(() => {
    const count = conversation.unsettledCount();
    if (Math.min(previousCount, count) !== overdue) screen.refresh?.();
    overdue = Math.min(previousCount, count);
    previousCount = count;
  }, unsettledEveryMs);

  try {
    await conversation.greet();
    await conversation.begin();
    begun.resolve();
    await ended;
  } finally {
    clearInterval(counting);
    screen.close();
  }
  await messenger.close({ ...conversation.quit, drainMs });
}

/**
 * Returns the prompt, which names the current group, such as `tea>`. Anything that needs attention precedes it in
 * brackets. For example, `[tracker lost, peers 2/3; 1 not acknowledged; coffee 4] tea>` also says that two of the three
 * other members are reachable, and that the group `coffee` has four unread messages.
 */
function promptText(messenger: Messenger, current: string | undefined, overdue: number, { colours }: Printer): string {
  const states = messenger.groups();
  const state = states.find(({ group }) => group === current);
  const notes: string[] = [];
  if (messenger.tracker.state === 'lost') {
    notes.push(`tracker lost, peers ${state?.reached ?? 0}/${state?.others ?? 0}`);
  }
  // A group is blocked if we can reach neither the tracker nor a majority of its members.
  if (state?.status === 'blocked') notes.push('blocked');
  if (current !== undefined && state === undefined) notes.push('not a member');
  if (overdue > 0) notes.push(`${overdue} not acknowledged`);
  const unread = states.filter((one) => one.group !== current && one.unread > 0);
  if (unread.length > 0) notes.push(unread.map((one) => `${one.group} ${one.unread}`).join(', '));
  const note = notes.length === 0 ? '' : colours.yellow(`[${notes.join('; ')}] `);
  return `${note}${colours.bold(current ?? messenger.nick)}> `;
}

/** The tab completer for readline. Completes a command after a leading `!` or `/`, and otherwise a nick or a group. */
function complete(messenger: Messenger, current: string | undefined, line: string): [string[], string] {
  const word = line.slice(line.lastIndexOf(' ') + 1);
  if (word === line && /^[!/]/.test(line)) {
    const words = Object.keys(commandTable).map((name) => `${line.charAt(0)}${name} `);
    return [words.filter((one) => one.startsWith(line)), line];
  }
  const states = messenger.groups();
  const nicks = states.find(({ group }) => group === current)?.members ?? [];
  const names = [...nicks, ...states.map(({ group }) => group)];
  return [names.filter((one) => word !== '' && one.startsWith(word)), word];
}

/** @throws GrpError CLI_IO */
export async function writeMetrics(file: string, metrics: MessengerMetrics): Promise<void> {
  const text = `${jsonText({ schema: 'grp.messenger.metrics/1', ...metrics })}\n`;
  await writeFile(file, text).catch((cause: NodeJS.ErrnoException) => {
    const what = `The metrics cannot be written to ${file}: ${cause.code ?? String(cause)}.`;
    throw cliError('CLI_IO', { context: { what }, cause });
  });
}
