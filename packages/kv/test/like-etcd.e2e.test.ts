// The same requests to grp and to a real etcd: both must give the same responses and the same errors.
import { spawn, spawnSync } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { systemClock, type Address } from '@grp/core';
import { create, decodeShape, encodeShape, list, message, nested, optional } from '@grp/core/internal';
import type { Shape } from '@grp/core/wire';
import { Client, credentials, Metadata } from '@grpc/grpc-js';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { freePorts } from '@grp/testkit/free-ports';
import { utf8 } from '../src/bytes.ts';
import { WatchRequest, WatchResponse } from '../src/etcd/messages.ts';
import { parseMessage } from '../src/http/documents.ts';
import { EtcdServer } from '../src/etcd/server.ts';
import * as kv from '../src/messages.ts';
import { aloneInCluster, localService } from './local-log.ts';
import { del, grant, op, put, range, revoke, txn } from './support.ts';

const hasEtcd = spawnSync('etcd', ['--version']).status === 0;
const why = hasEtcd ? '' : ' (did not run: etcd is not installed)';
const same = (bytes: Buffer): Buffer => bytes;

type Row = readonly [title: string, path: string, request: Uint8Array, response: Shape<object>];

/** A command with its messages. */
function command(title: string, { case: kind, value }: { readonly case: string; readonly value: object }): Row {
  const [path, request, response] = {
    put: ['KV/Put', kv.PutRequest, kv.PutResponse],
    deleteRange: ['KV/DeleteRange', kv.DeleteRangeRequest, kv.DeleteRangeResponse],
    txn: ['KV/Txn', kv.TxnRequest, kv.TxnResponse],
    leaseGrant: ['Lease/LeaseGrant', kv.LeaseGrantRequest, kv.LeaseGrantResponse],
    leaseRevoke: ['Lease/LeaseRevoke', kv.LeaseRevokeRequest, kv.LeaseRevokeResponse],
    compact: ['KV/Compact', kv.CompactionRequest, kv.CompactionResponse],
  }[kind] as unknown as readonly [string, Shape<object>, Shape<object>];
  return [title, path, encodeShape(request, create(request, value)), response];
}

function read(title: string, key: string, more: Partial<kv.RangeRequest> = {}): Row {
  return [title, 'KV/Range', encodeShape(kv.RangeRequest, range(key, more)), kv.RangeResponse];
}

/** An operation of a transaction without content, which the types of this project do not allow. */
const noOp = Buffer.of(0x12, 0);
const getA = op(range('a'));

// In this order, because the revisions must be the same, too.
const rows: readonly Row[] = [
  command('a put', put('a', '1')),
  command('a put with the former value', put('a', '2', { prevKv: true })),
  command('a put without a key', put('', '1')),
  command('a put that keeps the value and has one', put('a', '1', { ignoreValue: true })),
  command('a put that keeps the value of a missing key', put('missing', '', { ignoreValue: true })),
  command('a put that keeps the lease and has one', put('a', '1', { ignoreLease: true, lease: 7n })),
  command('a put with a missing lease', put('a', '1', { lease: 99n })),
  command('another key', put('b', '3')),
  read('a read', 'a'),
  read('a range', 'a', { rangeEnd: utf8('z') }),
  read('a range with its end before its start', 'b', { rangeEnd: utf8('a') }),
  read('a range with a limit', 'a', { rangeEnd: Buffer.of(0), limit: 1n }),
  read('a count', 'a', { rangeEnd: utf8('z'), countOnly: true }),
  read('keys only, sorted by their change', 'a', { rangeEnd: utf8('z'), keysOnly: true, sortTarget: 3, sortOrder: 2 }),
  read('a read without a key', ''),
  read('a read at a former revision', 'a', { revision: 2n }),
  read('a read at a future revision', 'a', { revision: 99n }),
  command('a transaction', txn([{ key: utf8('a'), target: 0, targetUnion: { case: 'version', value: 2n } }], [getA])),
  command('a transaction whose comparison fails', txn([{ key: utf8('c'), result: 1 }], [getA], [op(put('c', '1'))])),
  command('a comparison without a key', txn([{}], [getA])),
  command('an empty key in the branch that is not taken', txn([], [getA], [op(put('', '1'))])),
  command('an empty key in an inner transaction', txn([], [op(txn([], [], [op(range(''))]))])),
  ['an operation without content', 'KV/Txn', noOp, kv.TxnResponse],
  command('a key that is put twice', txn([], [op(put('a', '1')), op(put('a', '2'))])),
  command('a key that is put and deleted', txn([], [op(put('a', '1')), op(del('a'))])),
  command('a transaction without operations', txn([], [])),
  command('a transaction that writes and reads', txn([], [op(put('d', '1')), op(range('d')), op(del('b', '', true))])),
  command('a deletion', del('a', 'c', true)),
  command('a deletion of nothing', del('nothing')),
  command('a lease', grant(7n, 60)),
  command('a lease that there is', grant(7n, 60)),
  command('a lease that lasts too long', grant(8n, 9_000_000_001)),
  command('a put with a lease', put('leased', '1', { lease: 7n })),
  command('the end of a lease', revoke(7n)),
  command('the end of a missing lease', revoke(7n)),
  read('the key of a lease that has ended', 'leased'),
  command('a compaction', { case: 'compact', value: { revision: 4n, physical: false } }),
  command('the same compaction again', { case: 'compact', value: { revision: 4n, physical: false } }),
  command('a compaction of the future', { case: 'compact', value: { revision: 99n, physical: false } }),
  read('a read of a compacted revision', 'a', { revision: 2n }),
];

/** In the JSON of etcd, with the keys as texts. */
const watches = [
  ['a watch from the past', { key: 'a', rangeEnd: 'z', startRevision: 5 }],
  ['a watch from a compacted revision', { key: 'a', startRevision: 2 }],
  ['a watch of an empty range', { key: 'b', rangeEnd: 'a' }],
  ['a watch of one key as an empty range', { key: 'b', rangeEnd: 'b' }],
  ['a watch of all keys', { key: '\0', rangeEnd: '\0', startRevision: 6 }],
] as const;

describe.skipIf(!hasEtcd)(`grp responds like etcd${why}`, () => {
  const ends: (() => unknown)[] = [];
  let clients: readonly Client[] = [];

  beforeAll(async () => {
    const folder = await mkdtemp(join(tmpdir(), 'grp-etcd-'));
    const [own, peer] = (await freePorts(2)).map((port) => `http://127.0.0.1:${port}`) as [string, string];
    const flags = {
      'data-dir': folder,
      'listen-client-urls': own,
      'advertise-client-urls': own,
      'listen-peer-urls': peer,
    };
    const more = { 'initial-advertise-peer-urls': peer, 'initial-cluster': `default=${peer}`, 'log-level': 'error' };
    const args = Object.entries({ ...flags, ...more }).map(([name, value]) => `--${name}=${value}`);
    const etcd = spawn('etcd', args, { stdio: 'ignore', env: { ...process.env, ETCD_UNSUPPORTED_ARCH: process.arch } });
    const exited = new Promise((resolve) => etcd.once('exit', resolve));
    const { service } = localService();
    const parts = { service, cluster: aloneInCluster, clock: systemClock() };
    const server = new EtcdServer({ bind: '127.0.0.1:0' as Address, ...parts });
    const { port } = await server.start();
    clients = [own.slice('http://'.length), `127.0.0.1:${port}`].map(
      (address) => new Client(address, credentials.createInsecure()),
    );
    ends.push(
      () => clients.forEach((client) => client.close()),
      () => server.close(),
    );
    ends.push(
      () => etcd.kill(),
      () => exited,
      () => rm(folder, { recursive: true }),
    );
    for (const client of clients) {
      await new Promise<void>((resolve, reject) =>
        client.waitForReady(Date.now() + 30_000, (error) => (error === undefined ? resolve() : reject(error))),
      );
    }
  }, 60_000);

  afterAll(async () => {
    for (const end of ends) await end();
  });

  test('to requests', async () => {
    for (const [title, path, request, response] of rows) {
      const [etcd, grp] = await Promise.all(clients.map((client) => ask(client, path, request, response)));
      expect({ title, answer: grp }).toEqual({ title, answer: etcd });
    }
  }, 60_000);

  test('to watches, which continue when the client has sent its last request', async () => {
    for (const [title, createRequest] of watches) {
      const [etcd, grp] = await Promise.all(clients.map((client) => watch(client, createRequest)));
      expect({ title, answer: grp }).toEqual({ title, answer: etcd });
    }
  }, 60_000);
});

/** The response without the ids of the cluster, or the error. */
function ask(client: Client, path: string, request: Uint8Array, response: Shape<object>): Promise<unknown> {
  return new Promise((resolve) => {
    client.makeUnaryRequest(
      `/etcdserverpb.${path}`,
      same,
      same,
      Buffer.from(request),
      new Metadata(),
      (error, bytes) => {
        if (error !== null) resolve([error.code, error.details]);
        else resolve(comparable(decodeShape(response, bytes ?? Buffer.alloc(0)), bytes));
      },
    );
  });
}

const withHeader = message({ header: optional(nested(1, kv.ResponseHeader)) });

function comparable(answer: object | undefined, bytes: Uint8Array = new Uint8Array(0)): unknown {
  const { revision } = decodeShape(withHeader, bytes)?.header ?? {};
  const text = JSON.stringify({ revision, answer }, (name, value: unknown) => {
    if (name === 'header') return undefined;
    if (value instanceof Uint8Array) return Buffer.from(value).toString('latin1');
    return typeof value === 'bigint' ? `${value}` : value;
  });
  return JSON.parse(text);
}

/** The first two responses of a watch, or those that come within a second. */
async function watch(
  client: Client,
  { key, rangeEnd = '', ...more }: { key: string; rangeEnd?: string },
): Promise<unknown> {
  const call = client.makeBidiStreamRequest('/etcdserverpb.Watch/Watch', same, same);
  const seen: unknown[] = [];
  const isOver = new Promise<void>((resolve) => {
    setTimeout(resolve, 1_000);
    call.on('error', () => resolve());
    call.on('end', () => resolve());
    call.on('data', (bytes: Buffer) => {
      const events = decodeShape(message({ events: list(11, kv.Event) }), bytes);
      seen.push(comparable({ ...decodeShape(WatchResponse, bytes), ...events }));
      if (seen.length === 2) resolve();
    });
  });
  const json = { createRequest: { ...more, key: btoa(key), rangeEnd: btoa(rangeEnd) } };
  call.write(Buffer.from(encodeShape(WatchRequest, parseMessage(WatchRequest, json))));
  call.end();
  await isOver;
  call.cancel();
  return seen;
}
