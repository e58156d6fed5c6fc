// Adds what a checkout offers to programs and scripts to the record of the public surface. Run it when new names are final: nothing
// is ever taken from the record.
//
//   npm run surface [-- --release] [CHECKOUT]
//
// With --release, it also keeps the types and signatures of the release, in surface/released/COMMIT.br.
import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { replacementsIn } from './deprecations.ts';
import { isPromised, surfaceOf } from './surface.ts';
import { packTypes, readTypes } from './types.ts';

const { values, positionals } = parseArgs({ allowPositionals: true, options: { release: { type: 'boolean' } } });
const checkout = resolve(positionals[0] ?? '.');
const record = resolve(import.meta.dirname, 'record.txt');
const known = readFileSync(record, 'utf8').trimEnd().split('\n');
const offered = await surfaceOf(checkout);
const replacements = new Set(replacementsIn(checkout).map(({ entry, name }) => `${entry} ${name}`));
const lines = [
  ...new Set([...known, ...offered.filter((entry) => isPromised(entry) || isReplacement(entry))]),
].toSorted();
writeFileSync(record, `${lines.join('\n')}\n`);
process.stdout.write(`${lines.length} entries, ${lines.length - known.length} of them new\n`);

if (values.release === true) {
  const commit = execFileSync('git', ['rev-parse', '--short=7', 'HEAD'], { cwd: checkout, encoding: 'utf8' }).trim();
  writeFileSync(join(import.meta.dirname, 'released', `${commit}.br`), packTypes(await readTypes(checkout)));
}

/** A program that follows a deprecation note must be as safe as before, so the name that the note gives lasts, too. */
function isReplacement(line: string): boolean {
  const [kind, entry, , name] = line.split(' ');
  return kind === 'export' && replacements.has(`${entry} ${name}`);
}
