// Enforces the import rules that `turbo boundaries` and the linter cannot check. `npm run verify` runs this file as a
// script, and tests import its functions.
import { globSync, readFileSync } from 'node:fs';
import { join, posix } from 'node:path';

/**
 * Returns everything that `text` imports, including type-only and dynamic imports. Packages are returned by name, and
 * relative imports as paths from the root of the repository.
 */
export function importsOf(file: string, text: string): readonly string[] {
  return [...text.matchAll(/\b(?:from |import[ (])'([^']+)'/g)].map(([, target = '']) =>
    target.startsWith('.') ? posix.join(file, '..', target) : target,
  );
}

/**
 * Finds import cycles among these files, and returns each as `a → b → a`. The linter misses cycles that go through a
 * dynamic `import()`.
 * @param texts maps the path of each file to its text
 */
export function importCircles(texts: ReadonlyMap<string, string>): readonly string[] {
  const circles: string[] = [];
  const done = new Set<string>();
  const visit = (file: string, way: readonly string[]): void => {
    if (way.includes(file)) circles.push([...way.slice(way.indexOf(file)), file].join(' → '));
    else if (!done.has(file)) {
      for (const next of new Set(importsOf(file, texts.get(file) ?? ''))) visit(next, [...way, file]);
      done.add(file);
    }
  };
  for (const file of texts.keys()) visit(file, []);
  return circles;
}

/** Returns a message for each forbidden import in a file, whose path has the form `packages/kv/src/index.ts`. */
export function importProblems(file: string, text: string): readonly string[] {
  const [, owner, folder] = file.split('/');
  return text.split('\n').flatMap((line, index) => {
    const problem = (words: string): string => `${file}:${index + 1}: ${words}`;
    if (line.includes('@boundaries-ignore')) {
      return problem(
        'Make no exception: import through an entry such as /internal, or move the helper to @grp/testkit.',
      );
    }
    const [path = ''] = importsOf(file, line);
    const imported = /^(?:packages|@grp)\/([^/]+)/.exec(path)?.[1];
    if (imported === 'cli' && owner !== 'cli') return problem('No package may import cli. Start the command instead.');
    if (imported === 'testkit' && folder === 'src') return problem('@grp/testkit is for tests, and is not published.');
    return [];
  });
}

if (import.meta.main) {
  const root = join(import.meta.dirname, '../..');
  const files = globSync('packages/*/{src,page,lib,bin,test,bench,examples}/**/*.{ts,tsx,js,mjs}', { cwd: root });
  const texts = new Map(files.map((file) => [file.replaceAll('\\', '/'), readFileSync(join(root, file), 'utf8')]));
  const problems = [
    ...[...texts].flatMap(([file, text]) => importProblems(file, text)),
    ...importCircles(texts).map((circle) => `These files import each other: ${circle}`),
  ];
  for (const problem of problems) process.stderr.write(`${problem}\n`);
  if (problems.length > 0) process.exitCode = 1;
}
