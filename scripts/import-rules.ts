// Rules for imports that `turbo boundaries` and the linter cannot check. `npm run verify` runs this file.
import { globSync, readFileSync } from 'node:fs';
import { join, posix } from 'node:path';

/** What is wrong with the imports of a file, such as `packages/kv/src/index.ts`. */
export function importProblems(file: string, text: string): readonly string[] {
  const [, owner, folder] = file.split('/');
  return text.split('\n').flatMap((line, index) => {
    const problem = (words: string): string => `${file}:${index + 1}: ${words}`;
    if (line.includes('@boundaries-ignore'))
      return problem(
        'Make no exception: import through an entry such as /internal, or move the helper to @grp/testkit.',
      );
    const target = /\b(?:from |import[ (])'([^']+)'/.exec(line)?.[1] ?? '';
    const path = target.startsWith('.') ? posix.join(file, '..', target) : target;
    const imported = /^(?:packages|@grp)\/([^/]+)/.exec(path)?.[1];
    if (imported === 'cli' && owner !== 'cli') return problem('No package may import cli. Start the command instead.');
    if (imported === 'testkit' && folder === 'src') return problem('@grp/testkit is for tests, and is not published.');
    return [];
  });
}

if (import.meta.main) {
  const root = join(import.meta.dirname, '..');
  const files = globSync('packages/*/{src,page,lib,bin,test,bench,examples}/**/*.{ts,tsx,js,mjs}', { cwd: root });
  const problems = files.flatMap((file) =>
    importProblems(file.replaceAll('\\', '/'), readFileSync(join(root, file), 'utf8')),
  );
  for (const problem of problems) process.stderr.write(`${problem}\n`);
  if (problems.length > 0) process.exitCode = 1;
}
