// Runs `bench/NAME.ts` of a package with the remaining arguments, or lists the benchmarks.
import { globSync, readFileSync } from 'node:fs';
import { basename } from 'node:path';
import { runProgram } from './run-program.ts';

const [name = '', ...rest] = process.argv.slice(2);
const files = programs();
const file = files.get(name);
if (file === undefined) {
  const names = [...files.keys()].toSorted().join(', ');
  process.stderr.write(`usage: npm run bench -- NAME [arguments]\nNAME is one of: ${names}\n`);
}
process.exitCode = file === undefined ? 2 : await runProgram(file, rest);

/** Name → file of each program. A file that another one beside the programs names is a part of that one. */
function programs(): ReadonlyMap<string, string> {
  const all = globSync('{packages/*,scripts}/{,test/}bench/*.ts');
  const texts = globSync('packages/*/{bench,test/soak}/*.ts').map((one) => readFileSync(one, 'utf8'));
  const parts = texts.flatMap((text) =>
    [...text.matchAll(/'\.(?:\/|[\w/.-]+\/bench\/)([\w-]+)\.ts'/g)].map(([, part = '']) => part),
  );
  return new Map(all.map((one) => [basename(one, '.ts'), one] as const).filter(([one]) => !parts.includes(one)));
}
