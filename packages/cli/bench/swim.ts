// The membership beside Serf's, on this machine: `npm run bench -- swim [--against serf|none] [--sizes 5,10,30] [--runs 20]
// [--steady 60s] [--quick] [--logs DIR] [--json]`. It takes half an hour, or half a minute with `--quick`.
// Exit code 8: a promise was not kept. After SIGINT or SIGTERM, it prints the figures so far.
import { readFileSync } from 'node:fs';
import { parseArgs } from 'node:util';
import { exitCodes } from '@grp/core/internal';
import { armSignals } from '../src/frame/exit.ts';
import { coloursFor, jsonText, tableWidth, terminalOf } from '../src/frame/output.ts';
import { parseDuration, parseWhole } from '../src/frame/values.ts';
import { serfVersion } from './swim-measure.ts';
import { runSwimBench, swimBenchText } from './swim-run.ts';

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
const { against, sizes, runs, steady, quick, logs, json } = values;
if (![undefined, 'serf', 'none'].includes(against)) throw new Error('--against must be serf or none');
if (against === 'serf' && serfVersion() === undefined) throw new Error('serf is not installed');

const { version } = JSON.parse(readFileSync(new URL('../package.json', import.meta.url), 'utf8')) as {
  version: string;
};
const { signal, markUnfinished, disarm } = armSignals();
const report = await runSwimBench({
  sizes: sizes?.split(',').map((size) => parseWhole(size, 3, 100)),
  runs: runs === undefined ? undefined : parseWhole(runs, 1, 1_000),
  steadyMs: steady === undefined ? undefined : parseDuration(steady),
  quick,
  against,
  logs,
  version,
  signal,
  onProgress(line) {
    // The benchmark takes a long time, so show its progress on a terminal even with --json.
    if (!json || process.stderr.isTTY) process.stderr.write(`${line}\n`);
  },
});
markUnfinished();
disarm();
if (report.promises.some(({ kept }) => !kept)) process.exitCode = exitCodes.violated;

const terminal = terminalOf({ colours: coloursFor(process.stdout, false), width: tableWidth(process.stdout) });
process.stdout.write(`${json ? jsonText(report) : swimBenchText(report, terminal)}\n`);
