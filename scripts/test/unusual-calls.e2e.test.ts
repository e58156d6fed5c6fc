// Calls the public surface correctly, but in unusual ways. The tables in sweep/ have a valid call of each export and method.
// With GRP_RELEASE=CHECKOUT, the same calls go to a release, which must refuse all that this version refuses.
import { afterAll, expect, expectTypeOf, test } from 'vitest';
import type { DfsClient } from '../../packages/dfs/src/nodejs/index.ts';
import type { RaftClient } from '../../packages/raft/src/index.ts';
import { useRelease } from './sweep/release.ts';

const release = process.env['GRP_RELEASE'];
const lacking = release === undefined ? new Set() : await useRelease(release);
const { watchProcess } = await import('./sweep/calls.ts');
const { subjects, titled } = await import('./sweep/subjects.ts');
const { callUnusually } = await import('./sweep/unusual.ts');

const withOtherFields = (...methods: readonly string[]): readonly string[] =>
  methods.flatMap((method) => [`${method} settings`.trim(), `${method} spread`.trim()]);
const ofLimits = [...withOtherFields('', 'setLimits'), 'setLimits error'];

/** Subject → the calls that no release has taken. An unknown name in their tables is an error. */
const refused: Readonly<Record<string, readonly string[]>> = {
  injectFaults: withOtherFields(''),
  Faults: withOtherFields('set'),
  openJobs: withOtherFields('once', 'schedule'),
  checkJob: withOtherFields(''),
  createChatServer: withOtherFields('setRetention'),
  KvMachine: ofLimits,
  ChatMachine: ofLimits,
  DfsMeta: ofLimits,
};

const counts = { works: 0, fails: 0 };
afterAll(() => release && console.log(`In ${release}, ${counts.works} calls work, and ${counts.fails} fail.`));

test.for(titled(subjects.filter(({ entry, of = entry }) => !lacking.has(of))))(
  '%s takes unusual but correct calls',
  async ([title, subject]) => {
    const { escaped } = watchProcess();
    const results = [...(await callUnusually(subject, release !== undefined))];
    for (const [, error] of results) counts[error === undefined ? 'works' : 'fails']++;
    const isRefused = (call: string): boolean => refused[title]?.includes(call) === true;
    const surprises = results
      .filter(([call, error]) => (error === undefined ? isRefused(call) : !isRefused(call) && release === undefined))
      .map(([call, error = 'works']) => `${call}: ${error}`);
    expect([...surprises, ...(release === undefined ? escaped : [])]).toEqual([]);
  },
);

test('the result of closing a client fits the types of both releases', () => {
  type Result = ReturnType<(DfsClient | RaftClient)['close']>;
  expectTypeOf<Result>().toExtend<void>();
  expectTypeOf<Result>().toExtend<Promise<void>>();
});
