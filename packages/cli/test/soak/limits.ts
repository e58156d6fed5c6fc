// Goes through the figures of docs/limits.md for keys, files, Raft and messages, on real nodes. At a figure, grp must work
// and keep serving; just beyond, it must refuse quickly. Then it compares the CPU time of small operations at N and 10 N.
// It goes only to a tenth of the most files, objects, parts, kept blobs and members of a channel, and of the largest part.
// Prints a line for each part, and one JSON document; exit code 8: a part has failed, or a row of the page has no check.
//
//   npm run soak -- limits [PART…] [--skip PART] [--list]     a PART is a name such as keys/leases, or a group such as cost
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { figuresOf, mismatches, readRows } from './limits/page.ts';
import { parts } from './limits/parts.ts';
import { Rig } from './limits/rig.ts';

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { list: { type: 'boolean' }, skip: { type: 'string', multiple: true, default: [] } },
});

const isIn = (name: string) => (given: string) => name === given || name.startsWith(`${given}/`);
const unknown = [...positionals, ...values.skip].find((given) => !parts.some(({ name }) => isIn(name)(given)));
if (values.list === true || unknown !== undefined) {
  if (unknown !== undefined) console.error(`There is no part ${unknown}. These are the parts:`);
  for (const { name, row = '' } of parts) console.log(name.padEnd(24), row);
  process.exit(unknown === undefined ? 0 : 2);
}

const rows = readRows();
const results: Record<string, object> = {};
const dir = mkdtempSync(join(tmpdir(), 'grp-limits-'));
const rig = new Rig(dir);
const { problems } = rig;
problems.push(...mismatches(rows, parts));
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(1));

for (const part of parts) {
  const { name } = part;
  if ((positionals.length > 0 && !positionals.some(isIn(name))) || values.skip.some(isIn(name))) continue;

  const [from, known] = [performance.now(), problems.length];
  const notes = rig.begin(name);
  let isOk = true;
  try {
    await part.run(rig, ...figuresOf(rows, part));
  } catch (cause) {
    isOk = false;
    rig.fail(cause instanceof Error ? (cause.stack ?? cause.message) : String(cause));
  }
  await rig.end(isOk);

  results[name] = { seconds: Math.round((performance.now() - from) / 1_000), ...notes };
  console.error(problems.length === known ? 'ok    ' : 'FAILED', name, JSON.stringify(results[name]));
  for (const problem of problems.slice(known)) console.error(`  ${problem.slice(0, 1_000)}`);
}

await rig.close();
console.log(JSON.stringify({ results, problems }, undefined, 2));
if (problems.length === 0) rmSync(dir, { recursive: true, force: true, maxRetries: 5 });
else console.error(`Logs: ${dir}`);
process.exit(problems.length === 0 ? 0 : 8);
