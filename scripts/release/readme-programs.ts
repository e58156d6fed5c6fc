// Helpers for the tests that extract the example programs from READMEs and guides, and then compile and run them.
import { freePorts } from '@grp/testkit/free-ports';
import { existsSync, globSync, mkdirSync, mkdtempSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';

/** Glob patterns for the guides whose programs must compile and exit without being stopped. */
export const guides: readonly string[] = [
  'docs/systems/*.md',
  'docs/details/{groups,files,messenger}.md',
  'docs/{configuration,kv,parts,raft,simulator}.md',
];

interface ReadmeProgram {
  /** The line number of the program's first opening fence, counted from 1. */
  readonly line: number;
  /** `ts` or `js`. */
  readonly language: string;
  /** The code, padded with empty lines so that the line numbers in errors match those of the README. */
  readonly code: string;
}

/**
 * Extracts the programs from a Markdown file. Each `ts` or `js` code block is a program. A block marked `ts continued`
 * is appended to the previous program instead, so that a page can explain a program part by part.
 */
export function readPrograms(file: string): readonly ReadmeProgram[] {
  const programs: { readonly line: number; readonly language: string; readonly lines: string[] }[] = [];
  // While inside a program's code block, the lines of that program, indexed by their position in the file.
  let current: string[] | undefined;
  for (const [index, line] of readFileSync(file, 'utf8').split('\n').entries()) {
    const fence = /^```(\w*)(.*)$/.exec(line);
    if (fence === null) {
      if (current !== undefined) current[index] = line;
      continue;
    }
    const [, language = '', rest = ''] = fence;
    if (current !== undefined || !['ts', 'js'].includes(language)) {
      current = undefined;
      continue;
    }
    const isContinued = rest.trim() === 'continued';
    const before = programs.at(-1);
    if (isContinued && before === undefined) throw new Error(`${file}:${index + 1}: there is no program to continue`);
    if (!isContinued) programs.push({ line: index + 1, language, lines: [] });
    current = (programs.at(-1) as (typeof programs)[number]).lines;
  }
  return programs.map(({ lines, ...start }) => ({
    ...start,
    code: Array.from(lines, (text) => text ?? '').join('\n'),
  }));
}

/** Returns the names of the packages that a program imports, without relative and `node:` imports. */
export function importsOf(code: string): readonly string[] {
  const names = [...code.matchAll(/from '((?:@[\w-]+\/)?[\w-][\w.-]*)[^':]*'/g)].map(([, name = '']) => name);
  return [...new Set(names)];
}

/**
 * Returns the packages that the `npm install` commands in a README install. The names of our tarballs are translated,
 * so `./tarballs/grp-{gms,core}-0.10.0.tgz` gives `@grp/gms` and `@grp/core`.
 */
export function installedBy(readme: string): readonly string[] {
  return [...readme.matchAll(/npm (?:i|install) ([^\n`#]+)/g)].flatMap(([, names = '']) =>
    names
      .trim()
      .split(/\s+/)
      .flatMap((word) => {
        const own = /\/grp-\{?([a-z\d,-]+?)\}?-[\d.]+\.tgz$/.exec(word)?.[1];
        return own === undefined ? word : own.split(',').map((name) => `@grp/${name}`);
      }),
  );
}

/**
 * Replaces the loopback ports in a program with free ports, because a real cluster on this machine may be using the
 * ports that the README names.
 */
export async function withFreePorts(code: string): Promise<string> {
  const named = [...new Set([...code.matchAll(/(?:127\.0\.0\.1|localhost):([1-9]\d*)/g)].map(([, port]) => port))];
  // Reserve ten consecutive ports for each, because a node's roles listen on the ports that follow its main port.
  const free = await freePorts(named.length, 10);
  return code.replaceAll(/:(\d+)/g, (found, port: string) =>
    named.includes(port) ? `:${free[named.indexOf(port)]}` : found,
  );
}

/**
 * Creates a temporary project in which to run programs, and returns its directory. Its `node_modules` has symlinks to
 * our packages and to their dependencies, including the development dependencies. `npm run soak -- release` names a
 * `node_modules` with the installed tarballs instead, in `TEST_MODULES`.
 */
export function projectForPrograms(): string {
  const root = dirname(dirname(import.meta.dirname));
  const folder = mkdtempSync(join(tmpdir(), 'grp-programs-'));
  writeFileSync(join(folder, 'package.json'), '{ "type": "module" }\n');
  const installed = process.env['TEST_MODULES'];
  if (installed !== undefined) {
    symlinkSync(installed, join(folder, 'node_modules'));
    return folder;
  }
  const link = (name: string, source: string): void => {
    const target = join(folder, 'node_modules', name);
    mkdirSync(dirname(target), { recursive: true });
    if (!existsSync(target)) symlinkSync(source, target);
  };
  link('@types/node', join(root, 'node_modules/@types/node'));
  for (const own of globSync(join(root, 'packages/*'))) {
    link(`@grp/${basename(own)}`, own);
    for (const name of globSync('{[a-z]*,@*/*}', { cwd: join(own, 'node_modules') })) {
      link(name, join(own, 'node_modules', name));
    }
  }
  return folder;
}
