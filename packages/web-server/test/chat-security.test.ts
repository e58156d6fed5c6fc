import { cert, key } from '@grp/testkit/certificate';
import { expect, test } from 'vitest';
import { chatSecurity } from '../src/role.ts';

test.each([undefined, { cert, key }])(
  'a node reaches chat servers with its key, whatever certificate it has',
  async (files) => {
    const holder = { ca: 'ca', cert: 'cert', key: 'key', servername: 'name' };
    const clients = { tls: () => files, keyHolderTls: () => holder };
    const security = chatSecurity({ clients, options: { keyring: {} } } as never);
    expect([await security.keyHolders?.(), security.tls?.cert]).toEqual([[holder], files?.cert.toString()]);
    expect(chatSecurity({ clients, options: {} } as never).keyHolders).toBeUndefined();
  },
);
