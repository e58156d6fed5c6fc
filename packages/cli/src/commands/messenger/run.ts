// The two main loops of `grp messenger`, one of which index.ts calls once it has connected to the tracker:
// - `runOnTerminal` is for a person. It has a line editor, tab completion and a prompt that shows the status.
// - `runInScript` reads lines from stdin, waits until they are acknowledged, and fails if any may not have arrived.
//
// Both pass each line to a `Conversation` (conversation.ts), which sends it or executes it as a command such as `!j`.
// The conversation reports results and incoming messages to a `Screen` (screens.ts).
//
// The "tracker" is the server through which members find each other.
import { writeFile } from 'node:fs/promises';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { withResolvers } from '@grp/core/internal';
import {
  type JoinOptions,
  type MessengerEvent,
  messengerConfig,
  type Messenger,
  type MessengerMetrics,
} from '@grp/messenger';
import { jsonText } from '../../frame/output.ts';
import { outputClosed } from '../../frame/pipes.ts';
import { Conversation, drainMs } from './conversation.ts';
import { commandTable, parseLine, parsePipedLine, type CommandPrefixes } from './lines.ts';
import type { Screen } from './output.ts';
import { linesWaitingMax } from '../../frame/line-editor.ts';
import { pipedLines } from '../../frame/input.ts';
import { cliError } from '../../frame/errors.ts';
import type { GrpCommand } from '../../frame/base.ts';
import { type Printer, jsonScreen, outputText, plainScreen, terminalScreen } from './screens.ts';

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
  readonly password: string | undefined;
  /** The file to which the final metrics are written, if any. */
  readonly metricsFile: string | undefined;
  readonly signal: AbortSignal;
}

interface ScriptOptions extends RunOptions {
  /** Whether to keep showing messages after the input has ended, until an interrupt or until stdout is closed. */
  readonly stay: boolean;
  /** Which prefixes mark a line as a command: `!` and `/` (`all`), only `!` (`bang`), or none. */
  readonly prefixes: CommandPrefixes;
}

interface PlainOptions extends ScriptOptions {
  readonly screen: Screen;
  readonly input: AsyncIterable<Uint8Array>;
}

/** Chats with a person on a terminal, and then shows the metrics. */
export async function runOnTerminal(grp: GrpCommand, options: RunOptions): Promise<void> {
  const printer = grp.terminal;
  await converseOnTerminal({ ...options, text: printer });
  const metrics = options.messenger.metrics();
  if (options.metricsFile !== undefined) await writeMetrics(options.metricsFile, metrics);
  writeOut(`${outputText({ type: 'metrics', ...metrics }, printer)}\n`);
}

/**
 * Executes the lines of stdin, and then shows the metrics. The output is JSON with `--json`, and plain text otherwise.
 * @throws GrpError MESSENGER_UNSAID if a line was not sent or may not have been delivered
 */
export async function runInScript(grp: GrpCommand, options: ScriptOptions): Promise<void> {
  const printer = grp.terminal;
  const screen = grp.jsonEnabled() ? jsonScreen(writeOut) : plainScreen(writeOut, writeErr, printer);
  const undeliveredCount = await converse({ ...options, screen, input: process.stdin });
  const metrics = options.messenger.metrics();
  if (options.metricsFile !== undefined) await writeMetrics(options.metricsFile, metrics);
  // As plain text, the final metrics go to stderr, so that stdout has only messages and responses to commands.
  if (grp.jsonEnabled()) screen.show({ type: 'metrics', ...metrics });
  else writeErr(`${outputText({ type: 'metrics', ...metrics }, printer)}\n`);
  if (undeliveredCount > 0) throw cliError('MESSENGER_UNSAID', { context: { count: undeliveredCount } });
}

const writeOut = (text: string): void => void process.stdout.write(text);
const writeErr = (text: string): void => void process.stderr.write(text);

/**
 * Executes the lines of `input` until `!q`, the end of the input or an abort of `signal`, and then closes the
 * messenger. Returns how many lines were not sent or may not have been delivered. If the abort has left input
 * unprocessed, that adds 1, however many lines it had.
 * @throws GrpError TEXT_ENCODING, TEXT_LINE_TOO_LONG
 */
async function converse(options: PlainOptions): Promise<number> {
  const { messenger, signal, stay, prefixes } = options;
  const conversation = new Conversation({ ...options, progressMs, parse: (line) => parsePipedLine(line, prefixes) });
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
  return conversation.undeliveredCount + Number(signal.aborted && hasBacklog);
}

/** Passes each line of the input to the conversation, until the input ends or a line is `!q`. */
async function readLines(
  { input, prefixes, signal }: PlainOptions,
  conversation: Conversation,
  onBacklog: (hasBacklog: boolean) => void,
): Promise<void> {
  // `pipedLines` reads ahead to validate lines before any is sent. After `!q`, it should not wait for more.
  const isLast = (text: string): boolean => {
    const typed = parsePipedLine(text, prefixes);
    return typed.type === 'command' && typed.name === 'quit';
  };
  const lines = pipedLines(input, { lineBytesMax, isLast, signal, onBacklog });
  for (let line = await lines.next(); line.done !== true; line = await lines.next()) {
    await conversation.line(line.value.text);
    if (conversation.quit !== undefined) return reportRestNotSent(lines, conversation);
  }
}

/**
 * Reports the lines that immediately follow `!q` as not sent. Both the time and the number of lines are limited,
 * because a pipe may never end.
 */
async function reportRestNotSent(lines: ReturnType<typeof pipedLines>, conversation: Conversation): Promise<void> {
  const timeout = sleep(afterQuitMs);
  for (let count = 0; count < linesWaitingMax; count++) {
    const line = await Promise.race([lines.next(), timeout]);
    if (line === undefined || line.done === true) return;
    conversation.reportNotSent(line.value.text);
  }
}

/**
 * Runs a conversation with a line editor until `!q`, Ctrl-C, Ctrl-D or an abort of `signal`, and then closes the
 * messenger.
 */
async function converseOnTerminal({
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
      else conversation.reportNotSent(line);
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
async function writeMetrics(file: string, metrics: MessengerMetrics): Promise<void> {
  const text = `${jsonText({ schema: 'grp.messenger.metrics/1', ...metrics })}\n`;
  await writeFile(file, text).catch((cause: NodeJS.ErrnoException) => {
    const what = `The metrics cannot be written to ${file}: ${cause.code ?? String(cause)}.`;
    throw cliError('CLI_IO', { context: { what }, cause });
  });
}
