import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { isInsecure, requireEncryption, requireProtection } from '../src/edge/protection.ts';

beforeEach(() => void vi.stubEnv('GRP_INSECURE', undefined));
afterEach(() => void vi.unstubAllEnvs());

const refusal = (code: string, text: string): unknown =>
  expect.objectContaining({ code, kind: 'usage', message: expect.stringContaining(text) });

test.each([
  [undefined, false],
  ['', false],
  ['0', false],
  ['false', false],
  ['1', true],
  ['true', true],
])('GRP_INSECURE=%s means %s, unless the option is given', (value, expected) => {
  vi.stubEnv('GRP_INSECURE', value);
  expect([isInsecure(undefined), isInsecure(true), isInsecure(false)]).toEqual([expected, true, false]);
});

test('another value of GRP_INSECURE is refused', () => {
  vi.stubEnv('GRP_INSECURE', 'no');
  expect(() => isInsecure(undefined)).toThrow(refusal('INSECURE_INVALID', '"no"'));
});

test.each(['0.0.0.0:7946', '[::]:7946', '10.0.0.1:0', '[::ffff:10.0.0.1]:1', 'server1:80', '127.0.0.1.example:80'])(
  '%s needs protection and encryption, or the switch',
  (address) => {
    const port = { address, isProtected: false, insecure: undefined };
    const connection = { address, secret: 'token', insecure: undefined };
    expect(() => requireProtection(port)).toThrow(refusal('PORT_UNPROTECTED', address));
    expect(() => requireEncryption(connection)).toThrow(refusal('SECRET_UNENCRYPTED', address));

    requireProtection({ ...port, isProtected: true });
    requireProtection({ ...port, insecure: true });
    requireEncryption({ ...connection, insecure: true });
    vi.stubEnv('GRP_INSECURE', '1');
    requireProtection(port);
    requireEncryption(connection);
    expect(() => requireProtection({ ...port, insecure: false })).toThrow(refusal('PORT_UNPROTECTED', address));
  },
);

test.each(['127.0.0.1:7946', '[::1]:7946', '[::ffff:7f00:1]:80', 'localhost', '[::1]', '::1'])(
  '%s needs neither',
  (address) => {
    expect(() => requireProtection({ address, isProtected: false, insecure: false })).not.toThrow();
    expect(() => requireEncryption({ address, secret: 'password', insecure: false })).not.toThrow();
  },
);
