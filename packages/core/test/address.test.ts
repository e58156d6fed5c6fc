import { formatAddress, GrpError } from '@grp/core';
import { isBareHost } from '@grp/core/internal';
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { parseAddress, tryParseAddress } from '../src/address.ts';

describe('addresses', () => {
  test.each([
    ['10.0.0.1:7946', undefined, { host: '10.0.0.1', port: 7_946 }],
    ['node-1.example:1', undefined, { host: 'node-1.example', port: 1 }],
    ['[::1]:7946', undefined, { host: '::1', port: 7_946 }],
    ['[fe80::1%eth0]:1', undefined, { host: 'fe80::1%eth0', port: 1 }],
    ['[fe80::1%br-lan.7]:1', undefined, { host: 'fe80::1%br-lan.7', port: 1 }],
    ['[::ffff:10.0.0.1]:1', undefined, { host: '::ffff:10.0.0.1', port: 1 }],
    ['host', 7_946, { host: 'host', port: 7_946 }],
    ['host:0', 7_946, { host: 'host', port: 0 }],
    ['[::1]', 7_946, { host: '::1', port: 7_946 }],
    ['host:65535', undefined, { host: 'host', port: 65_535 }],
    ['0', 7_946, { host: '0', port: 7_946 }],
    ['127.1', 7_946, { host: '127.1', port: 7_946 }],
    ['65536', 7_946, { host: '65536', port: 7_946 }],
    ['123456789012', 7_946, { host: '123456789012', port: 7_946 }],
    ['1:7946', undefined, { host: '1', port: 7_946 }],
    ['7976', 7_946, undefined],
    ['65535', 7_946, undefined],
    ['host:65536', undefined, undefined],
    ['host:123456', undefined, undefined],
    ['host:', 7_946, undefined],
    ['host:x', 7_946, undefined],
    ['host:-1', 7_946, undefined],
    ['host', undefined, undefined],
    [':1', undefined, undefined],
    ['', 7_946, undefined],
    ['::1', 7_946, undefined],
    ['[::1', 7_946, undefined],
    ['::1]:1', 7_946, undefined],
    ['[]:1', undefined, undefined],
    ['[host]:1', undefined, undefined],
    ['a b:1', undefined, undefined],
    ['host:1\n', undefined, undefined],
    ['host:1:2', undefined, undefined],
  ])('%j with default port %s is %j', (text, defaultPort, expected) => {
    expect(tryParseAddress(text, defaultPort)).toEqual(expected);
  });

  test('are refused with a code, a hint and no more of the text than is fit to read', () => {
    const attempt = (): unknown => parseAddress('\u001B[2J'.repeat(1_000));
    expect(attempt).toThrow(GrpError);
    expect(attempt).toThrow(expect.objectContaining({ code: 'ADDRESS_INVALID', kind: 'usage' }));
    expect(attempt).toThrow(expect.objectContaining({ hint: expect.stringContaining('[::1]:7946') as string }));
    expect(attempt).toThrow(/^[\x20-\x7E]{1,700}$/);
  });

  test('that are only a port are refused with the address that was probably meant', () => {
    const hint = 'Add the host, such as 127.0.0.1:7976.';
    expect(() => parseAddress('7976', 7_946)).toThrow(expect.objectContaining({ code: 'ADDRESS_INVALID', hint }));
  });

  test('come back as they were written', () => {
    const host = fc.oneof(fc.ipV4(), fc.ipV6(), fc.domain());
    fc.assert(
      fc.property(host, fc.integer({ min: 0, max: 65_535 }), (given, port) => {
        expect(parseAddress(formatAddress(given, port))).toEqual({ host: given, port });
      }),
    );
  });

  test('of any text never throw in tryParseAddress', () => {
    fc.assert(
      fc.property(fc.string({ unit: fc.constantFrom(...'[]:%.079af -\n\0ä\uD800'.split('')) }), (text) => {
        const parsed = tryParseAddress(text, 1);
        expect(parsed === undefined || (parsed.host !== '' && parsed.port <= 65_535)).toBe(true);
      }),
    );
  });
});

test('a bare host has no port, is no port, and fits into DNS', () => {
  const hosts = ['a', '10.0.0.1', '[::1]', '123456789012', 'a'.repeat(254)];
  const others = ['', 'a:0', 'a:x', '[::1]:2', '7976', 'unix:/run/chat', 'a'.repeat(255)];
  expect([...hosts, ...others].filter((text) => isBareHost(text))).toEqual(hosts);
});
