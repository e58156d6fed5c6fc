// Defines the charts, histograms and alerts for monitoring a cluster. This file contains only data.
//
// Each node samples the metrics of the charts and histograms into its history (figures.ts), from which the console's
// web page draws them. `grp metrics` turns the same definitions into a Grafana dashboard, and the alerts into
// Prometheus rules.
//
// In the alerts, a "log" is a Raft group. The metrics' prefixes name the part of a node that they come from: `swim` is
// the membership, `gms` the multicast group, and `dfs` the file store.
import { bucketBounds } from '@grp/host/api';

/** A chart of one metric over time, which appears on the console's web page and in the Grafana dashboard. */
export interface ChartDefinition {
  /** The key under which a node's history stores the metric's samples. */
  readonly id: string;
  readonly title: string;
  /** The metric in `/metrics`. */
  readonly metric: string;
  /** The label that distinguishes the metric's series, if a node has several. */
  readonly label?: string;
  /**
   * The value describes the whole cluster, so the chart shows the maximum over all nodes instead of a line for each.
   */
  readonly isShared?: true;
  /** `share` is a fraction of one CPU core: 1 is a whole core. */
  readonly unit: 'per second' | 'bytes' | 'share' | 'seconds' | 'files';
  /** The metric only grows, and the chart shows its rate of increase. */
  readonly isRate?: true;
}

/** The charts of a node, the most useful first. */
export const charts: readonly ChartDefinition[] = [
  {
    id: 'writes',
    title: 'Writes',
    metric: 'grp_raft_commit_index',
    label: 'group',
    unit: 'per second',
    isRate: true,
    isShared: true,
  },
  { id: 'cpu', title: 'CPU', metric: 'process_cpu_seconds_total', unit: 'share', isRate: true },
  { id: 'memory', title: 'Memory', metric: 'process_resident_memory_bytes', unit: 'bytes' },
  { id: 'disk', title: 'Free disk space', metric: 'grp_node_disk_free_bytes', unit: 'bytes' },
  { id: 'delay', title: 'Event-loop lag', metric: 'grp_node_timer_delay_seconds', unit: 'seconds' },
  {
    id: 'messages',
    title: 'Multicast messages',
    metric: 'grp_gms_sequence',
    unit: 'per second',
    isRate: true,
    isShared: true,
  },
  {
    id: 'files',
    title: 'File versions with too few replicas',
    metric: 'grp_dfs_under_replicated_files',
    unit: 'files',
    isShared: true,
  },
];

/** A histogram of durations, which appears on the console's web page and in the Grafana dashboard. */
export interface HistogramDefinition extends Pick<ChartDefinition, 'id' | 'title' | 'metric'> {
  /** The upper bounds of the buckets, in seconds. An extra bucket counts all longer durations. */
  readonly bounds: readonly number[];
}

/** The histograms of a node. */
export const histograms: readonly HistogramDefinition[] = [
  { id: 'syncs', title: 'fsync latency', metric: 'grp_raft_sync_duration_seconds', bounds: bucketBounds },
  { id: 'requests', title: 'HTTP requests', metric: 'grp_node_request_duration_seconds', bounds: bucketBounds },
];

/** An alerting rule for Prometheus. In its texts, Prometheus replaces `{{ $labels.instance }}` with the node. */
export interface AlertDefinition {
  readonly name: string;
  /** The condition, in PromQL. */
  readonly expr: string;
  /** How long the condition must hold before the alert fires, such as `5m`. */
  readonly for: string;
  readonly severity: 'critical' | 'warning';
  readonly summary: string;
  /** What the operator should do. */
  readonly action: string;
}

const node = '{{ $labels.instance }}';
// Our Raft metrics have a label `group`. If the scrape targets have a label of that name too, Prometheus renames ours
// to `exported_group`, so the rules allow for both. Targets with different values of `group` may be different clusters,
// so no rule compares across them.
const perCluster = 'job, group';
const perLog = 'job, group, exported_group';
const log = '{{ or $labels.exported_group $labels.group }}';

/** The alerts for Prometheus. */
export const alerts: readonly AlertDefinition[] = [
  {
    name: 'GrpNodeDown',
    expr: 'up{job="grp"} == 0',
    for: '1m',
    severity: 'critical',
    summary: `The node ${node} does not respond.`,
    action: 'Open the web page of another node (grp console). It names the command that starts this one.',
  },
  {
    name: 'GrpNoLeader',
    for: '30s',
    severity: 'critical',
    expr: `max by (${perLog}) (grp_raft_has_leader) == 0`,
    summary: `The log ${log} has no leader, so it accepts no writes.`,
    action: 'A majority of its servers must run and reach each other. grp top names the missing ones.',
  },
  {
    name: 'GrpReplicasDiffer',
    expr: `max by (${perLog}) (grp_raft_replicas_differ) == 1`,
    for: '1m',
    severity: 'critical',
    summary: `The servers of ${log} have different data.`,
    action:
      'grp raft verify names the servers and the entry. Find out which replica is right before you refill a server.',
  },
  {
    name: 'GrpNodeNotReady',
    expr: 'grp_node_not_ready == 1',
    for: '1m',
    severity: 'critical',
    summary: `{{ $labels.role }} of the node ${node} cannot work.`,
    action: 'grp doctor shows the reason.',
  },
  {
    name: 'GrpReplicaBehind',
    // Under load, every follower is slightly behind, so compare with what the log had committed a minute ago.
    expr: `grp_raft_applied_index < on (${perLog}) group_left max by (${perLog}) (grp_raft_commit_index offset 1m)`,
    for: '2m',
    severity: 'warning',
    summary: `The node ${node} stays behind in the log ${log}.`,
    action: 'Check its disk, its CPU and the network to the leader. grp top shows the state.',
  },
  {
    name: 'GrpMemberBehind',
    // The sequence is the number of the last message that a member has delivered.
    expr: `grp_gms_sequence < on (${perCluster}) group_left max by (${perCluster}) (grp_gms_sequence offset 1m)`,
    for: '2m',
    severity: 'warning',
    summary: `The node ${node} does not deliver the messages of its multicast group.`,
    action: 'Check the network to the leader: grp doctor --peer HOST:7946',
  },
  {
    name: 'GrpLostFiles',
    expr: 'grp_dfs_lost_files > 0',
    for: '1m',
    severity: 'critical',
    summary: '{{ $value }} versions of files cannot be read.',
    action: 'Start the servers that have replicas. grp dfs repair --status shows the state.',
  },
  {
    name: 'GrpNodeImpaired',
    expr: 'grp_node_warning == 1',
    for: '5m',
    severity: 'warning',
    summary: `The node ${node} works, but has a problem: {{ $labels.code }}.`,
    action: 'grp doctor shows the details.',
  },
  {
    name: 'GrpLimitNear',
    // A limit is the capacity of something that can fill up, in bytes or as a count.
    expr: 'grp_node_limit_used / grp_node_limit_max > 0.95',
    for: '1m',
    severity: 'critical',
    summary: `The node ${node} has almost reached its limit for {{ $labels.limit }}.`,
    action: 'grp doctor shows the way out.',
  },
  {
    name: 'GrpS3Fails',
    for: '5m',
    severity: 'warning',
    expr: 'sum by (job, instance) (rate(grp_s3_requests_total{status=~"50[03]"}[5m])) > 0.01 * sum by (job, instance) (rate(grp_s3_requests_total[5m]))',
    summary: `The node ${node} cannot serve more than 1 % of the requests of S3 clients.`,
    action: 'grp doctor and grp dfs repair --status show the reason.',
  },
  {
    name: 'GrpMembersDiffer',
    for: '5m',
    severity: 'warning',
    expr: `max by (${perCluster}) (grp_swim_members{status="alive"}) != min by (${perCluster}) (grp_swim_members{status="alive"})`,
    summary: 'The nodes do not agree about who is alive.',
    action: 'Check the network between the nodes: grp doctor --peer HOST:7946',
  },
  {
    name: 'GrpForeignMessages',
    for: '10m',
    severity: 'warning',
    expr: 'rate(grp_swim_dropped_total{reason=~"(stream: )?(decrypt|plaintext|sealed|label)"}[5m]) > 0',
    summary: `The node ${node} receives messages with another key or label.`,
    action: 'Compare the key files and labels of the nodes: grp swim keys',
  },
  {
    name: 'GrpLeaderChanges',
    for: '5m',
    severity: 'warning',
    expr: 'increase(grp_raft_leader_changes_total[15m]) > 3',
    summary: `The log ${log} changes its leader again and again.`,
    action: 'A disk or the network is slow. Compare the charts of the nodes.',
  },
  {
    name: 'GrpBackupOld',
    // The limit gives a nightly backup two hours to run. Only the nodes that `grp backup` has asked have the metric.
    expr: `time() - max by (${perCluster}) (grp_node_backup_timestamp_seconds) > 26 * 3600`,
    for: '5m',
    severity: 'warning',
    summary: 'The last complete backup is more than 26 hours old.',
    action: 'Run grp backup by hand to see why it fails, and check its schedule.',
  },
  {
    name: 'GrpJobFails',
    expr: 'grp_job_failing == 1',
    for: '1m',
    severity: 'warning',
    // Prometheus renames our label `job` to `exported_job`, because it uses `job` for the name of the scrape job.
    summary: 'The job {{ or $labels.exported_job $labels.job }} fails.',
    action: 'See the cause with grp job ls --failed, and its output with grp job runs NAME',
  },
  {
    name: 'GrpJobOverdue',
    expr: 'grp_job_overdue == 1',
    for: '15m',
    severity: 'warning',
    summary: 'The job {{ or $labels.exported_job $labels.job }} is due, but its run does not begin.',
    action: 'grp job ls says whether the last run has not ended, or no host begins it. grp job rm removes an old job.',
  },
];
