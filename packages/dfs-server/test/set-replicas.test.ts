import { DfsMeta, type MetaRequest } from '@grp/dfs';
import { encodeCommands, type Command, answerLocally } from '@grp/dfs/internal';
import { expect, test } from 'vitest';
import { setReplicas, type Ask, type ReplicasChange } from '../src/replicas/set-replicas.ts';

/** The metadata of four servers. `change` goes through all pages. */
function store() {
  const meta = new DfsMeta();
  let index = 0;
  const apply = (command: Command) => meta.apply(encodeCommands([command]), ++index);
  const ids = ['n1', 'n2', 'n3', 'n4'];
  for (const node of ids) apply({ kind: 'join', node, life: node, address: node, zone: '' });
  const acks = ids.map((node, at) => ({ node, incarnation: at + 1, epoch: 4 }));
  const put = (name: string, more: object = {}) => {
    const blob = index.toString(16).padStart(32, '0');
    const fixed = { epoch: 4, bytes: 1, sha256: 'ab'.repeat(32), acks, replicas: 1, keep: 2_000, at: 1 };
    apply({ kind: 'put', name, requestId: blob, blob, ...fixed, ...more });
  };
  const respond = (request: MetaRequest) => {
    if (request.kind === 'servers') return { view: { servers: [...meta.state.servers.values()] } };
    return request.kind === 'set-replicas' ? apply(request) : answerLocally(meta.state, request, []);
  };
  const ask = (async (request: MetaRequest) => respond(request)) as Ask;
  const change = async (given: Partial<ReplicasChange>) => {
    const pages = [];
    for (let place: object | undefined = {}; place !== undefined;) {
      const { changed, higher, next } = await setReplicas(ask, {
        replicas: 3,
        prefix: '',
        lower: false,
        ...given,
        ...place,
      });
      pages.push({ changed, higher });
      place = next;
    }
    return pages;
  };
  const factorsOf = (name: string) => [...new Set(meta.state.files.get(name)?.versions.map((one) => one.replicas))];
  return { apply, put, change, factorsOf };
}

test('all versions with the prefix change, over several pages, also those of a removed file', async () => {
  const { apply, put, change, factorsOf } = store();
  for (let count = 0; count < 1_200; count++) put('a/long');
  put('a/removed');
  apply({ kind: 'remove', name: 'a/removed', requestId: 'r', at: 1 });
  put('b');
  expect((await change({ prefix: 'a/' })).map(({ changed }) => changed)).toEqual([1_000, 201]);
  expect(['a/long', 'a/removed', 'b'].map(factorsOf)).toEqual([[3], [3, 0], [1]]);
});

test.each(['', 'bucket/'])('with the prefix "%s", each part of an object changes once', async (prefix) => {
  const { put, change, factorsOf } = store();
  for (const part of ['1', '2']) put(`/s3/part/x/${part}`);
  put('bucket/large', { parts: { prefix: '/s3/part/x/', bytes: 2 } });
  expect(await change({ prefix })).toEqual([{ changed: 3, higher: 0 }]);
  expect(factorsOf('/s3/part/x/2')).toEqual([3]);
});

test('a higher factor falls only on request, and none rises above the number of servers', async () => {
  const { put, change, factorsOf } = store();
  put('a', { replicas: 4 });
  expect([await change({}), factorsOf('a')]).toEqual([[{ changed: 0, higher: 1 }], [4]]);
  expect([await change({ lower: true }), factorsOf('a')]).toEqual([[{ changed: 1, higher: 0 }], [3]]);
  await expect(change({ replicas: 5 })).rejects.toThrow('5 replicas need as many file servers, and the store has 4');
});
