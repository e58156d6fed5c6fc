// Runs the benchmark `swim`, which compares grp's SWIM membership with Serf's on this machine, and formats the report. The
// measurements themselves are in swim-measure.ts.
//
// For each cluster size, grp is measured first and Serf right after it, so that other load on the machine affects both
// about equally.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir, totalmem } from 'node:os';
import { join } from 'node:path';
import { load, machineOf } from '@grp/host/internal';
import { timeText } from '@grp/node/api';
import { document, type terminalOf } from '../src/frame/output.ts';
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
import { makeFolder } from '../src/client/cluster-state.ts';

type SwimBenchOptions = Parameters<typeof planOf>[0] & {
  /** The version of grp. */
  readonly version: string;
  /** `none` measures only grp. With any other value, Serf is measured too if it is installed. */
  readonly against: string | undefined;
  /** The directory for the members' logs. If it is undefined, the logs are deleted afterwards. */
  readonly logs: string | undefined;
  /** Stops the benchmark early. The report then has only the cluster sizes that were measured to the end. */
  readonly signal: AbortSignal;
  readonly onProgress: (line: string) => void;
};

type SwimBenchReport = Awaited<ReturnType<typeof runSwimBench>>;

/** Starts and measures real clusters of each size, stops all their processes, and returns the report. */
export async function runSwimBench({ version, against, logs, signal, onProgress, ...wanted }: SwimBenchOptions) {
  const plan = planOf(wanted);
  const serf = against === 'none' ? undefined : serfVersion();
  if (serf === undefined && against !== 'none') onProgress('serf is not installed: measuring ours alone');
  const folder = logs ?? mkdtempSync(join(tmpdir(), 'grp-bench-'));
  // Fail here if `--logs` cannot be created. The drivers use `mkdir` with `recursive`, which never returns for a path
  // below /proc.
  await makeFolder(join(folder, `grp-${plan.sizes[0]}`), { isPlain: true });
  const startedAt = new Date();
  const loadBefore = load();
  const ours: SizeResult[] = [];
  const theirs: SizeResult[] = [];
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
    if (logs === undefined) rmSync(folder, { recursive: true, force: true, maxRetries: 3 });
  }

  const { promises, targets } = judge(ours);
  const comparisons = compare(ours, theirs);
  const broken = promises.filter(({ kept }) => !kept);
  const machine = { ...machineOf(loadBefore), memoryBytes: totalmem() };
  if (signal.aborted) onProgress('Interrupted: these are the figures so far. Everything has been stopped.');
  return document('grp.bench.swim/1', {
    ok: broken.length === 0 && !signal.aborted,
    promises,
    targets,
    comparisons,
    startedAt: startedAt.toISOString(),
    endedAt: new Date().toISOString(),
    machine,
    plan,
    ours: { system: 'grp', version, sizes: ours },
    theirs: serf === undefined ? null : { system: 'serf', version: serf, sizes: theirs },
    interrupted: signal.aborted,
  });
}

/** Formats the report as three tables: the measurements, the guarantees, and the goals that are not guaranteed. */
export function swimBenchText(report: SwimBenchReport, terminal: ReturnType<typeof terminalOf>): string {
  const {
    comparisons,
    promises,
    targets,
    ours: { version },
    startedAt,
    endedAt,
  } = report;
  const serf = report.theirs?.version;
  const { processor, cores, system, node, loadBefore, loadAfter } = report.machine;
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
    `grp ${version}${serf === undefined ? '' : ` and serf ${serf}`}, with the settings for local networks, on loopback.\n${cores} × ${processor}, ${system}, Node ${node}; load ${loadBefore} before, ${loadAfter} after; took ${timeText(Date.parse(endedAt) - Date.parse(startedAt))}.`,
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
