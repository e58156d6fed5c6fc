// Finds the nodes that have a wrong cluster key, which is the shared secret that encrypts the traffic between nodes. A
// row's `key` is a fingerprint, `none` if the node has no key, or `other` if it has refused the key of the asked node.
import { groupBy, listText } from '@grp/core/internal';
import { isThere, type ClusterModel, type NodeRow } from '../cluster/cluster-state.ts';
import { namesOf, restartAdvice } from './advice.ts';
import { earliest, type Finding } from './finding.ts';
import { spareText } from './services.ts';

type Rows = readonly NodeRow[];

/**
 * Leaves out the nodes that are excluded from the cluster by a wrong key, because `keyFindings` explains their state.
 */
export function withUsualKey(rows: Rows): Rows {
  const withOtherKey = nodesWithOtherKey(rows);
  return rows.filter((row) => !withOtherKey.includes(row));
}

/** Returns the nodes whose cluster key differs from the most common one, so that the others refuse their messages. */
function nodesWithOtherKey(rows: Rows): Rows {
  const keyed = rows.filter(({ key }) => key !== undefined);
  const counts = [...groupBy(keyed, ({ key }) => key)].toSorted(([, a], [, b]) => b.length - a.length);
  const usual = counts[0]?.[0];
  // During a key rotation, nodes use different keys but accept both. So a difference is reported only if some node is
  // also down or cannot join.
  const isApart = rows.some((row) => row.state === 'down' || row.notReady.some(({ code }) => code === 'no-seed'));
  if (!isApart) return [];
  // Even then, a node's key is evidently accepted if the node is in one membership with nodes that have the usual key.
  const isUsualKeyJoined = keyed.some((row) => row.key === usual && isJoined(row));
  return keyed.filter((row) => row.key !== usual && !(isUsualKeyJoined && isJoined(row)));
}

/** Whether a node is a live member in the asked node's membership, and nothing suggests that this is out of date. */
function isJoined({ address, state, key, notReady }: NodeRow): boolean {
  const isListed = address !== '' && (state === 'alive' || state === 'suspect');
  return isListed && key !== 'other' && !notReady.some(({ code }) => code === 'no-seed');
}

/** Reports the nodes that have a wrong cluster key, in one finding. */
export function keyFindings(model: ClusterModel): readonly Finding[] {
  const withOtherKey = nodesWithOtherKey(model.rows);
  if (withOtherKey.length === 0) return [];
  const names = namesOf(withOtherKey);
  const verb = names.length === 1 ? 'has' : 'have';
  const what = `${listText(names)} ${verb} ${withOtherKey.every(({ key }) => key === 'none') ? 'no' : 'another'} cluster key`;
  const source = withUsualKey(model.rows).find(isThere)?.name ?? 'another node';
  const advice = restartAdvice(model.rows, withOtherKey, `Copy the key file of ${source} to ${listText(names)}`);
  const since = earliest(withOtherKey.map(({ startedAt, changedAt }) => startedAt ?? changedAt));
  const effect = [`The others refuse ${names.length === 1 ? 'its' : 'their'} messages.`, spareText(model)]
    .filter(Boolean)
    .join(' ');
  return [{ level: 'trouble', what, nodes: names, since, effect, ...advice }];
}
