import { expect, test } from 'vitest';
import type { RaftNetwork, RaftStatus } from '@grp/raft';
import { ServerDirectory } from '../src/raft/server-directory.ts';
import { encodeAnswer, type ServerFacts } from '../src/raft/questions.ts';
import { ManualClock } from './support/manual-clock.ts';

function facts(id: string, commandVersion?: number): ServerFacts {
  const places = { peer: `${id}:1`, client: null, http: null };
  return { node: id, id, ...places, wantsIn: false, hasRemovedYou: false, ...(commandVersion && { commandVersion }) };
}

/** The directory of n1. `look` lets it ask the others after some time. */
function directoryWith(answers: ReadonlyMap<string, ServerFacts>) {
  const clock = new ManualClock();
  const configuration = {
    voters: ['n1', 'n2', 'n3'],
    outgoing: [],
    learners: [],
    addresses: { n2: 'n2:1', n3: 'n3:1' },
  };
  const ask = async (to: string): Promise<Uint8Array> => {
    const answer = answers.get(to);
    if (answer === undefined) throw new Error('silent');
    return encodeAnswer(answer);
  };
  const network = { requests: { ask }, learn: () => {}, addressOf: () => undefined } as unknown as RaftNetwork;
  const directory = new ServerDirectory({
    group: 'chat',
    clientRole: undefined,
    network,
    clock,
    swim: undefined,
    cluster: () => [],
    status: () => ({ id: 'n1', leader: 'n2', configurationIndex: 1, configuration }) as unknown as RaftStatus,
    self: () => facts('n1', 2),
    looksForNewcomers: false,
    onRemoved: () => {},
    onSuperseded: () => {},
  });
  const look = async (afterMs = 60_000): Promise<number> => {
    await clock.advance(afterMs);
    directory.look();
    await clock.advance(0);
    return directory.commandVersion();
  };
  return { directory, look };
}

test('a server that answers before its group is open is asked again after a second', async () => {
  const answers = new Map<string, ServerFacts>([['n2:1', { ...facts('n2'), id: null }]]);
  const { directory, look } = directoryWith(answers);
  await look();
  answers.set('n2:1', { ...facts('n2'), http: 'n2:2' });
  await look(1_000);
  expect(directory.places().find(({ id }) => id === 'n2')?.http).toBe('n2:2');
});

test('a new version of commands counts once every server has said that it understands it', async () => {
  const answers = new Map<string, ServerFacts>([['n2:1', facts('n2', 2)]]);
  const { look } = directoryWith(answers);
  expect(await look()).toBe(1); // n3 does not answer
  answers.set('n3:1', facts('n3'));
  expect(await look()).toBe(1); // n3 has an older release
  answers.set('n3:1', facts('n3', 2));
  expect(await look()).toBe(2);
  answers.delete('n3:1');
  expect(await look()).toBe(2); // n3 has stopped, and still has this release
});
