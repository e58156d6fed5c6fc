import type { MetaReply, MetaRequest } from '@grp/dfs';
import { expect, test } from 'vitest';
import { forgetReplaced } from '../src/servers/departure.ts';

test.each<[string, number, MetaReply | undefined, string[]]>([
  ['100 replaced servers stay', 102, { kind: 'done' }, []],
  ['the oldest of more are forgotten, unless they run or belong to the group', 104, { kind: 'done' }, ['n2', 'n3']],
  ['without an answer, the rest waits for the next join', 104, undefined, ['n2']],
])('%s', async (_, count, reply, forgotten) => {
  const records = Array.from({ length: count }, (_one, at) => ({ id: `n${at}`, incarnation: at, up: at === 0 }));
  const servers = new Map(records.toReversed().map((record) => [record.id, record]));
  const asked: MetaRequest[] = [];
  const request = async (one: MetaRequest): Promise<MetaReply | undefined> => {
    asked.push(one);
    return reply;
  };
  await forgetReplaced({ request }, { state: { servers } } as never, ['n1']);
  expect(asked).toEqual(forgotten.map((node) => ({ kind: 'forget-server', node })));
});
