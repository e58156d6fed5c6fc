import { freePorts } from '@grp/testkit/free-ports';
import { existsSync, globSync, mkdirSync, mkdtempSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';

/** The pages of the manual whose programs compile, and end by themselves. Releases up to 0.2.0 have them in `docs/packages`. */
export const guides: readonly string[] = [
  'docs/{systems,packages}/*.md',
  'docs/{configuration,kv,parts,raft,simulator}.md',
];

/** A program of a README. */
interface ReadmeProgram {
  /** The line on which its first block begins, from 1. */
  readonly line: number;
  /** Its code, each line where it is in the README, so that errors name the README's lines. */
  readonly code: string;
}

/**
 * The programs of a README: each block of `ts` or `js` is one. A block that says `ts continued` continues with the program
 * before it, so that a program can be explained part by part.
 */
export function readPrograms(file: string): readonly ReadmeProgram[] {
  const programs: { readonly line: number; readonly lines: string[] }[] = [];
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
    if (!isContinued) programs.push({ line: index + 1, lines: [] });
    current = (programs.at(-1) as (typeof programs)[number]).lines;
  }
  return programs.map(({ line, lines }) => ({ line, code: Array.from(lines, (text) => text ?? '').join('\n') }));
}

/** The packages that a program imports. */
export function importsOf(code: string): readonly string[] {
  const names = [...code.matchAll(/from '((?:@[\w-]+\/)?[\w-][\w.-]*)[^':]*'/g)].map(([, name = '']) => name);
  return [...new Set(names)];
}

/** The packages in the README's install commands; `./tarballs/grp-{gms,core}-0.8.0.tgz` is `@grp/gms` and `@grp/core`. */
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

/** Gives a program ports of its own: the machine may have a cluster on the ports that a README names. */
export async function withFreePorts(code: string): Promise<string> {
  const named = [...new Set([...code.matchAll(/(?:127\.0\.0\.1|localhost):([1-9]\d*)/g)].map(([, port]) => port))];
  const free = await freePorts(named.length, 10); // a node uses the following ports for its roles
  return code.replaceAll(/:(\d+)/g, (found, port: string) =>
    named.includes(port) ? `:${free[named.indexOf(port)]}` : found,
  );
}

/** Makes a temporary project in which programs can import our packages, and all that these import or are tested with. */
export function projectForPrograms(): string {
  const root = dirname(dirname(import.meta.dirname));
  const folder = mkdtempSync(join(tmpdir(), 'grp-programs-'));
  writeFileSync(join(folder, 'package.json'), '{ "type": "module" }\n');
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
