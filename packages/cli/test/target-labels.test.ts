import { execFile } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { alerts, charts, type ChartDefinition } from '@grp/node/api';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, test } from 'vitest';
import { stringify } from 'yaml';
import { chartQuery, prometheusRules } from '../src/commands/metrics/index.ts';

const run = promisify(execFile);
const hasPromtool = await run('promtool', ['--version']).then(
  () => true,
  () => false,
);

type Labels = Readonly<Record<string, string>>;

function named(metric: string, labels: Labels): string {
  return `${metric}{${Object.entries(labels)
    .map(([name, value]) => `${name}="${value}"`)
    .join()}}`;
}

function firing(name: string, labels: Labels, summary: string) {
  const { severity, action: description } = alerts.find((alert) => alert.name === name) as (typeof alerts)[number];
  const alert = { exp_labels: { job: 'grp', ...labels, severity }, exp_annotations: { summary, description } };
  return { eval_time: '10m', alertname: name, exp_alerts: [alert] };
}

/** The log of kv is much longer than that of the chat, which has no leader. n2 stays behind in kv. */
function plan(target: Labels, logLabel: string, others: Readonly<Record<string, string>> = {}) {
  const at = (instance: string): Labels => ({ job: 'grp', instance, ...target });
  const series = { ...others };
  for (const instance of ['n1', 'n2']) {
    const [kv, chat] = ['kv', 'chat'].map((log) => ({ ...at(instance), [logLabel]: log })) as [Labels, Labels];
    for (const metric of ['grp_raft_commit_index', 'grp_raft_applied_index']) {
      series[named(metric, kv)] = instance === 'n1' ? '1000+60x20' : '900x20';
      series[named(metric, chat)] = '5x20';
    }
    series[named('grp_raft_has_leader', kv)] = '1x20';
    series[named('grp_raft_has_leader', chat)] = '0x20';
    series[named('grp_gms_sequence', at(instance))] = '70x20';
    series[named('grp_swim_members', { ...at(instance), status: 'alive' })] = '2x20';
  }

  const writes = chartQuery(charts.find(({ id }) => id === 'writes') as ChartDefinition);
  return {
    interval: '1m',
    input_series: Object.entries(series).map(([name, values]) => ({ series: name, values })),
    alert_rule_test: [
      firing('GrpNoLeader', { ...target, [logLabel]: 'chat' }, 'The log chat has no leader, so it accepts no writes.'),
      firing('GrpReplicaBehind', { ...at('n2'), [logLabel]: 'kv' }, 'The node n2 stays behind in the log kv.'),
    ],
    promql_expr_test: [
      { expr: 'count(ALERTS)', eval_time: '10m', exp_samples: [{ labels: '{}', value: 2 }] },
      {
        expr: writes.replace('$job', 'grp').replace('$__rate_interval', '5m'),
        eval_time: '10m',
        exp_samples: [
          { labels: named('', { ...target, [logLabel]: 'kv' }), value: 1 },
          { labels: named('', { ...target, [logLabel]: 'chat' }), value: 0 },
        ],
      },
    ],
  };
}

test.skipIf(!hasPromtool)('rules and charts tell the logs apart, also if the targets have a label group', async () => {
  const folder = await temporaryFolder();
  const [rules, tests] = [join(folder, 'rules.yml'), join(folder, 'tests.yml')];
  const staging = { job: 'grp', instance: 's1', group: 'staging' };
  const otherCluster = {
    [named('grp_gms_sequence', staging)]: '3x20',
    [named('grp_swim_members', { ...staging, status: 'alive' })]: '1x20',
    [named('grp_raft_applied_index', { ...staging, exported_group: 'kv' })]: '7x20',
  };
  const plans = [plan({}, 'group'), plan({ group: 'production' }, 'exported_group', otherCluster)];
  await writeFile(rules, stringify(prometheusRules()));
  await writeFile(tests, stringify({ rule_files: [rules], tests: plans }));

  expect((await run('promtool', ['test', 'rules', tests])).stdout).toContain('SUCCESS');
});
