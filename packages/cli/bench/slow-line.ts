// Three servers and a client, each behind a slow line, beside etcd:
//
//   npm run bench -- slow-line [--parts kv,etcd,files,chat,groups] [--megabits 1,10] [--snapshot-mb 10]
//                              [--at-once 3] [--alone] [--json]
//
// It measures the bytes, time and elections of large transfers, and how soon the backlog ends after an outage of 10 s at
// 40 % of a line. The line decides these figures, so there is one turn, and several parts run at once.
// Needs Linux, root and iproute2. Exit code 8: a limit was missed.
import { mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { atMost, isInstalled, report } from '@grp/testkit/bench/measuring';
import { turnOptions, type Figure } from '@grp/testkit/bench/turns';
import { runSite } from './network-hosts.ts';
import type { LinePlan, LineRow } from './slow-line-site.ts';

const allParts: readonly LinePlan['part'][] = ['kv', 'etcd', 'files', 'chat', 'groups'];
const { values } = parseArgs({
  options: {
    ...turnOptions,
    parts: { type: 'string', default: allParts.join(',') },
    megabits: { type: 'string', default: '1,10' },
    'snapshot-mb': { type: 'string', default: '10' },
    'at-once': { type: 'string', default: '3' },
    dir: { type: 'string', default: tmpdir() },
  },
});
const wanted = values.parts.split(',') as LinePlan['part'][];
const rates = values.megabits.split(',').map(Number);
const snapshotBytes = Number(values['snapshot-mb']) * 1e6;
const atOnce = Number(values['at-once']);
if (!wanted.every((part) => allParts.includes(part))) throw new Error(`--parts takes ${allParts.join(', ')}.`);
if (![...rates, snapshotBytes, atOnce].every((number) => Number.isInteger(number) && number > 0)) {
  throw new Error('--megabits, --snapshot-mb and --at-once take whole numbers above 0.');
}
if (process.getuid?.() !== 0) throw new Error('This benchmark creates network namespaces. Run it on Linux as root.');

const parts = wanted.filter((part) => part !== 'etcd' || (!values.alone && isInstalled('etcd')));
const over = new AbortController();
process.once('exit', () => over.abort());

type Row = LineRow & { readonly part: string };

async function measure(folder: string): Promise<readonly Row[]> {
  const plans = rates.flatMap((megabits) =>
    parts.map((part) => ({ part, megabits, snapshotBytes, folder: mkdtempSync(join(folder, part)) })),
  );
  const results: Row[][] = [];
  const queue = plans.entries();
  const work = async (): Promise<void> => {
    for (const [index, plan] of queue) {
      const { part, megabits } = plan;
      const output = await runSite(new URL('./slow-line-site.ts', import.meta.url), plan, over.signal);
      const rows =
        output === undefined
          ? [{ what: part, seconds: Infinity, problem: 'the part has failed' }]
          : (JSON.parse(output) as LineRow[]);
      results[index] = rows.map((row) => ({
        part,
        ...row,
        what: `${megabits} Mbit/s: ${row.what}`,
      }));
    }
  };
  await Promise.all(Array.from({ length: atOnce }, work));
  return results.flat();
}

/** A transfer that has failed gives no figure. */
function figuresOf(own: Row, rows: readonly Row[]): Figure[] {
  const peer = rows.find(({ part, what, problem }) => part === 'etcd' && what === own.what && problem === undefined);
  const figure = (field: 'seconds' | 'bytesPerByte', what: string, unit: string): Figure[] => {
    const [value, theirs] = [own[field], peer?.[field]];
    if (value === undefined || own.problem !== undefined) return [];
    return [{ what, unit, isLessBetter: true, grp: [value], peers: theirs === undefined ? {} : { etcd: [theirs] } }];
  };
  return [
    ...figure('seconds', own.what, 's'),
    ...figure('bytesPerByte', `${own.what}, bytes for each useful one`, '×'),
  ];
}

function limitsOf({ what, seconds, bytesPerByte, changes, problem }: Row) {
  if (bytesPerByte === undefined) return atMost(`${what}: seconds`, 60, seconds);
  return [
    ...atMost(`${what}: bytes for each useful one`, 2, problem === undefined ? bytesPerByte : Infinity),
    ...atMost(`${what}: elections or exclusions`, 0, changes),
  ];
}

await report({ name: 'slow-line', isJson: values.json, dir: values.dir, plan: { parts, rates } }, async (folder) => {
  const rows = await measure(folder);
  const own = rows.filter(({ part }) => part !== 'etcd');
  return { rows, promises: own.flatMap(limitsOf), table: own.flatMap((row) => figuresOf(row, rows)) };
});
