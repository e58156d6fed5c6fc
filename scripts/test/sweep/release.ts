// Lets the tables of this directory use the packages of a release.
import { existsSync, globSync, readFileSync } from 'node:fs';
import { registerHooks } from 'node:module';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';

/**
 * Call it before the tables are imported. An export that the release lacks comes from this work tree.
 * @param checkout `npm run grp -- --help` has run in it
 * @returns the exports that the release lacks
 */
export async function useRelease(checkout: string): Promise<ReadonlySet<unknown>> {
  const here = import.meta.dirname;
  const text = globSync(join(here, '*.ts'))
    .map((file) => readFileSync(file, 'utf8'))
    .join('');
  const lacking = new Set<unknown>();
  const sources = new Map<string, string>();
  for (const [specifier, path = ''] of text.matchAll(/(?<=from ')\.\.\/\.\.\/\.\.\/(packages\/[\w-]+\/src\/[^']+)/g)) {
    if (!existsSync(resolve(checkout, path))) continue;
    const [ours, theirs] = [resolve(here, specifier), resolve(checkout, path)].map((file) => pathToFileURL(file).href);
    const [today, released] = (await Promise.all([import(ours as string), import(theirs as string)])) as [
      object,
      object,
    ];
    const added = Object.entries(today).filter(([name]) => !(name in released));
    for (const [, value] of added) lacking.add(value);
    const source = `export * from '${theirs}'; export { ${added.map(([name]) => name).join(', ')} } from '${ours}';`;
    sources.set(specifier, `data:text/javascript,${encodeURIComponent(source)}`);
  }
  registerHooks({
    resolve(specifier, context, next) {
      const url = context.parentURL?.startsWith(pathToFileURL(here).href) === true ? sources.get(specifier) : undefined;
      return url === undefined ? next(specifier, context) : { url, shortCircuit: true };
    },
  });
  return lacking;
}
