// The commands of `grp messenger`, such as `!j tea`, and the parsers that tell them from texts to send.
// conversation.ts executes the result.
import type { Entry } from '../../frame/line-editor.ts';

/**
 * A parsed line: a text to send, a blank line, a command with its arguments, or an unknown command. `nearest` is a
 * command whose name starts with the unknown word.
 */
export type ParsedLine =
  | { readonly type: 'text'; readonly text: string }
  | { readonly type: 'nothing' }
  | { readonly type: 'command'; readonly name: CommandName; readonly words: readonly string[] }
  | { readonly type: 'unknown'; readonly word: string; readonly nearest: CommandName | undefined };

/** All commands by their long name, each with its abbreviation, its arguments and its description for `!h`. */
export const commandTable = {
  groups: { short: 'g', takes: '', does: 'channels (groups) of this tracker' },
  members: { short: 'lm', takes: '[CHANNEL]', does: 'members of a channel' },
  join: { short: 'j', takes: 'CHANNEL [KEY]', does: 'join a channel, or create it' },
  write: { short: 'w', takes: 'CHANNEL', does: 'write to another of your channels' },
  exit: { short: 'e', takes: '[CHANNEL] [REASON…]', does: 'leave a channel' },
  quit: { short: 'q', takes: '[REASON…]', does: 'leave all channels and end' },
  help: { short: 'h', takes: '', does: 'this list' },
  peers: { short: 'p', takes: '[CHANNEL]', does: 'how you reach the others: directly or through the tracker' },
  order: { short: 'o', takes: '[CHANNEL]', does: 'the order of messages: numbers, and what waits' },
  statistics: { short: 's', takes: '', does: 'what was sent, received, how fast' },
  topic: { short: 't', takes: '[TEXT…]', does: 'read or set the topic; - removes it' },
  away: { short: 'a', takes: '[TEXT…]', does: 'be away, or back' },
  ignore: { short: 'i', takes: '[NICK]', does: 'do not show somebody, or show again' },
  log: { short: 'l', takes: '[COUNT]', does: 'the last messages again' },
  invite: { short: 'n', takes: 'NICK', does: 'invite somebody' },
  uninvite: { short: 'un', takes: 'NICK', does: 'take back an invitation' },
  kick: { short: 'k', takes: 'NICK [REASON…]', does: 'put somebody out' },
  ban: { short: 'b', takes: 'NICK [REASON…]', does: 'put somebody out permanently' },
  unban: { short: 'ub', takes: '[NICK]', does: 'lift a ban, or list the bans' },
  role: { short: 'r', takes: 'NICK owner|moderator|voice|member', does: 'give somebody a role' },
} as const;

export type CommandName = keyof typeof commandTable;

const commandNames = Object.keys(commandTable) as CommandName[];
/** Finds a command by its long name, its abbreviation, or one of the aliases that are added below. */
const byWord = new Map<string, CommandName>(
  commandNames.flatMap((name) => [
    [name, name],
    [commandTable[name].short, name],
  ]),
);
byWord.set('part', 'exit').set('nick-ignore', 'ignore').set('list', 'groups').set('stats', 'statistics');

/** Which prefixes start a command in piped input: both `!` and `/` (`all`), only `!` (`bang`), or none. */
export type CommandPrefixes = 'all' | 'bang' | 'none';

/**
 * Parses a line from a pipe. Such input is often a program's output, so by default a line is a command only if it
 * starts with `!` and the name of a known command. `/usr/bin/backup: ok`, `!important` and `!!` are all sent unchanged.
 * To send a text that looks like a command, double the `!`: the line `!!q` sends `!q`.
 */
export function parsePipedLine(line: string, prefixes: CommandPrefixes = 'bang'): ParsedLine {
  if (line.trim() === '') return { type: 'nothing' };
  const text: ParsedLine = { type: 'text', text: line };
  if (prefixes === 'all') return parseLine(line);
  if (prefixes === 'none' || !line.startsWith('!')) return text;
  const parsed = parseLine(line);
  if (parsed.type === 'command') return parsed;
  return line.startsWith('!!') && parseLine(line.slice(1)).type === 'command' ? parsed : text;
}

/**
 * Parses a line that was typed on a terminal. `!j tea` and `/join tea` are commands. To send a text that starts with
 * `!` or `/`, double that character. A line is also a text if no letter follows the prefix, as in `!?`, or if it was
 * pasted.
 */
export function parseLine(line: string, entry?: Entry): ParsedLine {
  const trimmed = line.trim();
  if (trimmed === '') return { type: 'nothing' };
  const [prefix] = trimmed;
  if (entry?.isPasted === true || (prefix !== '!' && prefix !== '/')) return { type: 'text', text: line };
  if (trimmed.startsWith(`${prefix}${prefix}`)) return { type: 'text', text: trimmed.slice(1) };
  const [word = '', ...words] = trimmed.slice(1).split(/\s+/);
  if (!/^[a-z]/i.test(word)) return { type: 'text', text: line };
  const name = byWord.get(word.toLowerCase());
  if (name !== undefined) return { type: 'command', name, words };
  return { type: 'unknown', word, nearest: commandNames.find((one) => one.startsWith(word.toLowerCase())) };
}
