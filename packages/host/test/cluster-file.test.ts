import { expect, test } from 'vitest';
import { parseClusterFile } from '../src/network/cluster-file.ts';

test('the short form has the peers 1,000 ports above, the long one says where', () => {
  const text = JSON.stringify({
    servers: { server1: 'localhost:8001', b: { client: '10.0.0.2:1', peer: '10.0.0.2:2' } },
  });
  expect(parseClusterFile(text)).toEqual([
    { id: 'server1', client: 'localhost:8001', peer: 'localhost:9001' },
    { id: 'b', client: '10.0.0.2:1', peer: '10.0.0.2:2' },
  ]);
});

test('a host without a port has the ports of a node that was told nothing else', () => {
  const text = JSON.stringify({ servers: { a: '10.0.0.1', b: 'b.example', c: { client: 'c', peer: 'c:1' } } });
  expect(parseClusterFile(text)).toEqual([
    { id: 'a', client: '10.0.0.1:7951', peer: '10.0.0.1:7950' },
    { id: 'b', client: 'b.example:7951', peer: 'b.example:7950' },
    { id: 'c', client: 'c:7951', peer: 'c:1' },
  ]);
});

test.each(['\t', '  '])('a file that is indented with %j is read, also with the line ends of Windows', (indent) => {
  const text = JSON.stringify({ servers: { a: 'h:1', b: { client: 'h:2' } } }, undefined, indent);
  expect(parseClusterFile(text.replaceAll('\n', '\r\n'))).toHaveLength(2);
});

test('an entry that has both addresses may have other keys, since none of them can be meant as peer', () => {
  const text = '{"servers":{"a":{"client":"h:1","peer":"h:2","comment":"rack 4"}}}';
  expect(parseClusterFile(text)).toEqual([{ id: 'a', client: 'h:1', peer: 'h:2' }]);
});

test('spaces around addresses change nothing', () => {
  expect(parseClusterFile('{"servers":{"a":" h:1\u00A0"}}')[0]?.client).toBe('h:1');
});

test.each([
  ['', 'no object "servers"'],
  ['// ours\n{"servers": {"a": "h:1"}}', 'at line 1'],
  ['```json\n{"servers": {"a": "h:1"}}\n```', 'at line 1'],
  ['{“servers”: {"a": "h:1"}}', 'at line 1'],
  ['{', 'at line 1'],
  ['{"servers": {\n"a": "h:1",\n"a": "h:2"}}', 'must be unique at line 3'],
  ['{"servers":{"a":{"client":"h:1","peers":"h:2"}}}', 'a has "peers"'],
  ['[]', 'no object "servers"'],
  ['{"servers":{}}', 'names no servers'],
  [
    '{"servers":{"a b":"x:1","c":"non:sense","d":5}}',
    '"a b" is not a valid server name; c has no address host:port; d has',
  ],
  ['{"servers":{"a":"h:65000"}}', 'a has no usable peer address'],
  ['{"servers":{"a":"h:1","b":"h:1"}}', 'h:1 is there twice'],
])('%s is refused', (text, problem) => {
  expect(() => parseClusterFile(text)).toThrow(problem);
});
