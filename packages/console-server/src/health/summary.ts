// Builds what the console's web page and `grp top` show of a cluster: its problems (health.ts), and the lists of its
// nodes, services and jobs.
import { shellWord } from '@grp/core/internal';
import { withoutGroupAdvice } from '../cluster/blocked-group.ts';
import {
  hasEnded,
  localState,
  shownState,
  stateSince,
  type ClusterModel,
  type NodeRow,
  type Reason,
} from '../cluster/cluster-state.ts';
import { logName } from '../cluster/group-reports.ts';
import { localClusterCommand } from './advice.ts';
import { plainFinding, type Finding, type Headline } from './finding.ts';
import { headlinesOf } from './headlines.ts';
import { healthOf } from './health.ts';
import { withUsualKey } from './key-findings.ts';
import { servicesOf, unreplicatedServices, type Service } from './services.ts';

type Rows = readonly NodeRow[];

/** A node as the console lists it. Times are in wall-clock milliseconds. */
export interface NodeSummary
  extends
    Pick<
      NodeRow,
      'name' | 'isSelf' | 'address' | 'addresses' | 'http' | 'reach' | 'reason' | 'roles' | 'version' | 'startedAt'
    >,
    Pick<NodeRow, 's3' | 'rttMs' | 'disk' | 'memoryBytes' | 'cores' | 'faults' | 'isRecorded'> {
  /** The state from the point of view of the node that was asked. Nodes on the other side of a partition are `down`. */
  readonly state: ReturnType<typeof localState>;
  /**
   * The state that the console shows. It is the same from both sides of a partition: the nodes on the smaller side are
   * `cut`.
   */
  readonly shownState: ReturnType<typeof shownState>;
  /**
   * The node's process has certainly ended, because its host refuses connections. Otherwise, a node that is `down` may
   * only be cut off.
   */
  readonly hasEnded?: boolean;
  /** When the node entered its current state, for example when it went down or stopped responding. */
  readonly since: number | undefined;
  /** The reasons why the node is not ready, followed by its warnings. */
  readonly problems: readonly Reason[];
  /** The Raft groups that the node leads, by their display names, such as "the key-value store". */
  readonly leads: readonly string[];
  /** The command that prints the node's log, if the node belongs to a cluster of `grp cluster up`. */
  readonly logCommand?: string | undefined;
}

/** The state of a cluster at one time. */
export interface ClusterSummary {
  readonly findings: readonly Finding[];
  /** The findings as they are shown to people, with those that result from unreachable nodes merged into one. */
  readonly headlines: readonly Headline[];
  /** Nodes with problems come first. */
  readonly nodes: readonly NodeSummary[];
  readonly services: readonly Service[];
  readonly jobs: ClusterModel['jobs'];
}

/** Returns what the console shows first: the problems of a cluster, and its nodes, services and jobs. */
export function summarize(model: ClusterModel): ClusterSummary {
  // Jobs are kept in the key-value store, so none can start while the store has no leader.
  const isBlocked = model.raft.some(({ name, leader }) => name === 'kv' && leader === undefined);
  const traced = healthOf(model);
  return {
    findings: traced.map(plainFinding),
    headlines: headlinesOf(traced, withUsualKey(model.rows), model),
    nodes: problemsFirst(model.rows).map((row) => summaryOf(row, model.rows)),
    services: [...servicesOf(model), ...unreplicatedServices(model)],
    jobs: model.jobs.map((job) => (isBlocked ? { ...job, isBlocked } : job)),
  };
}

/** The fields of a row that only the checks need. They are left out of a `NodeSummary`. */
const internalFields: ReadonlySet<string> = new Set<keyof NodeRow>([
  'sees',
  'seenSince',
  'group',
  'raft',
  'clock',
  'key',
  'lacksStatus',
  'ageMs',
  'notReady',
  'warnings',
  'diskFails',
  'summaries',
  'isNew',
  'earlier',
  'replication',
  'isAcross',
  'isCutOff',
]);

function summaryOf(row: NodeRow, rows: Rows): NodeSummary {
  const { raft, notReady, warnings } = row;
  const shown = Object.entries(row).filter(([field]) => !internalFields.has(field));
  return {
    ...(Object.fromEntries(shown) as Omit<NodeSummary, 'state' | 'since' | 'problems' | 'leads'>),
    state: localState(row),
    shownState: shownState(row),
    hasEnded: hasEnded(row),
    since: stateSince(row),
    problems: [...notReady, ...warnings].map((one) => ({ ...one, words: withoutGroupAdvice(one.words) })),
    leads: raft.filter(({ role }) => role === 'leader').map(({ group }) => logName(group)),
    logCommand: localClusterCommand(rows, `logs ${shellWord(row.name)}`),
  };
}

/**
 * The states that the console shows, the most urgent first. A `cut` node is on the smaller side of a partition. A
 * `silent` node does not respond, although SWIM still lists it as alive.
 */
const urgency = ['down', 'cut', 'silent', 'unready', 'suspect', 'unknown', 'alive', 'left'] as const;

/**
 * Sorts the rows by the urgency of their state. Among the nodes that are alive, those with warnings or injected faults
 * come first. Equally urgent rows keep their order.
 */
export function problemsFirst(rows: Rows): Rows {
  const rank = (row: NodeRow): number => {
    const state = shownState(row);
    const isImpaired = [...row.faults, ...row.warnings].length > 0;
    return urgency.indexOf(state) - (state === 'alive' && isImpaired ? 0.5 : 0);
  };
  return rows.toSorted((a, b) => rank(a) - rank(b));
}
