// Works out what is wrong with a cluster, and what an operator should do about it. The console's web page, `grp top`
// and `grp doctor` all show the result (see docs/adr/0017-nodes-judge-the-cluster.md).
//
// `healthOf` runs a list of stateless checks on a `ClusterModel`. Each returns "findings": descriptions of a problem,
// with advice (see finding.ts). Several checks can notice the same problem, so many of them skip the cases that another
// check reports. The larger checks have files of their own, and the small ones are at the end of this file.
import { listText, plural, groupBy } from '@grp/core/internal';
import { isThere, type ClusterModel, type NodeRow } from '../cluster/cluster-state.ts';
import { durationText } from '../duration-text.ts';
import { completeCommand, namesOf, restartAdvice } from './advice.ts';
import { fileFindings } from './file-health.ts';
import { earliest, type Finding, type Traced } from './finding.ts';
import { keyFindings, withUsualKey } from './key-findings.ts';
import { leaderPortFindings } from './leader-ports.ts';
import { memberFindings } from './member-findings.ts';
import { laggardsIn, progressFindings } from './progress.ts';
import { leaderFindings, ownFindings, voterFindings } from './raft-findings.ts';
import {
  insecureFindings,
  reasonFindings,
  retirementFindings,
  startFindings,
  warningFindings,
} from './reason-findings.ts';
import { spareOf } from './services.ts';
import { splitFindings } from './split-groups.ts';
import { stuckMemberFindings } from './stuck-members.ts';

type Rows = readonly NodeRow[];

/** Returns the problems of a cluster, the worst first. For a healthy cluster, returns one finding that says so. */
export function healthOf(model: ClusterModel): readonly Traced[] {
  const { rows } = model;
  if (rows.length === 0) return [{ level: 'notice', what: 'Waiting for the first response' }];
  const usualKeyRows = withUsualKey(rows);

  // The checks are listed by urgency. The sort below is stable, so it keeps this order within each level.
  const findings: readonly Traced[] = [
    ...leaderFindings(model),
    ...leaderPortFindings(model),
    ...stuckMemberFindings(model),
    ...ownFindings(model),
    ...keyFindings(model),
    ...memberFindings(usualKeyRows, model),
    ...reasonFindings(usualKeyRows, model),
    ...progressFindings(model),
    ...voterFindings(model),
    ...splitFindings(rows),
    ...deliveryFindings(rows),
    ...fileFindings(model),
    ...startFindings(usualKeyRows),
    ...retirementFindings(rows),
    ...insecureFindings(rows),
    ...warningFindings(rows),
    ...clockFindings(rows),
    ...jobFindings(model),
    ...versionFindings(rows),
    ...faultFindings(rows),
    ...tokenFindings(rows),
  ];
  if (findings.length === 0) return [wellFinding(model)];

  // Each finding with the level `trouble` says in `loses` what the cluster as a whole has lost. That is `service` if
  // any check has set the field, or if some role works on no node. Otherwise it is only `redundancy`.
  const isServed = findings.every(({ loses }) => loses === undefined) && servesAllRoles(model);
  return findings
    .toSorted((a, b) => Number(b.level === 'trouble') - Number(a.level === 'trouble'))
    .map((one) => ({
      ...one,
      ...(one.level === 'trouble' && { loses: isServed ? ('redundancy' as const) : ('service' as const) }),
      ...(one.commands && { commands: one.commands.map((text) => completeCommand(text, model)) }),
    }));
}

/** Whether each role of the cluster works on at least one node. */
function servesAllRoles(model: ClusterModel): boolean {
  const rows = model.rows.filter(({ state }) => state !== 'left');
  // Laggards are the Raft servers and multicast members that are falling behind their leader.
  const laggards = laggardsIn(model);
  const serves = (row: NodeRow, role: string): boolean =>
    isThere(row) &&
    row.roles.includes(role) &&
    !row.notReady.some((one) => one.role === role && !one.isBrief) &&
    !laggards.some((one) => one.row === row && one.role === role);
  // The roles of a node that is down are inferred from the ports that it announced. Every replicated role announces the
  // port of raft, so `raft` can appear as a role even though no node has it.
  const hasLog = model.raft.length > 0;
  return [...new Set(rows.flatMap(({ roles }) => roles))].every(
    (role) => (role === 'raft' && hasLog) || rows.some((row) => serves(row, role)),
  );
}

/** Says that the cluster is healthy, and how many nodes may fail before some service stops. */
function wellFinding(model: ClusterModel): Finding {
  const present = model.rows.filter(isThere);
  const askedCount = present.filter(({ reach }) => reach !== 'skipped').length;
  const what = wellText(present.length, askedCount);
  const spare = spareOf(model);
  if (spare === undefined) return { level: 'well', what };
  const isAlone = spare === 0 && present.length === 1;
  const effect = isAlone ? 'No other can replace it.' : `The cluster tolerates ${plural(spare, 'failure')}.`;
  return { level: 'well', what, effect };
}

function wellText(count: number, askedCount: number): string {
  if (askedCount < count) return `Only ${askedCount} of ${count} nodes are asked, and they report no problem`;
  return count === 1 ? 'The node works' : `All ${count} nodes work`;
}

/**
 * Reports a violation of total order. Members of a multicast group that have delivered the same number of messages must
 * have the same hash of those messages.
 */
function deliveryFindings(rows: Rows): readonly Finding[] {
  const joined = rows.flatMap(({ group }) => (group?.status === 'joined' ? [group] : []));
  // Each multicast group has its own sequence numbers, so compare members only within a group. Without a quorum, so has
  // each side of a partition, and the sides differ in their members.
  const keyOf = ({ group, founding, quorum, members, sequence }: (typeof joined)[number]): string =>
    JSON.stringify([group, founding, quorum === 'none' ? members : [], sequence]);
  return [...groupBy(joined, keyOf).values()]
    .filter((parts) => new Set(parts.map(({ orderHash }) => orderHash)).size > 1)
    .map(([first]) => ({
      level: 'trouble',
      loses: 'service',
      what: `Members of the multicast group have different messages up to number ${first?.sequence}`,
      todo: 'This is a bug in grp. Keep the logs and report it:',
      commands: ['grp gms view --json'],
    }));
}

/** The smallest difference between clocks that is reported. A smaller one may only be the latency of a response. */
const clockSkewMinMs = 5_000;

/**
 * Reports the nodes whose clocks differ from the median of all clocks. `setAt` is when a node's clock last jumped, or
 * else when the node started.
 */
function clockFindings(rows: Rows): readonly Finding[] {
  const clocks = rows.flatMap(({ name, clock }) => (clock === undefined ? [] : [{ name, ...clock }]));
  const sorted = clocks.map(({ aheadMs }) => aheadMs).toSorted((a, b) => a - b);
  const median = sorted[Math.floor((sorted.length - 1) / 2)] ?? 0;
  return clocks
    .filter(({ aheadMs }) => Math.abs(aheadMs - median) >= clockSkewMinMs)
    .map(({ name, aheadMs, setAt }) => {
      const [difference, side] = [Math.abs(aheadMs - median), aheadMs > median ? 'ahead of' : 'behind'];
      return {
        level: 'notice',
        what: `The clock of ${name} is ${durationText(difference)} ${side} the others`,
        since: setAt,
        effect: 'Jobs, logins and certificates depend on the clock.',
        todo: `On ${name}, synchronize it:`,
        commands: ['sudo timedatectl set-ntp true'],
      };
    });
}

/** Reports the scheduled jobs that fail. A job has a `problem` if the cause is something other than a failed run. */
function jobFindings({ jobs }: ClusterModel): readonly Finding[] {
  return jobs.flatMap(({ name, failingSince: since, result, error, last, problem }): readonly Finding[] => {
    if (problem !== undefined) {
      return [
        {
          level: 'notice',
          what: `The job ${name} does not run`,
          since,
          why: problem,
          todo: 'See all jobs:',
          commands: ['grp job ls'],
        },
      ];
    }
    const why = `${error === '' ? result : error} on ${last?.host ?? '?'}`;
    const advice = { todo: 'See its output:', commands: [`grp job runs ${name}`] };
    return since === undefined ? [] : [{ level: 'notice', what: `The job ${name} fails`, since, why, ...advice }];
  });
}

/** The oldest release whose nodes work beside those of this one. */
const oldestCompatible = '0.10.0';

/** Whether a node that reports this version is too old to work beside nodes of this release. */
export function isTooOld(version: string): boolean {
  return byNumber(version, oldestCompatible) < 0;
}

/**
 * Reports the nodes that run an older release than the newest in the cluster, with one finding for each release. That is
 * normal during an upgrade, unless their release is too old to work beside this one.
 */
function versionFindings(rows: Rows): readonly Finding[] {
  const known = rows.filter(({ version, reach }) => version !== '' && reach === 'ok');
  const newest = known
    .map(({ version }) => version)
    .toSorted(byNumber)
    .at(-1);
  return [...groupBy(known, ({ version }) => version)]
    .filter(([version]) => version !== newest)
    .map(([version, old]) => {
      const names = namesOf(old);
      return {
        level: isTooOld(version) ? 'trouble' : 'notice',
        what: `${listText(names)} ${names.length === 1 ? 'runs' : 'run'} the old version ${version}`,
        since: earliest(old.map(({ startedAt }) => startedAt)),
        why: `others run ${newest}${isTooOld(version) ? `, and only ${oldestCompatible} or later works beside this release` : ''}`,
        ...restartAdvice(rows, old, `Install ${newest} on ${listText(names)}`),
      };
    });
}

const byNumber = new Intl.Collator('en', { numeric: true }).compare;

/** Reports network faults that were injected with `grp node faults`. */
function faultFindings(rows: Rows): readonly Traced[] {
  const faulty = rows.filter(({ faults }) => faults.length > 0);
  return faulty.map(({ name, faults, http }) => ({
    level: 'notice',
    what: `Somebody causes network faults on ${name} on purpose`,
    why: faults.join(', '),
    // Faults are texts such as "loss 10 %" or "2 blocked". The topic `blocks` means that all of them are cut links.
    ...(faults.every((fault) => fault.endsWith(' blocked')) && { topic: 'blocks' }),
    todo: http === undefined ? `On ${name}, end them:` : 'End them:',
    commands: [`grp node faults --clear${http === undefined ? '' : ` --node ${http.replace(/^http:\/\//, '')}`}`],
  }));
}

/** Reports the nodes that reject the token of the node that was asked. */
function tokenFindings(rows: Rows): readonly Finding[] {
  const denied = namesOf(rows.filter(({ reach }) => reach === 'denied'));
  if (denied.length === 0) return [];
  const what = `${listText(denied)} ${denied.length === 1 ? 'has' : 'have'} another token for HTTP`;
  return [{ level: 'notice', what, todo: 'Start all nodes with the same --token-file.' }];
}
