import { expect, test } from 'vitest';
import { pageSize, readKeys, replicasText, RequestError, shownBytesMax, type Ask } from '../src/live/data.ts';
import { mayBeToken, tokenIn } from '../src/live/token.ts';
import { formatRoute, parseRoute, takeToken } from '../src/route.ts';

const first = { cursor: undefined, isLocal: false };
const base64 = (content: string | readonly number[]): string => Buffer.from(content).toString('base64');

/** A node that responds to every range request with one key, and remembers the requests. */
function nodeWith(value: string | readonly number[], limitMax = Infinity) {
  const bodies: Readonly<Record<string, unknown>>[] = [];
  const ask = (async (_path: string, body: Readonly<Record<string, unknown>>) => {
    bodies.push(body);
    if (Number(body['limit']) > limitMax) throw new RequestError('It is too large.', 'KV_ANSWER_TOO_LARGE');
    return { kvs: [{ key: base64('é/1'), value: base64(value), lease: '255' }], more: true };
  }) as Ask;
  return { ask, bodies };
}

test('a page of keys is one limited request that begins right after the previous page', async () => {
  const { ask, bodies } = nodeWith('blue');
  const { entries, next } = await readKeys(ask, 'é', first);
  await readKeys(ask, 'é', { ...first, cursor: next });
  expect(entries).toMatchObject([{ name: 'é/1', value: 'blue', lease: 'ff' }]);
  const common = { rangeEnd: base64('ê'), limit: String(pageSize), serializable: false };
  expect(bodies).toEqual([
    { ...common, key: base64('é') },
    { ...common, key: base64('é/1\0') },
  ]);
});

test('a page gets shorter until its values fit into a response', async () => {
  const { ask, bodies } = nodeWith('blue', 1);
  await readKeys(ask, '', first);
  expect(bodies.map(({ limit }) => limit)).toEqual(['25', '5', '1']);
  await expect(readKeys(nodeWith('blue', 0).ask, '', first)).rejects.toThrow('It is too large.');
});

test.each([
  ['text', 'grün\n\t✓', 'grün\n\t✓'],
  ['control characters', 'a\u001B[0m\u202E', String.raw`a\u001b[0m\u202e`],
  ['bytes that are not UTF-8', [0x61, 0xff, 0], String.raw`a\xff\x00`],
  ['a long text', `a${'é'.repeat(shownBytesMax)}`, `a${'é'.repeat(shownBytesMax / 2 - 1)}`],
])('a value of %s is shown as text', async (_, value, shown) => {
  expect((await readKeys(nodeWith(value).ask, '', first)).entries[0]?.value).toBe(shown);
});

test('a replica on a server that does not respond is not called sound, even if the store has not noticed yet', () => {
  const states = ['live', 'live', 'down', 'altered'] as const;
  const replicas = states.map((state, index) => ({ node: `n${index + 1}`, state }));
  expect(replicasText({ version: 7, replicasWanted: 3, replicas }, ['n2', 'n3', 'n4'])).toBe(
    'Version 7 has the replication factor 3. n1: no known fault, n2: no response, n3: down or cut off, n4: corrupt.',
  );
});

test.each(['', 'a/b c', '?token=x&y#z%'])('the prefix "%s" survives in a link', (prefix) => {
  const route = { page: 'live', data: { of: 'files', prefix } } as const;
  expect(parseRoute(takeToken(formatRoute(route)).hash)).toEqual(route);
});

test.each([
  ' s3"cr\'et\n',
  '"s3"cr\'et"',
  `'s3"cr'et name=ci'`,
  '“s3"cr\'et”',
  's3"cr\'et name=dashboard right=read # for the wall',
])('the token is found in %j', (text) => expect(tokenIn(text)).toBe('s3"cr\'et'));

test('a text that a browser cannot send is not taken for a token', () => {
  expect(['s3cret', 's3cret…'].map(mayBeToken)).toEqual([true, false]);
});
