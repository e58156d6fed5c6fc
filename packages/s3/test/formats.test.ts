import { createHash } from 'node:crypto';
import { describe, expect, test } from 'vitest';
import { GrpError } from '@grp/core';
import { isBucketName } from '../src/access.ts';
import {
  checksumAlgorithms,
  combinedCrc,
  createChecksum,
  isCombinable,
  type ChecksumAlgorithm,
} from '../src/checksums.ts';
import { s3ErrorOf } from '../src/errors.ts';
import { encodeAttributes, parseInfo, type ObjectInfo } from '../src/attributes.ts';
import { copySource, parseInfoHeaders } from '../src/object-info.ts';
import { parseRange } from '../src/conditions.ts';
import { parseXml, xmlDocument } from '../src/xml.ts';

function checksum(algorithm: ChecksumAlgorithm, content: Uint8Array): string {
  const sum = createChecksum(algorithm);
  sum.update(content.subarray(0, 4));
  sum.update(content.subarray(4));
  return sum.digest();
}

test('full disks are an error that clients do not repeat, unlike missing servers', () => {
  const codeWith = (running: number): string =>
    s3ErrorOf(new GrpError({ code: 'DFS_NO_SERVERS', kind: 'no-quorum', message: '', context: { needed: 2, running } }))
      .code;
  expect([codeWith(3), codeWith(1)]).toEqual(['QuotaExceeded', 'ServiceUnavailable']);
});

describe('checksums', () => {
  test.each([
    ['crc32', 'cbf43926'],
    ['crc32c', 'e3069283'],
    ['crc64nvme', 'ae8b14860a799888'],
    ['sha1', createHash('sha1').update('123456789').digest('hex')],
    ['sha256', createHash('sha256').update('123456789').digest('hex')],
  ] as const)('%s has its published value', (algorithm, value) => {
    expect(Buffer.from(checksum(algorithm, Buffer.from('123456789')), 'base64').toString('hex')).toBe(value);
  });

  test('of parts give that of the whole', () => {
    const content = Buffer.from(Array.from({ length: 10_000 }, (_, index) => (index * 7) % 251));
    const parts = [content.subarray(0, 5), content.subarray(5, 7_000), content.subarray(7_000)];
    for (const algorithm of checksumAlgorithms) {
      if (!isCombinable(algorithm)) continue;
      const sums = parts.map((part) => ({ checksum: checksum(algorithm, part), bytes: part.length }));
      expect(combinedCrc(algorithm, sums)).toBe(checksum(algorithm, content));
    }
  });
});

describe('XML', () => {
  test('is written with every character, and read again', () => {
    const text = `a & <b> "c" \n ä \u0001`;
    const document = xmlDocument('List', {
      Key: text,
      Entry: [{ Size: 1 }, { Size: 2 }],
      Missing: undefined,
      Empty: '',
    });
    expect(document).toContain('<Entry><Size>1</Size></Entry><Entry><Size>2</Size></Entry><Empty></Empty></List>');
    const [key, ...others] = parseXml(document).children;
    expect(key).toMatchObject({ name: 'Key', text });
    expect(others.map(({ name }) => name)).toEqual(['Entry', 'Entry', 'Empty']);
  });

  test('of clients can have namespaces, comments, and text that is not escaped', () => {
    const document = `<?xml version="1.0"?><!-- x --><s:Delete xmlns:s='y'><s:Quiet/><Key><![CDATA[<a>]]>&#x41;&#66;</Key></s:Delete>`;
    expect(parseXml(document)).toMatchObject({ name: 'Delete', children: [{ name: 'Quiet' }, { text: '<a>AB' }] });
  });

  test.each([
    '',
    'x',
    '<a>',
    '<a></b>',
    '<a/><b/>',
    '</a>',
    '<a>&x;</a>',
    '<a>&constructor;</a>',
    '<a>&__proto__;</a>',
    '<a>&</a>',
    '<a b></a>',
    '<a>&#x110000;</a>',
    '<!DOCTYPE a [<!ENTITY b "c">]><a>&b;</a>',
    '<a>'.repeat(20),
  ])('%j is refused', (document) => {
    expect(() => parseXml(document)).toThrow(expect.objectContaining({ code: 'MalformedXML' }));
  });
});

test.each([
  ['bytes=0-99', { offset: 0, length: 50 }],
  ['bytes=10-19', { offset: 10, length: 10 }],
  ['bytes=40-', { offset: 40, length: 10 }],
  ['bytes=-5', { offset: 45, length: 5 }],
  ['bytes=-99', { offset: 0, length: 50 }],
  ['bytes=5-4', undefined],
  ['lines=1-2', undefined],
  [undefined, undefined],
])('the range %s of 50 bytes', (text, range) => {
  expect(parseRange(text, 50)).toEqual(range);
});

test.each(['bytes=50-', 'bytes=50-60', 'bytes=-0'])('the range %s is outside of 50 bytes', (text) => {
  expect(() => parseRange(text, 50)).toThrow(expect.objectContaining({ code: 'InvalidRange' }));
});

test.each([
  ['photos', true],
  ['my.photos-1', true],
  ...['ab', 'Photos', '-photos', 'photos-', 'a..b', 'a.-b', 'a_b', '192.168.1.1', 'x'.repeat(64), 'a/b'].map(
    (name) => [name, false] as const,
  ),
] as const)('%s can be the name of a bucket: %s', (name, isOne) => {
  expect(isBucketName(name)).toBe(isOne);
});

test('the source of a copy is decoded', () => {
  expect(copySource('/b/a%20b%3Fc?versionId=7')).toEqual({ bucket: 'b', key: 'a b?c', versionId: '7' });
  expect(copySource('b/k')).toEqual({ bucket: 'b', key: 'k' });
  expect(() => copySource('b')).toThrow(expect.objectContaining({ code: 'InvalidArgument' }));
});

test('tags that were stored as an object are still tags', () => {
  expect(parseInfo({ attributes: '{"g":{"x":"1"}}' }).tags).toEqual([['x', '1']]);
  expect(parseInfo({ attributes: '{"g":[["x","1"]]}' }).tags).toEqual([['x', '1']]);
});

test('the stored attributes keep their field names and values', () => {
  const stored =
    '{"e":"ab-2","t":"text/plain","h":{"expires":"0"},"m":{"a":"b"},"g":[["x","1"]],"c":["crc32","AA==-2",1],"v":1,' +
    '"i":"7","p":2,"z":[[5,2]],"a":"public-read","by":"ann","s":["crc32","COMPOSITE"]}';
  const info: Required<ObjectInfo> = {
    etag: 'ab-2',
    contentType: 'text/plain',
    headers: { expires: '0' },
    metadata: { a: 'b' },
    tags: [['x', '1']],
    checksum: { algorithm: 'crc32', value: 'AA==-2', type: 'COMPOSITE' },
    isVersioned: true,
    versionId: '7',
    partCount: 2,
    partBytes: [[5, 2]],
    acl: 'public-read',
    initiator: 'ann',
    wantedChecksum: { algorithm: 'crc32', type: 'COMPOSITE' },
  };
  expect(parseInfo({ attributes: stored })).toEqual(info);
  expect(encodeAttributes(info)).toBe(stored);
  const checksum = { algorithm: 'sha1', value: 'AA==', type: 'FULL_OBJECT' } as const;
  expect(encodeAttributes({ checksum, isVersioned: false })).toBe('{"c":["sha1","AA=="]}');
});

test('a change of attributes keeps the fields of other programs', () => {
  const before = '{"own":5,"c":"theirs","g":[["x","1"]]}';
  expect(encodeAttributes({ tags: undefined, acl: 'private' }, before)).toBe('{"own":5,"c":"theirs","a":"private"}');
  for (const attributes of [before, 'null', '"text"', '[1]', '{']) {
    expect(parseInfo({ attributes }).checksum).toBeUndefined();
  }
});

test('headers of a put describe the object', () => {
  const headers = { 'content-encoding': 'gzip,aws-chunked', 'x-amz-meta-a': 'Ã¤', 'x-amz-tagging': 'x=1&y=a%20b' };
  expect(parseInfoHeaders(headers)).toEqual({
    headers: { 'content-encoding': 'gzip' },
    metadata: { a: 'Ã¤' },
    tags: [
      ['x', '1'],
      ['y', 'a b'],
    ],
  });
  expect(parseInfoHeaders({ 'content-encoding': 'aws-chunked', 'content-type': 'binary/octet-stream' })).toEqual({});
  expect(() => parseInfoHeaders({ 'x-amz-meta-a': 'x'.repeat(2_048) })).toThrow(
    expect.objectContaining({ code: 'MetadataTooLarge' }),
  );
  expect(() => parseInfoHeaders({ 'x-amz-tagging': '=1' })).toThrow(expect.objectContaining({ code: 'InvalidTag' }));
});
