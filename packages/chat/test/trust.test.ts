import { expect, test } from 'vitest';
import { Trust } from '../src/client/security.ts';

test('a client without TLS refuses a server beyond loopback that it learns of', () => {
  const trust = new Trust({ servers: ['127.0.0.1:7951'], insecure: false });
  expect(['[::1]:7951', 'server2:7951'].map((server) => trust.permits(server))).toEqual([true, false]);
  expect(() => trust.require('127.0.0.1:7951')).not.toThrow();
  expect(() => trust.require('server2:7951')).toThrow('server2:7951 would not be encrypted');
});

test('one given server beyond loopback fails the call, whichever server is asked first', () => {
  const servers = ['127.0.0.1:7951', 'server2:7951'];
  expect(() => new Trust({ servers, insecure: false }).require('127.0.0.1:7951')).toThrow('server2:7951');
  for (const way of [{ tls: {} }, { insecure: true }]) {
    expect(() => new Trust({ servers, ...way }).require('server2:7951')).not.toThrow();
  }
});
