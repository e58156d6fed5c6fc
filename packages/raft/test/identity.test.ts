// Single rules about the identity of a group, on the state of one server.
import { judgeGroup } from '@grp/core/judgement';
import { createWorld } from '@grp/sim';
import { describe, expect, test } from 'vitest';
import type { GroupFacts, GroupId } from '../src/managed/group/facts.ts';
import { admits, mustStartOver, nextGroupId, rivalOf, foreignServersOf } from '../src/managed/group/identity.ts';
import { nextSteps } from '../src/managed/group/leader.ts';
import { ManagerMachine, verdictOn, viewOf, type GroupInput } from '../src/managed/group/machine.ts';
import { reportsOf } from '../src/managed/group/reports.ts';
import type { GroupState, KnownPeer } from '../src/managed/group/state.ts';
import type { RaftStatus } from '../src/index.ts';

const final: GroupId = { value: 'x', state: 'final' };

interface Given {
  readonly groupId?: GroupId;
  readonly voters?: readonly string[];
  readonly learners?: readonly string[];
  readonly lastIndex?: number;
  /** The views of other servers of the cluster, by name. */
  readonly peers?: Readonly<Record<string, Partial<GroupFacts>>>;
}

/** The leader `a`. */
function machineOf({ groupId = final, voters = ['a', 'b', 'c'], learners = [], lastIndex = 5, peers = {} }: Given) {
  const { random } = createWorld({ seed: 1 });
  const options = { name: 'a', address: 'a:1', label: '', hasSeeds: false, voters: { min: 3, max: 7 } };
  const machine = new ManagerMachine({ ...options, random, now: 0, wallMs: 0 });
  const addresses = Object.fromEntries([...voters, ...learners].map((id) => [id, `${id}:1`]));
  const configuration = { voters, learners, outgoing: [], addresses };
  const status = {
    id: 'a',
    role: 'leader',
    leader: 'a',
    isCaughtUp: true,
    followers: {},
    lastIndex,
    commitIndex: lastIndex,
    configuration,
    configurationIndex: 0,
  } as unknown as RaftStatus;
  const surroundings = { contacts: Object.keys(peers).map((name) => `${name}:1`), members: [], announced: [] };
  machine.step([{ type: 'identified', identity: { id: 'a' }, memory: { groupId }, hasChecked: true }], 0);
  machine.step([{ type: 'observed', status, surroundings }], 0);
  for (const [id, given] of Object.entries(peers)) {
    const view = { ...viewOf(machine.state), ...given };
    const response = { node: id, id, peer: `${id}:1`, wantsIn: false, view, hasRemovedYou: false, hasYou: true };
    machine.step([{ type: 'answered', from: `${id}:1`, response }], 0);
  }
  // The machine may have asked to start over.
  machine.state.status = status;
  return machine;
}

const stateOf = (given: Given) => machineOf(given).state as GroupState & { status: RaftStatus };

describe('a server', () => {
  test('that is the only voter admits only its learners, also from a release without ids', () => {
    const state = stateOf({ voters: ['a'], learners: ['b'] });
    expect([admits(state, 'b', ''), admits(state, 'z', '')]).toEqual([true, false]);
    expect(admits(stateOf({}), 'z', '')).toBe(true);
  });

  test.each<[own: GroupId['state'], greeting: string, isAdmitted: boolean]>([
    ['founded', '?y', true],
    ['founded', '=y', false],
    ['final', '?y', false],
    ['final', '=y', false],
    ['final', '?x', true],
  ])('whose id x is %s responds to the greeting %s with %s', (state, greeting, isAdmitted) => {
    expect(admits(stateOf({ groupId: { value: 'x', state } }), 'b', greeting)).toBe(isAdmitted);
  });

  test.each<[said: string, verdict: object, isAdmitted: boolean, startsOver: boolean]>([
    ['the leader says that it is no voter', { isVoter: false }, true, false],
    ['the leader says that it is a voter', { isVoter: true }, false, true],
    ['a leader of 0.2.0 has its address among the voters', { view: { leader: 'b', voters: ['a:1'] } }, false, true],
    ['only a follower says that it is no voter', { isVoter: false, view: { leader: 'c' } }, false, false],
  ])('that is empty and has its name as id, if %s', (_said, verdict, isAdmitted, startsOver) => {
    const state = stateOf({ voters: [], lastIndex: 0, peers: { b: { phase: 'member', leader: 'b' } } });
    const peer = state.peers.get('b:1') as KnownPeer;
    const view = { ...peer.facts.view, ...(verdict as { view?: object }).view };
    Object.assign(peer, { verdict: { ...peer.verdict, ...verdict, view } });
    expect([admits(state, 'b', '=x'), mustStartOver(state)]).toEqual([isAdmitted, startsOver]);
  });

  test('takes a server of another lineage for a foreign server, also with the same id of the group', () => {
    const state = stateOf({ peers: { b: { lineage: 'forked' }, c: {} } });
    expect(foreignServersOf(state).map(({ facts }) => facts.node)).toEqual(['b']);
  });

  test('whose id has become final takes another proposal for a foreign server, unless that may be outdated', () => {
    const groupId: GroupId = { value: 'y', state: 'founded' };
    const machine = machineOf({ groupId: { value: 'x', state: 'founded' }, peers: { b: { groupId } } });
    const { verdict: response, facts } = machine.state.peers.get('b:1') as KnownPeer;
    const foreignServersAfter = (input: GroupInput, now: number) => {
      machine.step([input], now);
      return foreignServersOf(machine.state).map(({ address }) => address);
    };
    const input = { type: 'answered', from: 'b:1', response } as GroupInput;

    expect(foreignServersAfter({ type: 'survey' }, 1)).toEqual([]);
    expect(foreignServersAfter({ type: 'saved', memory: { groupId: final } }, 2)).toEqual([]);
    expect(foreignServersAfter(input, 3)).toEqual([]); // to the request of the survey
    const request = { from: { ...facts, peer: 'new:1' }, isInvited: true };
    expect(foreignServersAfter({ type: 'asked', request }, 4)).toEqual(['new:1']);
    expect(foreignServersAfter(input, 5)).toEqual(['b:1', 'new:1']);
  });

  test('takes no id from a server of another lineage', () => {
    const groupId: GroupId = { value: 'y', state: 'assigned' };
    expect(nextGroupId(stateOf({ groupId, peers: { b: { groupId: final } } }))).toEqual(final);
    expect(nextGroupId(stateOf({ groupId, peers: { b: { groupId: final, lineage: 'other' } } }))).toEqual(groupId);
  });

  describe('that proposes an id', () => {
    const [time, yearMs] = [1_800_000_000_000, 31_536_000_000];
    const idAt = (first: string, ms: number): GroupId => ({
      value: `${first}${ms.toString(16).padStart(11, '0')}00000000`,
      state: 'founded',
    });
    const next = (own: number, ...others: readonly GroupId[]) => {
      const peers = Object.fromEntries(others.map((groupId, at) => [at === 0 ? 'b' : 'c', { groupId }]));
      return stateOf({ groupId: idAt('f', own), peers });
    };

    test.each([-yearMs, yearMs])('does not use a clock that is off by %i ms, its own or another', (offMs) => {
      const [wrong, right] = [idAt('f', time + offMs), idAt('f', time)];
      expect(nextGroupId(next(time + offMs, right))).toEqual(wrong);
      expect(nextGroupId(next(time, wrong))).toEqual(right);
      expect(nextGroupId(next(time + offMs, right, right))).toEqual(idAt('0', time));
      expect(nextGroupId(next(time, wrong, right))).toEqual(idAt('0', time));
    });

    test('does not wait for a missing voter if the others agree, and otherwise only for a minute', () => {
      expect(nextGroupId(next(time, idAt('f', time + 5_000)))).toEqual(idAt('0', time + 5_000));
      const state = Object.assign(next(time - yearMs, idAt('f', time)), { now: 60_000 });
      expect(nextGroupId(state)).toEqual(idAt('0', time));
    });

    test('takes the proposal of a server that compares no clocks', () => {
      expect(nextGroupId(next(time, idAt('0', time + yearMs)))).toEqual(idAt('0', time + yearMs));
    });
  });

  test('starts over beside an existing group only while its log is empty', () => {
    const given: Given = { groupId: { value: 'y', state: 'founded' }, peers: { b: { groupId: final } } };
    expect([0, 1].map((lastIndex) => mustStartOver(stateOf({ ...given, lastIndex })))).toEqual([true, false]);
  });

  test('that has lost its log is neither new nor alone', () => {
    const peers = { b: { groupId: final } };
    const emptied = stateOf({ groupId: { value: 'y', state: 'founded' }, voters: [], lastIndex: 0, peers });
    const first = stateOf({ voters: ['a'] });
    for (const { status } of [emptied, first]) Object.assign(status, { loss: { silentVoters: [] } });
    expect([viewOf(emptied).phase, mustStartOver(emptied), admits(first, 'b', '=x')]).toEqual(['member', false, true]);
  });

  test('tells a server of its removal also if that has a snapshot from after the removal', () => {
    const state = stateOf({});
    Object.assign(state.status, { committedConfiguration: { index: 3, configuration: state.status.configuration } });
    const verdicts = [4, 6].map((configurationIndex) => verdictOn(state, { id: 'd', configurationIndex }));
    expect(verdicts.map(({ hasRemovedYou }) => hasRemovedYou)).toEqual([true, false]);
  });

  test('believes its log that a server of release 0.1.0 leads, which does not say so itself', () => {
    const doubts = [undefined, 1].map((leaderlessMs) => {
      const state = stateOf({ peers: { b: { leader: undefined, leaderlessMs }, c: {} } });
      Object.assign(state.status, { role: 'follower', leader: 'b' });
      return judgeGroup({ name: 'kv', reports: reportsOf(state) }).doubt?.reason;
    });
    expect(doubts).toEqual([undefined, 'it has no leader']);
  });

  test('judges another group by its servers that respond, not by the last facts of one that has stopped', () => {
    const groupId: GroupId = { value: 'y', state: 'final' };
    const state = stateOf({ peers: { b: {}, y1: { groupId, runningCount: 3 }, y2: { groupId, runningCount: 1 } } });
    expect(rivalOf(state, viewOf(state))?.facts.node).toBe('y1');
    Object.assign(state.peers.get('y1:1') ?? {}, { reach: 'silent' });
    expect(rivalOf(state, viewOf(state))).toBeUndefined();
  });

  test('does not count its data against release 0.1.0, which would reach the opposite result', () => {
    const other = { groupId: { value: 'y', state: 'final' }, runningCount: 3 } as const;
    const rivals = [0, undefined].map((commandIndex) => {
      const state = stateOf({ voters: ['a'], peers: { y: { ...other, commandIndex } } });
      return rivalOf(state, { ...viewOf(state), commandIndex: 4 })?.facts.node;
    });
    expect(rivals).toEqual([undefined, 'y']);
  });
});

test('a leader forgets no learner before the id of the group is final, because the learner could not return', () => {
  const steps = (['assigned', 'final'] as const).map((state) => {
    const own = stateOf({ groupId: { value: 'x', state }, voters: ['a'], learners: ['b'] });
    own.absentSince.set('b', -600_000);
    return nextSteps(own, own.status);
  });
  expect(steps).toEqual([[], [{ type: 'remove', id: 'b' }]]);
});
