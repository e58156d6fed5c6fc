// The membership beside Serf's, on this machine: `npm run bench -- swim [--against serf|none] [--sizes 5,10,30] [--runs 20]
// [--steady 60s] [--quick] [--logs DIR] [--json]`. Both systems take turns, for each size, so that other load affects both.
// Exit code 8: a promise was not kept. After SIGINT or SIGTERM, it prints the figures so far.
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir, totalmem } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { timeText } from '@grp/node/api';
// @boundaries-ignore the benches say the same of the machine
import { load, machineOf } from '../../raft/bench/measuring.ts';
import { coloursFor, document, jsonText, tableWidth, terminalOf } from '../src/frame/output.ts';
import { parseDuration } from '../src/frame/values.ts';
import {
  compare,
  grpDriver,
  judge,
  measureSize,
  planOf,
  serfDriver,
  serfVersion,
  type Comparison,
  type SizeResult,
  type Verdict,
} from './swim-measure.ts';

const { values } = parseArgs({
  options: {
    against: { type: 'string' },
    sizes: { type: 'string' },
    runs: { type: 'string' },
    steady: { type: 'string' },
    quick: { type: 'boolean' },
    logs: { type: 'string' },
    json: { type: 'boolean', default: false },
  },
});
const plan = planOf({
  sizes: values.sizes?.split(',').map(Number),
  runs: values.runs === undefined ? undefined : Number(values.runs),
  steadyMs: values.steady === undefined ? undefined : parseDuration(values.steady),
  quick: values.quick,
});
const serf = values.against === 'none' ? undefined : serfVersion();
const { version } = JSON.parse(readFileSync(new URL('../package.json', import.meta.url), 'utf8')) as {
  version: string;
};
const interruption = new AbortController();
const { signal } = interruption;
for (const name of ['SIGINT', 'SIGTERM'] as const) process.on(name, () => interruption.abort());
const onProgress = (line: string): void => {
  if (!values.json || process.stderr.isTTY) process.stderr.write(`${line}\n`);
};
if (serf === undefined && values.against !== 'none') onProgress('serf is not installed: measuring ours alone');

const folder = values.logs ?? mkdtempSync(join(tmpdir(), 'grp-bench-'));
const [startedAt, loadBefore] = [new Date(), load()];
const [ours, theirs]: [SizeResult[], SizeResult[]] = [[], []];
try {
  for (const members of plan.sizes) {
    const common = { members, plan, signal, onProgress };
    ours.push(await measureSize({ driver: grpDriver(join(folder, `grp-${members}`), version), ...common }));
    if (serf === undefined) continue;
    theirs.push(await measureSize({ driver: serfDriver(join(folder, `serf-${members}`), serf), ...common }));
  }
} catch (cause) {
  if (!signal.aborted) throw cause;
} finally {
  if (values.logs === undefined) rmSync(folder, { recursive: true, force: true, maxRetries: 3 });
}

const { promises, targets } = judge(ours);
const comparisons = compare(ours, theirs);
const broken = promises.filter(({ kept }) => !kept);
const machine = { ...machineOf(loadBefore), memoryBytes: totalmem() };
const report = document('grp.bench.swim/1', {
  ok: broken.length === 0 && !signal.aborted,
  promises,
  targets,
  comparisons,
  startedAt: startedAt.toISOString(),
  endedAt: new Date().toISOString(),
  machine,
  plan,
  entry: 'sources',
  ours: { system: 'grp', version, sizes: ours },
  theirs: serf === undefined ? null : { system: 'serf', version: serf, sizes: theirs },
  interrupted: signal.aborted,
});
process.stdout.write(values.json ? `${jsonText(report)}\n` : `${reportText()}\n`);
if (signal.aborted) onProgress('Interrupted: these are the figures so far. Everything has been stopped.');
process.exitCode = broken.length === 0 ? 0 : 8;

function reportText(): string {
  const terminal = terminalOf({ colours: coloursFor(process.stdout, false), width: tableWidth(process.stdout) });
  const { processor, cores, system, node, loadAfter } = machine;
  const figure = (value: Comparison['ours'], unit: string): string =>
    typeof value === 'number' ? `${value.toFixed(unit === 'B/s' || unit === 'times' ? 0 : 2)} ${unit}` : (value ?? '');
  const right = { align: 'right' } as const;
  const peer = [
    { title: 'SERF', text: (row: Comparison) => figure(row.theirs, row.unit), ...right },
    { title: 'GRP : SERF', text: ({ ratio }: Comparison) => ratio?.toFixed(2) ?? '', ...right },
  ];
  const verdicts = (title: string, failed: string, rows: readonly Verdict[]): string =>
    terminal.table(rows, [
      { title, text: ({ what }) => what },
      { title: 'MEASURED', text: ({ measured }) => measured, ...right },
      { title: 'WANTED', text: ({ wanted }) => wanted },
      {
        title: '',
        text: ({ kept }) => (kept ? 'kept' : failed),
        paint: (cell, { kept }) => (kept ? terminal.colours.green(cell) : terminal.colours.red(cell)),
      },
    ]);
  return [
    `grp ${version}${serf === undefined ? '' : ` and serf ${serf}`}, with the settings for local networks, on loopback.\n${cores} × ${processor}, ${system}, Node ${node}; load ${loadBefore} before, ${loadAfter} after; took ${timeText(Date.now() - startedAt.getTime())}.`,
    terminal.table(comparisons, [
      { title: 'MEMBERS', text: ({ members }) => String(members), ...right },
      { title: 'FIGURE', text: ({ what }) => what },
      { title: 'GRP', text: (row) => figure(row.ours, row.unit), ...right },
      ...(serf === undefined ? [] : peer),
    ]),
    verdicts('PROMISED', 'BROKEN', promises),
    verdicts('AIMED AT', 'missed', targets),
  ].join('\n\n');
}
