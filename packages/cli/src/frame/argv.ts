// What grp reads from a command line before oclif parses it.

/** The words that may be flags. After `--`, all words are arguments. */
export function beforeSeparator(argv: readonly string[]): readonly string[] {
  const end = argv.indexOf('--');
  return end === -1 ? argv : argv.slice(0, end);
}

/** Moves global flags before the command behind its words, because oclif expects the command first. */
export function wordsFirst(
  argv: readonly string[],
  globalFlags: Readonly<Record<string, { readonly type: string }>>,
): readonly string[] {
  const kinds = new Map<string, string>(Object.entries(globalFlags).map(([name, { type }]) => [`--${name}`, type]));
  let start = 0;
  while (start < argv.length) {
    const [name = '', value] = (argv[start] as string).split('=', 2);
    if (!kinds.has(name)) break;
    start += kinds.get(name) === 'boolean' || value !== undefined ? 1 : 2;
  }
  const words = argv.slice(start);
  const end = words.findIndex((word) => word.startsWith('-'));
  const at = end === -1 ? words.length : end;
  return at === 0 ? argv : [...words.slice(0, at), ...argv.slice(0, start), ...words.slice(at)];
}
