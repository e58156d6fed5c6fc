import { expect, test } from 'vitest';
import { clusterModel } from '../src/cluster/cluster-model.ts';
import { stuckMemberFindings } from '../src/health/stuck-members.ts';

const deaf = 'it receives no messages from the leader n1; no response over UDP from n1';
const ignored = 'the leader n1 does not order its messages';
const confirms = 'it waits for the leader n1 to confirm messages';
const waits = (name: string): string => `it waits for ${name} to acknowledge messages`;

/** The reasons of n1, n2 and so on. The leader is n1. Only the nodes with an entry in `groups` report their view. */
function findingsOf(reasons: readonly (string | undefined)[], groups: readonly (string | undefined)[] = []) {
  const members = reasons.map((_, at) => ({ name: `n${at + 1}`, address: `10.0.0.${at + 1}:7946`, status: 'alive' }));
  const nodes = members.map(({ name, address }, at) => {
    const notReady = reasons[at] === undefined ? [] : [{ role: 'gms', code: 'lagging', reason: reasons[at] }];
    const http = `http://${address.replace('7946', '7953')}`;
    const view = groups[at] === undefined ? {} : { status: 'joined', group: groups[at] };
    const documents = {
      'swim.members': { members },
      'gms.view': view,
      'node.status': { roles: ['gms'], http, notReady },
    };
    return { name, http, isSelf: at === 0, reach: 'ok', documents };
  });
  return stuckMemberFindings(clusterModel({ nodes }, 0));
}

test.each([
  ['a follower that the leader waits for, and that hears nothing', [waits('n3'), confirms, deaf], 3],
  ['a leader that no follower hears', [waits('n2'), deaf, deaf], 1],
  ['a leader that hears no follower', [waits('n2'), ignored, ignored], 1],
])('the advice is to stop %s', (_, reasons, number) => {
  expect(findingsOf(reasons)).toMatchObject([
    { what: `n${number} stops the multicast group`, commands: [`grp node stop --node 10.0.0.${number}:7953`] },
  ]);
});

test.each([
  ['a follower stays behind, and nobody waits for it', [undefined, undefined, deaf]],
  ['it is unclear which end of a link is broken', [waits('n2'), ignored, confirms]],
  ['the group has two members', [waits('n2'), deaf]],
])('no node is to be stopped if %s', (_, reasons) => {
  expect(findingsOf(reasons)).toEqual([]);
});

test('members that report no view count, and those of another group do not', () => {
  const reasons = [undefined, deaf, deaf, undefined, undefined];
  expect(findingsOf(reasons, ['a', 'a', 'a'])).toEqual([]);
  expect(findingsOf(reasons.slice(0, 3), [undefined, 'a', 'a'])).toMatchObject([{ nodes: ['n1'] }]);
  expect(findingsOf(reasons, ['a', 'a', 'a', 'b', 'b'])).toMatchObject([{ nodes: ['n1'] }]);
});
