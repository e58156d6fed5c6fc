// Inspects and rewrites a command line before oclif, the CLI framework, parses it.

/** Returns the words before `--`. Only these can be flags, because everything after `--` is an argument. */
export function beforeSeparator(argv: readonly string[]): readonly string[] {
  const end = argv.indexOf('--');
  return end === -1 ? argv : argv.slice(0, end);
}

type GlobalFlags = Readonly<Record<string, { readonly type: string }>>;

/** Returns the index of the command's first word, skipping any global flags before it and their values. */
function commandStart(argv: readonly string[], globalFlags: GlobalFlags): number {
  const kinds = new Map<string, string>(Object.entries(globalFlags).map(([name, { type }]) => [`--${name}`, type]));
  let start = 0;
  while (start < argv.length) {
    const [name = '', value] = (argv[start] as string).split('=', 2);
    if (!kinds.has(name)) break;
    start += kinds.get(name) === 'boolean' || value !== undefined ? 1 : 2;
  }
  return start;
}

/**
 * Moves leading global flags after the command, because oclif expects the command first. For example, `--json kv get x`
 * becomes `kv get x --json`.
 */
export function wordsFirst(argv: readonly string[], globalFlags: GlobalFlags): readonly string[] {
  const start = commandStart(argv, globalFlags);
  const words = argv.slice(start);
  const end = words.findIndex((word) => word.startsWith('-'));
  const at = end === -1 ? words.length : end;
  return at === 0 ? argv : [...words.slice(0, at), ...argv.slice(0, start), ...words.slice(at)];
}

/**
 * Replaces `-h` with `--help` if it directly follows `grp`, a topic such as `kv`, or the name of a command.
 *
 * Anywhere else, `-h` remains an unknown flag, so that `grp kv lock x df -h` fails instead of printing the help and
 * exiting with 0. The same applies if anything other than long flags follows it: whoever writes
 * `grp kv lock -h db1 x -- backup` means a host, as in `psql`.
 * @param hasHelp whether `-h` means help for an id such as `kv` or `kv:lock`
 */
export async function withShortHelp(
  argv: readonly string[],
  globalFlags: GlobalFlags,
  hasHelp: (id: string) => Promise<boolean>,
): Promise<readonly string[]> {
  const start = commandStart(argv, globalFlags);
  const end = argv.findIndex((word, index) => index >= start && word.startsWith('-'));
  const hasArguments = argv.slice(end + 1).some((word) => !/^--./.test(word));
  if (argv[end] !== '-h' || hasArguments) return argv;
  return end === start || (await hasHelp(argv.slice(start, end).join(':'))) ? argv.with(end, '--help') : argv;
}

type KnownFlags = Readonly<Record<string, { readonly type: string; readonly char?: string | undefined }>>;

/**
 * Returns the words before `--` that are neither flags nor their values. It stops at an unknown flag, which may or may
 * not have a value, and which the parser refuses anyway.
 */
export function argumentsBeforeSeparator(argv: readonly string[], flags: KnownFlags): readonly string[] {
  const words = beforeSeparator(argv);
  const found: string[] = [];
  for (let index = 0; index < words.length; index++) {
    const word = words[index] as string;
    const [, name, equals] = /^--?([a-z][^=]*)(=)?/i.exec(word) ?? [];
    if (name === undefined) found.push(word);
    else if (name !== 'help') {
      const flag = Object.entries(flags).find(([long, { char }]) => name === long || name === char)?.[1];
      if (flag === undefined) break;
      if (flag.type === 'option' && equals === undefined) index++;
    }
  }
  return found;
}
