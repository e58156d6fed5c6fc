// Single rules about the identity of a group, on the state of one server. Only inputs of its machine lead to each state.
import assert from 'node:assert';
import { createWorld } from '@grp/sim';
import { describe, expect, test } from 'vitest';
import { successorOf } from '../src/managed/group/copies.ts';
import type { GroupFacts, GroupId, Verdict } from '../src/managed/group/facts.ts';
import { nextGroupId } from '../src/managed/group/group-id.ts';
import { admits, mustStartOver } from '../src/managed/group/identity.ts';
import { rivalOf, foreignServersOf } from '../src/managed/group/rivals.ts';
import { nextSteps } from '../src/managed/group/leader.ts';
import { ManagerMachine, type GroupInput } from '../src/managed/group/machine.ts';
import { verdictOn, viewOf } from '../src/managed/group/own-facts.ts';
import type { RaftStatus } from '../src/index.ts';

const final: GroupId = { value: 'x', state: 'final' };

interface Given {
  readonly groupId?: GroupId;
  readonly voters?: readonly string[];
  readonly learners?: readonly string[];
  readonly lastIndex?: number;
  readonly status?: Partial<RaftStatus>;
  /** What the other servers say about this one. */
  readonly verdict?: Partial<Verdict>;
  /** The views of other servers of the cluster, by name. */
  readonly peers?: Readonly<Record<string, Partial<GroupFacts>>>;
}

/** The log of `a`, which leads if it is a voter with entries. */
function statusOf({ voters = ['a', 'b', 'c'], learners = [], lastIndex = 5, status }: Given): RaftStatus {
  const addresses = Object.fromEntries([...voters, ...learners].map((id) => [id, `${id}:1`]));
  const configuration = { voters, learners, outgoing: [], addresses };
  const leader = voters.includes('a') && lastIndex > 0 ? 'a' : undefined;
  return {
    id: 'a',
    role: leader === undefined ? 'follower' : 'leader',
    term: 1,
    vote: leader,
    votes: [],
    leader,
    followers: {},
    firstIndex: 1,
    snapshotIndex: 0,
    lastIndex,
    durableIndex: lastIndex,
    commitIndex: lastIndex,
    appliedIndex: lastIndex,
    configuration,
    configurationIndex: 0,
    committedConfiguration: { index: 0, configuration },
    isCaughtUp: leader !== undefined,
    isRecovering: false,
    stoppedFor: undefined,
    ...status,
  };
}

/** The server `a`, after its peers have responded. */
function machineOf(given: Given): ManagerMachine {
  const { groupId = final, peers = {}, verdict } = given;
  const { random } = createWorld({ seed: 1 });
  const options = { name: 'a', address: 'a:1', label: '', hasSeeds: false, voters: { min: 3, max: 7 } };
  const machine = new ManagerMachine({ ...options, random, now: 0, wallMs: 0 });
  const status = statusOf(given);
  const surroundings = { contacts: Object.keys(peers).map((name) => `${name}:1`), members: [], announced: [] };
  machine.step([{ type: 'identified', identity: { id: 'a' }, memory: { groupId }, hasChecked: true }], 0);
  machine.step([{ type: 'observed', status, surroundings }], 0);

  for (const [id, differences] of Object.entries(peers)) {
    const view = { ...viewOf(machine.state), ...differences };
    const response = { node: id, id, peer: `${id}:1`, wantsIn: false, view, hasRemovedYou: false, hasYou: true };
    machine.step([{ type: 'answered', from: `${id}:1`, response: { ...response, ...verdict } }], 0);
  }
  // A machine that has asked to start over forgets the status.
  machine.step([{ type: 'glanced', status }], 0);
  return machine;
}

const stateOf = (given: Given) => machineOf(given).state;

describe('a server', () => {
  test('that got the only vote from its leader is no copy, unlike one that never followed it', () => {
    const peers = { b: { leader: 'b', voters: ['a', 'b'], lastIndex: 5 } };
    const alone = { voters: ['a'], learners: ['b'], lastIndex: 7, status: { configurationIndex: 6 } };
    const heir = machineOf({ voters: ['a', 'b'], status: { role: 'follower', leader: 'b' }, peers });
    heir.step([{ type: 'glanced', status: statusOf(alone) }], 1);

    expect(successorOf(heir.state)).toBeUndefined();
    expect(successorOf(stateOf({ ...alone, peers }))?.node).toBe('b');

    // Here, b got its second voter after the handover.
    heir.step([{ type: 'glanced', status: statusOf({ ...alone, status: { configurationIndex: 4 } }) }], 2);
    expect(successorOf(heir.state)?.node).toBe('b');
  });

  test('that is the only voter admits only its learners, also if they have no id', () => {
    const state = stateOf({ voters: ['a'], learners: ['b'] });
    expect(admits(state, 'b', '')).toBe(true);
    expect(admits(state, 'z', '')).toBe(false);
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

  test.each([
    { said: 'the leader says that it is no voter', verdict: { isVoter: false }, isAdmitted: true },
    { said: 'the leader says that it is a voter', verdict: { isVoter: true }, startsOver: true },
    { said: 'only a follower says that it is no voter', verdict: { isVoter: false }, view: { leader: 'c' } },
  ])('that is empty and has its name as id, if $said', (row) => {
    const { verdict, view, isAdmitted = false, startsOver = false } = row;
    const peers = { b: { phase: 'member', leader: 'b', ...view } } as const;
    const state = stateOf({ voters: [], lastIndex: 0, peers, verdict });
    expect(admits(state, 'b', '=x')).toBe(isAdmitted);
    expect(mustStartOver(state)).toBe(startsOver);
  });

  test('takes a server of another lineage for a foreign server, also with the same id of the group', () => {
    const state = stateOf({ peers: { b: { lineage: 'forked' }, c: {} } });
    expect(foreignServersOf(state).map(({ facts }) => facts.node)).toEqual(['b']);
  });

  test('whose id has become final takes another proposal for a foreign server, unless that may be outdated', () => {
    const groupId: GroupId = { value: 'y', state: 'founded' };
    const machine = machineOf({ groupId: { value: 'x', state: 'founded' }, peers: { b: { groupId } } });
    const response = machine.state.peers.get('b:1')?.verdict;
    assert(response !== undefined);
    const foreignServersAfter = (input: GroupInput, now: number) => {
      machine.step([input], now);
      return foreignServersOf(machine.state).map(({ address }) => address);
    };
    const input: GroupInput = { type: 'answered', from: 'b:1', response };

    expect(foreignServersAfter({ type: 'survey' }, 1)).toEqual([]);
    expect(foreignServersAfter({ type: 'saved', memory: { groupId: final } }, 2)).toEqual([]);
    expect(foreignServersAfter(input, 3)).toEqual([]); // to the request of the survey
    const request = { from: { ...response, peer: 'new:1' }, isInvited: true };
    expect(foreignServersAfter({ type: 'asked', request }, 4)).toEqual(['new:1']);
    expect(foreignServersAfter(input, 5)).toEqual(['b:1', 'new:1']);
  });

  // Seeds 22 and 34 of dfs-two-stores: a server of another cluster had the address.
  test.each<[finds: string, differences: Partial<GroupFacts>, isInvited: boolean]>([
    ['a server of that group', {}, true],
    ['a server of a release without ids', { groupId: undefined }, true],
    ['an empty server', { phase: 'looking', groupId: undefined }, false],
    ['a server of another group', { groupId: { value: 'y', state: 'final' } }, false],
    ['a server of another lineage', { lineage: 'other' }, false],
  ])('without a leader asks a voter that its contact names, and finds %s', (_, differences, isInvited) => {
    const given = { status: { role: 'follower', leader: undefined }, peers: { b: { voters: ['z:1'] } } } as const;
    const machine = machineOf(given);
    const { surroundings } = machine.state;
    const invitationsAt = (now: number) =>
      machine
        .step([{ type: 'observed', status: statusOf(given), surroundings }], now)
        .flatMap((effect) => (effect.type === 'ask' && effect.to === 'z:1' ? [effect.request.isInvited] : []));
    expect(invitationsAt(1)).toEqual([false]);

    const view = { ...viewOf(machine.state), ...differences };
    const response = { node: 'z', id: null, peer: 'z:1', wantsIn: false, view, hasRemovedYou: false };
    machine.step([{ type: 'answered', from: 'z:1', response }], 2);
    expect(invitationsAt(200)).toEqual([isInvited]);
  });

  test.each<[finds: string, differences: Partial<GroupFacts>, isInvited: boolean]>([
    ['the same server', {}, true],
    ['a server of another group with the same name', { groupId: { value: 'y', state: 'final' } }, false],
    ['a recovered server with the same name', { lineage: 'other' }, false],
    ['an empty server with the same name', { phase: 'looking', groupId: undefined }, false],
  ])('without a leader asks at the address of a former contact, and finds %s', (_, differences, isInvited) => {
    const given = { status: { role: 'follower', leader: undefined }, peers: { b: {} } } as const;
    const machine = machineOf(given);
    const surroundings = { contacts: [], members: ['b:1'], announced: [] };
    const requests = machine
      .step([{ type: 'observed', status: statusOf(given), surroundings }], 200)
      .flatMap((effect) => (effect.type === 'ask' ? effect.request : []));
    expect(requests).toMatchObject([{ isInvited: true, invitedGroup: 'x+' }]);

    const view = { ...viewOf(machine.state), ...differences };
    const response = { node: 'b', id: 'b', peer: 'b:1', wantsIn: false, view, hasRemovedYou: false };
    machine.step([{ type: 'answered', from: 'b:1', response }], 201);
    expect(machine.state.peers.get('b:1')?.isInvited).toBe(isInvited);
  });

  test.each([
    ['any server', undefined, true],
    ['its group', 'x+', true],
    ['another group', 'y+', false],
  ])('gets an invitation for %s', (_, invitedGroup, isInvited) => {
    const machine = machineOf({});
    const from = { node: 'z', id: 'z', peer: 'z:1', wantsIn: false, view: viewOf(machine.state) };
    machine.step([{ type: 'asked', request: { from, isInvited: true, invitedGroup } }], 1);
    expect(machine.state.peers.get('z:1')?.isInvited).toBe(isInvited);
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
      const machine = machineOf({ groupId: idAt('f', time - yearMs), peers: { b: { groupId: idAt('f', time) } } });
      machine.step([{ type: 'wake' }], 60_000);
      expect(nextGroupId(machine.state)).toEqual(idAt('0', time));
    });

    test('takes the proposal of a server that compares no clocks', () => {
      expect(nextGroupId(next(time, idAt('0', time + yearMs)))).toEqual(idAt('0', time + yearMs));
    });
  });

  test('starts over beside an existing group only while its log is empty', () => {
    const given: Given = { groupId: { value: 'y', state: 'founded' }, peers: { b: { groupId: final } } };
    expect(mustStartOver(stateOf({ ...given, lastIndex: 0 }))).toBe(true);
    expect(mustStartOver(stateOf({ ...given, lastIndex: 1 }))).toBe(false);
  });

  test('that has lost its log is neither new nor alone', () => {
    const peers = { b: { groupId: final } };
    const status = { role: 'follower', leader: undefined, isRecovering: true, loss: { silentVoters: [] } } as const;
    const emptied = stateOf({ groupId: { value: 'y', state: 'founded' }, voters: [], lastIndex: 0, peers, status });
    expect(viewOf(emptied).phase).toBe('member');
    expect(mustStartOver(emptied)).toBe(false);
    expect(admits(stateOf({ voters: ['a'], status }), 'b', '=x')).toBe(true);
  });

  test('tells a server of its removal also if that has a snapshot from after the removal', () => {
    const committedConfiguration = { index: 3, configuration: statusOf({}).configuration };
    const state = stateOf({ lastIndex: 5, status: { configurationIndex: 3, committedConfiguration } });
    expect(verdictOn(state, { id: 'd', configurationIndex: 4 }).hasRemovedYou).toBe(true);
    expect(verdictOn(state, { id: 'd', configurationIndex: 6 }).hasRemovedYou).toBe(false);
  });

  test('judges another group by its servers that respond, not by the last facts of one that has stopped', () => {
    const groupId: GroupId = { value: 'y', state: 'final' };
    const peers = { b: {}, y1: { groupId, runningCount: 3 }, y2: { groupId, runningCount: 1 } };
    const machine = machineOf({ peers });
    const { state } = machine;
    expect(rivalOf(state, viewOf(state))?.facts.node).toBe('y1');
    machine.step([{ type: 'answered', from: 'y1:1', response: 'silent' }], 0);
    expect(rivalOf(state, viewOf(state))).toBeUndefined();
  });
});

test('a leader forgets no learner before the id of the group is final, because the learner could not return', () => {
  const steps = (['assigned', 'final'] as const).map((state) => {
    const given = { groupId: { value: 'x', state }, voters: ['a'], learners: ['b'] };
    const machine = machineOf(given);
    const status = statusOf(given);
    machine.step([{ type: 'glanced', status }], 600_000);
    return nextSteps(machine.state, status);
  });
  expect(steps).toEqual([[], [{ type: 'remove', id: 'b' }]]);
});
