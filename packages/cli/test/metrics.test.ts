import { execFile } from 'node:child_process';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { alerts, charts, histograms } from '@grp/node/api';
import { expect, onTestFinished, test } from 'vitest';
import { parse, stringify } from 'yaml';
import { chartQuery, grafanaDashboard, histogramQuery, prometheusRules } from '../src/commands/metrics/index.ts';

const run = promisify(execFile);
const hasPromtool = await run('promtool', ['--version']).then(
  () => true,
  () => false,
);

test('each alarm says what is wrong and what to do, and its name is unique', () => {
  expect(new Set(alerts.map(({ name }) => name)).size).toBe(alerts.length);
  for (const { summary, action } of alerts) expect(`${summary} ${action}`).toMatch(/^\S.*\. \S.*\w\.?$/);
});

test('the dashboard has a panel for each chart of the console, next to each other', () => {
  const { panels } = grafanaDashboard() as { panels: { title: string; gridPos: { x: number; y: number } }[] };
  expect(panels.map(({ title }) => title)).toEqual([
    ...charts.map(({ title }) => title),
    'Alerts',
    'fsync latency',
    'HTTP requests',
  ]);
  expect(new Set(panels.map(({ gridPos: { x, y } }) => `${x} ${y}`)).size).toBe(panels.length);
});

test.skipIf(!hasPromtool)('promtool accepts all rules and queries, and a full disk fires an alarm', async () => {
  const dir = await mkdtemp(join(tmpdir(), 'grp-rules-'));
  onTestFinished(() => rm(dir, { recursive: true, force: true }));
  const recorded = [...charts.map(chartQuery), ...histograms.map(histogramQuery)].map((query, index) => ({
    record: `chart:${index}`,
    expr: query.replaceAll('$__rate_interval', '1m').replaceAll('$job', 'grp'),
  }));
  const { groups } = prometheusRules() as { groups: object[] };
  const file = join(dir, 'rules.yml');
  await writeFile(file, stringify({ groups: [...groups, { name: 'charts', rules: recorded }] }));
  expect((await run('promtool', ['check', 'rules', file])).stdout).toContain(
    `SUCCESS: ${alerts.length + recorded.length} rules found`,
  );
  const labels = { job: 'grp', instance: 'n1:7953', role: 'disk' };
  const { summary, action } = alerts.find(({ name }) => name === 'GrpNodeNotReady') as (typeof alerts)[number];
  const annotations = {
    summary: summary.replace('{{ $labels.role }}', 'disk').replace('{{ $labels.instance }}', 'n1:7953'),
    description: action,
  };
  const full = {
    interval: '30s',
    input_series: [{ series: 'grp_node_not_ready{job="grp",instance="n1:7953",role="disk"}', values: '1x10' }],
    alert_rule_test: [
      {
        eval_time: '2m',
        alertname: 'GrpNodeNotReady',
        exp_alerts: [{ exp_labels: { ...labels, severity: 'critical' }, exp_annotations: annotations }],
      },
    ],
  };
  const tests = join(dir, 'tests.yml');
  await writeFile(tests, stringify({ rule_files: [file], tests: [full] }));
  expect((await run('promtool', ['test', 'rules', tests])).stdout).toContain('SUCCESS');
});

test.skipIf(!hasPromtool)('the alerts for jobs, that of the tutorial, and that for a wrong key fire', async () => {
  const dir = await mkdtemp(join(tmpdir(), 'grp-rules-'));
  onTestFinished(() => rm(dir, { recursive: true, force: true }));
  const tutorial = await readFile(new URL('../../../docs/jobs.md', import.meta.url), 'utf8');
  const rules = parse(/```yaml\n(- alert:[^`]+)```/.exec(tutorial)?.[1] ?? '') as unknown;
  const { groups } = prometheusRules() as { groups: object[] };
  const file = join(dir, 'rules.yml');
  await writeFile(file, stringify({ groups: [...groups, { name: 'tutorial', rules }] }));
  // As Prometheus stores them: it renames the label `job` of a metric.
  const job = '{job="grp",instance="n1:7953",exported_job="invoices"}';
  const series = {
    [`grp_job_succeeded_timestamp_seconds${job}`]: '0x1600',
    [`grp_job_failing${job}`]: '1x30',
    [`grp_job_overdue${job}`]: '1x30',
    // A node that tries to join every 10 seconds.
    'grp_swim_dropped_total{job="grp",instance="n1:7953",reason="stream: sealed"}': '0+6x30',
  };
  const firing = (time: string, names: readonly string[]) => ({
    expr: 'count by (alertname) (ALERTS{alertstate="firing"})',
    eval_time: time,
    exp_samples: names.map((name) => ({ labels: `{alertname="${name}"}`, value: 1 })),
  });
  const plan = {
    interval: '1m',
    input_series: Object.entries(series).map(([name, values]) => ({ series: name, values })),
    promql_expr_test: [
      firing('20m', ['GrpJobFails', 'GrpJobOverdue', 'GrpForeignMessages']),
      firing('24h', []),
      firing('26h', ['InvoicesNotSent']),
    ],
  };
  const tests = join(dir, 'tests.yml');
  await writeFile(tests, stringify({ rule_files: [file], evaluation_interval: '10m', tests: [plan] }));
  expect((await run('promtool', ['test', 'rules', tests])).stdout).toContain('SUCCESS');
});

test.skipIf(!hasPromtool)('the alert for an old backup follows the node that knows of the newest one', async () => {
  const dir = await mkdtemp(join(tmpdir(), 'grp-rules-'));
  onTestFinished(() => rm(dir, { recursive: true, force: true }));
  const [file, tests] = [join(dir, 'rules.yml'), join(dir, 'tests.yml')];
  await writeFile(file, stringify(prometheusRules()));
  // Both nodes took part in a backup at the time 0, and only n2 in the one a day later.
  const series = { n1: '0x1100', n2: '0x479 86400x620' };
  const firing = (time: string, count: number) => ({
    expr: 'count(ALERTS{alertname="GrpBackupOld",alertstate="firing"}) or vector(0)',
    eval_time: time,
    exp_samples: [{ labels: '{}', value: count }],
  });
  const plan = {
    interval: '3m',
    input_series: Object.entries(series).map(([instance, values]) => ({
      series: `grp_node_backup_timestamp_seconds{job="grp",instance="${instance}"}`,
      values,
    })),
    promql_expr_test: [firing('27h', 0), firing('49h', 0), firing('51h', 1)],
  };
  await writeFile(tests, stringify({ rule_files: [file], evaluation_interval: '10m', tests: [plan] }));
  expect((await run('promtool', ['test', 'rules', tests])).stdout).toContain('SUCCESS');
});
