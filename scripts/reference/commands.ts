// Generates docs/reference/commands.md, which lists every command of the CLI with its arguments, flags and examples.
//
// The CLI is built with oclif, where each command is a class that carries its help texts in static fields. This file
// loads those classes and the topics of `grp help` from the sources, so the page says the same as `--help`. Most
// commands have the form `grp NOUN VERB`, and the page has a section for each noun. Hidden and deprecated commands,
// arguments and flags are left out.
import { readManifest } from '../workspace/packages.ts';
import { code, linkTo, plain, sentence, table } from './markdown.ts';
import { constant, root } from './sources.ts';

/** The static fields of an oclif command class that the page uses. */
interface Command {
  readonly summary?: string;
  readonly description?: string;
  readonly usage?: string | readonly string[];
  readonly hidden?: boolean;
  readonly state?: string;
  readonly examples?: readonly (string | { readonly description: string; readonly command: string })[];
  readonly args?: Readonly<Record<string, Value>>;
  readonly flags?: Readonly<Record<string, Value>>;
  readonly baseFlags?: Readonly<Record<string, Value>>;
}

/** oclif's definition of a flag or a positional argument. */
interface Value {
  readonly type?: string;
  readonly description?: string;
  readonly char?: string;
  readonly helpValue?: string;
  readonly helpGroup?: string;
  readonly options?: readonly string[];
  readonly default?: unknown;
  readonly required?: boolean;
  readonly multiple?: boolean;
  readonly hidden?: boolean;
  readonly deprecated?: unknown;
}

/** A topic of `grp help`: a table of names and their meanings, and an optional paragraph below it. */
interface HelpTopic {
  readonly rows: readonly (readonly [string, string])[];
  readonly closing?: string;
}

function isShown(one: Command & Value): boolean {
  const isDeprecated = one.state === 'deprecated' || /^deprecated\b/i.test(one.summary ?? one.description ?? '');
  return one.hidden !== true && !one.deprecated && !isDeprecated;
}

/** Returns the page as a list of Markdown blocks. */
export async function commandsPage(): Promise<readonly string[]> {
  const all = Object.entries(await constant<Readonly<Record<string, Command>>>('COMMANDS'));
  // oclif's command IDs have the form `noun:verb`.
  const commands = all.filter(([, one]) => isShown(one)).map(([id, one]) => [id.split(':'), one] as const);
  const help = await constant<Readonly<Record<string, HelpTopic>>>('helpTopics');
  const { topics } = (readManifest(`${root}/packages/cli`) as unknown as Oclif).oclif;
  const nouns = [...new Set(commands.map(([[noun = '']]) => noun))].toSorted();
  const verbsOf = (noun: string) => commands.filter(([[first]]) => first === noun);
  const summaryOf = (noun: string): string => topics[noun]?.description ?? verbsOf(noun)[0]?.[1].summary ?? '';
  return [
    '# Commands',
    'Every command of the CLI `grp`, with its arguments and flags. `grp NOUN VERB --help` prints the same in a terminal.',
    table(
      ['Command', 'What it is for'],
      nouns.map((noun) => [linkTo(`grp ${noun}`, code(`grp ${noun}`)), plain(summaryOf(noun))]),
    ),
    '## Global flags',
    flagTable(Object.entries(await constant<Readonly<Record<string, Value>>>('globalFlags'))),
    ...topicSection('Environment variables and configuration file', 'Variable', help['environment']),
    ...topicSection('Exit codes', 'Code', help['exit-codes']),
    'The list of [errors](errors.md) has the exit code of each error.',
    ...topicSection('JSON output', 'With `--json`', help['json']),
    ...nouns.flatMap((noun) => [
      `## grp ${noun}`,
      topics[noun] === undefined ? '' : plain(sentence(summaryOf(noun))),
      ...verbsOf(noun).flatMap(([words, command]) => sectionOf(words, command)),
    ]),
  ];
}

/** The part of the CLI's package.json that describes the nouns, which oclif calls topics. */
interface Oclif {
  readonly oclif: { readonly topics: Readonly<Record<string, { readonly description: string }>> };
}

function topicSection(heading: string, title: string, topic: HelpTopic | undefined): readonly string[] {
  if (topic === undefined) throw new Error(`"grp help" has no topic for the section "${heading}".`);
  const rows = topic.rows.map(([name, meaning]) => [/^[A-Z]/.test(name) ? code(name) : plain(name), plain(meaning)]);
  return [`## ${heading}`, table([title, 'Meaning'], rows), plain(topic.closing ?? '')];
}

/** Renders the section about one command. `words` is its name without `grp`, such as `["kv", "get"]`. */
function sectionOf(words: readonly string[], command: Command): readonly string[] {
  const name = `grp ${words.join(' ')}`;
  const args = Object.entries(command.args ?? {}).filter(([, one]) => isShown(one));
  const flags = Object.entries({ ...command.baseFlags, ...command.flags }).filter(
    ([, one]) => isShown(one) && one.helpGroup !== 'GLOBAL',
  );
  const usage = [
    name,
    ...args.map(([key, { required, multiple }]) => {
      const word = key.toUpperCase() + (multiple === true ? '…' : '');
      return required === true ? word : `[${word}]`;
    }),
    ...(flags.length === 0 ? [] : ['[FLAGS]']),
  ];
  const usages = command.usage === undefined ? [usage.join(' ')] : [command.usage].flat().map((line) => `grp ${line}`);
  const examples = (command.examples ?? []).map((one) =>
    typeof one === 'string' ? one : `# ${one.description}\n${one.command}`,
  );
  const fillTemplate = (text: string): string =>
    text.replaceAll('<%= config.bin %>', 'grp').replaceAll('<%= command.id %>', words.join(' '));
  return [
    // A command without a verb already has the heading of its noun.
    words.length === 1 ? '' : `### ${name}`,
    plain(sentence(command.summary ?? '')),
    `\`\`\`text\n${fillTemplate(usages.join('\n'))}\n\`\`\``,
    ...fillTemplate(command.description ?? '')
      .split(/\n\n+/)
      .map(paragraphOf),
    table(
      ['Argument', 'Meaning'],
      args.map(([key, one]) => [code(key.toUpperCase()), meaningOf(one)]),
    ),
    flagTable(flags),
    examples.length === 0 ? '' : `\`\`\`sh\n${fillTemplate(examples.join('\n'))}\n\`\`\``,
  ];
}

/**
 * Renders a paragraph of help text. If it is indented or aligned with spaces, as lists and examples are, it becomes a
 * code block, which preserves the layout.
 */
function paragraphOf(text: string): string {
  return /\S {2,}\S|^ {2}/m.test(text) ? `\`\`\`text\n${text}\n\`\`\`` : plain(text).replaceAll('\n', '\n\n');
}

function flagTable(flags: readonly (readonly [string, Value])[]): string {
  const rows = flags.map(([name, flag]) => {
    const value = flag.type === 'boolean' ? '' : ` ${flag.helpValue ?? 'VALUE'}`;
    const role = flag.helpGroup?.startsWith('role ') === true ? `${flag.helpGroup}: ` : '';
    return [code(`${flag.char === undefined ? '' : `-${flag.char}, `}--${name}${value}`), role + meaningOf(flag)];
  });
  return table(['Flag', 'Meaning'], rows);
}

function meaningOf({ description = '', options, default: value }: Value): string {
  const choices = options === undefined ? '' : ` (one of ${options.map(code).join(', ')})`;
  const showsDefault = ['string', 'number'].includes(typeof value);
  return plain(description) + choices + (showsDefault ? ` (default: ${code(String(value))})` : '');
}
