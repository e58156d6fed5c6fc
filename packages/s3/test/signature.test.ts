import { Readable } from 'node:stream';
import { describe, expect, test } from 'vitest';
import { Payload } from '../src/payload.ts';
import { parseAuthorization, checkSignature, type SentRequest } from '../src/signature.ts';

// The examples that AWS publishes for signature version 4 of S3.
const secret = 'wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY';
const credential = 'AKIAIOSFODNN7EXAMPLE/20130524/us-east-1/s3/aws4_request';
const now = Date.UTC(2013, 4, 24);
const empty = 'e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855';

interface Example {
  readonly method?: string;
  readonly url: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly payload?: string;
  readonly signature: string;
}

function sent({ method = 'GET', url, headers = {}, payload = empty, signature }: Example): SentRequest {
  const all = {
    Host: 'examplebucket.s3.amazonaws.com',
    'x-amz-content-sha256': payload,
    'x-amz-date': '20130524T000000Z',
    ...headers,
  };
  const signed = Object.keys(all)
    .map((name) => name.toLowerCase())
    .toSorted();
  const fields = `Credential=${credential},SignedHeaders=${signed.join(';')},Signature=${signature}`;
  return { method, url, rawHeaders: Object.entries({ ...all, Authorization: `AWS4-HMAC-SHA256 ${fields}` }).flat() };
}

function check(request: SentRequest, atMs = now, key = secret) {
  const authorization = parseAuthorization(request, atMs);
  if (authorization === undefined) throw new Error('it is not signed');
  return { authorization, signer: checkSignature(request, authorization, key) };
}

const getObject: Example = {
  url: '/test.txt',
  headers: { Range: 'bytes=0-9' },
  signature: 'f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41',
};

describe('a signature in the header', () => {
  test.each<[string, Example]>([
    ['of a get', getObject],
    [
      'of a put',
      {
        method: 'PUT',
        url: '/test%24file.text',
        headers: { Date: 'Fri, 24 May 2013 00:00:00 GMT', 'x-amz-storage-class': 'REDUCED_REDUNDANCY' },
        payload: '44ce7dd67c959e0d3524ffac1771dfbba87d2b6b4b4e99e42034a8b803f8b072',
        signature: '98ad721746da40c64f1a55b78f14c238d841ea1380cd77a1b5971af0ece108bd',
      },
    ],
    [
      'of a parameter without a value',
      { url: '/?lifecycle', signature: 'fea454ca298b7da1c68078a5d1bdbfbbe0d65c699e0f91ac7a200a0136783543' },
    ],
    [
      'of a list',
      { url: '/?max-keys=2&prefix=J', signature: '34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7' },
    ],
  ])('%s is right', (_, example) => {
    expect(() => check(sent(example))).not.toThrow();
  });

  test('is wrong with another secret, another header, or another path', () => {
    const wrong = { code: 'SignatureDoesNotMatch', status: 403 };
    expect(() => check(sent(getObject), now, `${secret}x`)).toThrow(expect.objectContaining(wrong));
    expect(() => check(sent({ ...getObject, url: '/test.txu' }))).toThrow(expect.objectContaining(wrong));
    expect(() => check(sent({ ...getObject, headers: { Range: 'bytes=0-8' } }))).toThrow(
      expect.objectContaining(wrong),
    );
  });

  test('is refused 15 minutes before and after its time', () => {
    for (const ms of [-901_000, 901_000]) {
      expect(() => check(sent(getObject), now + ms)).toThrow(expect.objectContaining({ code: 'RequestTimeTooSkewed' }));
    }
    expect(() => check(sent(getObject), now + 899_000)).not.toThrow();
  });

  test('that cannot be read is refused', () => {
    const request = { method: 'GET', url: '/', rawHeaders: ['Authorization', 'AWS4-HMAC-SHA256 Credential=x'] };
    expect(() => check(request)).toThrow(expect.objectContaining({ code: 'AuthorizationHeaderMalformed' }));
    expect(parseAuthorization({ method: 'GET', url: '/', rawHeaders: [] }, now)).toBeUndefined();
  });
});

describe('a presigned link', () => {
  const query = [
    'X-Amz-Algorithm=AWS4-HMAC-SHA256',
    `X-Amz-Credential=${encodeURIComponent(credential)}`,
    'X-Amz-Date=20130524T000000Z',
    'X-Amz-Expires=86400',
    'X-Amz-SignedHeaders=host',
    'X-Amz-Signature=aeeed9bbccd4d02ee5c0109b86d86835f995330da4c265957d157751f604d404',
  ].join('&');
  const rawHeaders = ['Host', 'examplebucket.s3.amazonaws.com'];

  test('is right until it expires', () => {
    const request = { method: 'GET', url: `/test.txt?${query}`, rawHeaders };
    expect(() => check(request, now + 86_400_000)).not.toThrow();
    expect(() => check(request, now + 86_400_001)).toThrow(expect.objectContaining({ code: 'AccessDenied' }));
  });

  test('of version 2 is right until it expires', () => {
    // The example that AWS publishes.
    const url =
      '/photos/puppy.jpg?AWSAccessKeyId=AKIAIOSFODNN7EXAMPLE&Signature=NpgCjnDzrM%2BWFzoENXmpNDUsSn8%3D&Expires=1175139620';
    const request = { method: 'GET', url, rawHeaders: [], hostBucket: 'johnsmith' };
    expect(() => check(request, 1_175_139_620_000)).not.toThrow();
    expect(() => check(request, 1_175_139_620_001)).toThrow(
      expect.objectContaining({ message: 'Request has expired' }),
    );
    for (const wrong of [{ hostBucket: 'other' }, { method: 'PUT' }, { rawHeaders: ['x-amz-acl', 'public-read'] }]) {
      expect(() => check({ ...request, ...wrong }, 0)).toThrow(
        expect.objectContaining({ code: 'SignatureDoesNotMatch' }),
      );
    }
  });

  test.each(['0', '604801', '-1', 'x'])('with the time %s is refused', (seconds) => {
    const url = `/test.txt?${query.replace('=86400', `=${seconds}`)}`;
    expect(() => check({ method: 'GET', url, rawHeaders }, now)).toThrow(
      expect.objectContaining({ code: 'AccessDenied' }),
    );
  });
});

describe('content in signed chunks', () => {
  const content = Buffer.alloc(66_560, 'a');

  /** Both examples differ in their headers and in what follows the last chunk. */
  function payloadOf(isTrailing: boolean, change: (body: string) => string = (body) => body): Payload {
    const payload = `STREAMING-AWS4-HMAC-SHA256-PAYLOAD${isTrailing ? '-TRAILER' : ''}`;
    const signature = isTrailing
      ? '106e2a8a18243abcf37539882f36619c00e2dfc72633413f02d3b74544bfeb8e'
      : '4f232c4386841ef735655705268965c44a0e4690baa4adea153f7db9fa80a0a9';
    const headers = {
      Host: 's3.amazonaws.com',
      'x-amz-storage-class': 'REDUCED_REDUNDANCY',
      'Content-Encoding': 'aws-chunked',
      'x-amz-decoded-content-length': '66560',
      ...(isTrailing ? { 'x-amz-trailer': 'x-amz-checksum-crc32c' } : { 'Content-Length': '66824' }),
    };
    const request = sent({ method: 'PUT', url: '/examplebucket/chunkObject.txt', headers, payload, signature });
    const signatures = isTrailing
      ? [
          'b474d8862b1487a5145d686f57f013e54db672cee1c953b3010fb58501ef5aa2',
          '1c1344b170168f8e65b41376b44b20fe354e373826ccbbe2c1d40a8cae51e5c7',
          '2ca2aba2005185cf7159c6277faf83795951dd77a3a99e6e65d5c9f85863f992',
        ]
      : [
          'ad80c730a21e5b8d04586a2213dd63b9a0e99e0e2307b0ade35a65485a288648',
          '0055627c9e194cb4542bae2aa5492e3c1575bbb81b612b7d234b86a503ef5497',
          'b6c6ea8a5354eaf15b3cb7646744f4275b71ea724fed81ceb9323e279d449df9',
        ];
    const chunks = [65_536, 1_024, 0].map(
      (length, index) =>
        `${length.toString(16)};chunk-signature=${signatures[index]}\r\n${'a'.repeat(length)}${length > 0 ? '\r\n' : ''}`,
    );
    const trailer =
      'x-amz-checksum-crc32c:sOO8/Q==\r\nx-amz-trailer-signature:d81f82fc3505edab99d459891051a732e8730629a2e4a59689829ca17fe2e435\r\n';
    const bytes = Buffer.from(change(`${chunks.join('')}${isTrailing ? trailer : ''}\r\n`));
    // Pieces of the network end anywhere.
    const pieces = Array.from({ length: Math.ceil(bytes.length / 1_000) }, (_, at) =>
      bytes.subarray(at * 1_000, (at + 1) * 1_000),
    );
    const lower = Object.fromEntries(Object.entries(headers).map(([name, value]) => [name.toLowerCase(), value]));
    return new Payload({ body: Readable.from(pieces), headers: lower, ...check(request), onRead: () => {} });
  }

  test.each([false, true])('is taken out of them (with a trailing checksum: %s)', async (isTrailing) => {
    const payload = payloadOf(isTrailing);
    expect((await payload.read(100_000)).equals(content)).toBe(true);
    expect(payload.digests.checksum?.value).toBe(isTrailing ? 'sOO8/Q==' : undefined);
  });

  test.each([
    ['content', 'SignatureDoesNotMatch', (body: string) => body.replace('aaaa', 'aaba')],
    ['a chunk less', 'SignatureDoesNotMatch', (body: string) => body.slice(body.indexOf('400;chunk'))],
    ['the end', 'IncompleteBody', (body: string) => body.slice(0, 66_000)],
    ['the checksum', 'SignatureDoesNotMatch', (body: string) => body.replace('sOO8', 'sOO9')],
    ['a length', 'IncompleteBody', (body: string) => body.replace('10000;', 'x;')],
  ])('is refused if %s is changed', async (_, code, change) => {
    await expect(payloadOf(true, change).read(100_000)).rejects.toMatchObject({ code });
  });
});
