/** A command of a page, and the hosts on which its reader runs it. */
export interface Step {
  readonly line: string;
  readonly hosts: readonly number[];
  /** It runs in a terminal of its own until the end of the page. */
  readonly isBackground: boolean;
  readonly exitCode: number;
  /** A text that it must print. */
  readonly prints: string;
}

/** The number of hosts that a page names, at least three. */
export function hostCountOf(page: string): number {
  return Math.max(3, ...Array.from(page.matchAll(/^# On .*/gm), ([line]) => parseNumbers(line)).flat());
}

/**
 * The commands of all `sh` blocks. A comment `# On server2 and server3` or `# On every host` chooses the hosts for the
 * next lines. A comment after a command can say `exit 7` and `prints: TEXT`.
 */
export function parseSteps(page: string): readonly Step[] {
  const all = Array.from({ length: hostCountOf(page) }, (_, index) => index + 1);
  const script = Array.from(page.matchAll(/^```sh\n([\s\S]*?)^```$/gm), ([, lines]) => lines).join('');
  // A here-document belongs to its command.
  const lines = script.replaceAll(/\\\n\s*/g, '').match(/^.*<<'?(\w+)'?.*\n[\s\S]*?^\1$|^.+$/gm) ?? [];
  let hosts: readonly number[] = [1];
  return lines.flatMap((text) => {
    if (text.startsWith('# On ')) hosts = text.startsWith('# On every host') ? all : parseNumbers(text);
    if (text.startsWith('#')) return [];
    const [command = '', comment = ''] = text.includes('\n') ? [text] : text.split(/ +# (.*)/);
    return {
      line: command.replace(/ &$/, ''),
      hosts,
      isBackground: command.startsWith('grp node start ') || command.endsWith(' &'),
      exitCode: Number(/\bexit (\d+)/.exec(comment)?.[1] ?? 0),
      prints: /\bprints: (.*)/.exec(comment)?.[1] ?? '',
    };
  });
}

function parseNumbers(comment: string): readonly number[] {
  const [named = ''] = /^# On server\d(?:(?:,| and) server\d)*/.exec(comment) ?? [];
  return Array.from(named.matchAll(/\d/g), ([digit]) => Number(digit));
}
