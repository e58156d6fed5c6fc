import { expect, test } from 'vitest';
import { systemInterfaces } from '../src/host-address.ts';

test('a sandbox that forbids the list of interfaces gives an empty one', () => {
  const forbidden = (): never => {
    throw new Error('uv_interface_addresses returned EAFNOSUPPORT');
  };
  expect(systemInterfaces(forbidden)).toEqual({});
});
