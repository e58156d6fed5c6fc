import { scaled } from '@grp/testkit/long';
import { describe, expect, test } from 'vitest';
import { seededRandom } from '@grp/sim/internal';
import { decodeReply, decodeRequest, encodeReply, encodeRequest, messageBytesMax } from '../src/codec.ts';
import {
  decodeCommands,
  decodeResults,
  encodeCommands,
  encodeResults,
  type Command,
  type Result,
} from '../src/meta/commands.ts';
import type { MetaReply, MetaRequest } from '../src/messages.ts';
import type { FileServer, Manifest } from '../src/model.ts';
import golden from './golden/messages-v1.json' with { type: 'json' };
import { blobId, joinOf, Log, putOf, sha256 } from './support.ts';

const blob = blobId(0xabcdef);
const content = Uint8Array.of(7);
const ack = { node: 'n1', incarnation: 2 ** 40, epoch: 300 };
const server: FileServer = {
  id: 'n1',
  incarnation: 7,
  address: '127.0.0.1:7952',
  zone: 'z',
  freeBytes: 2 ** 50,
  up: true,
};
const view = { epoch: 9, servers: [server] };
const manifest: Manifest = {
  name: 'ä'.repeat(200),
  version: 12,
  blob,
  bytes: 2 ** 45,
  sha256,
  holders: ['n1', 'n2'],
  replicas: 3,
  at: 1_700_000_000_000,
  author: 'Ann',
  attributes: '{"e":"ä"}',
  parts: { prefix: '/s3/part/7/', bytes: 2 ** 45 },
};

const ifBucket = { name: 'b', created: '17', versioning: 'Enabled', isEmpty: true };

const requests: readonly MetaRequest[] = [
  {
    kind: 'open-put',
    name: 'a',
    requestId: 'r',
    replicas: 3,
    keep: 5,
    bytesHint: 0,
    avoid: ['n9'],
    ifVersion: 0,
    ifAbsent: false,
  },
  { kind: 'open-put', name: 'a', requestId: 'r', avoid: [] },
  { kind: 'commit-put', name: 'a/b', requestId: 'r', blob, epoch: 5, bytes: 0, sha256, acks: [ack, ack], ifVersion: 4 },
  { kind: 'commit-put', name: 'a/b', requestId: 'r', blob, epoch: 5, bytes: 0, sha256, acks: [ack], author: 'Ann' },
  {
    kind: 'commit-put',
    name: 'b/k',
    requestId: 'r',
    blob,
    epoch: 5,
    bytes: 0,
    sha256,
    acks: [],
    attributes: '{}',
    parts: { prefix: '/s3/part/7/', bytes: 9 },
    partsOf: '/s3/upload/7',
    partsAt: 8,
    at: 1_700_000_000_000,
  },
  { kind: 'check-copies' },
  { kind: 'check-copies', check: 'c1' },
  { kind: 'forget-server', node: 'n1' },
  { kind: 'set-replicas', replicas: 3, blobs: ['01'.repeat(16)] },
  { kind: 'keep-blobs', reader: blob, blobs: [blob, blob] },
  { kind: 'browse', prefix: 'b/', after: 'b/a', afterVersion: 7, delimiter: '/', limit: 3, history: true },
  { kind: 'remove', name: 'b/k', requestId: 'q', attributes: '', keep: 9, erase: 0, at: 5 },
  { kind: 'annotate', name: 'b/k', version: 7, attributes: 'x' },
  { kind: 'annotate', name: 'b/k', version: 7, attributes: 'x', ifAttributes: '', requestId: 'q' },
  { kind: 'remove', name: 'b/k', requestId: 'q', ifBucket },
  { kind: 'commit-put', name: 'b/k', requestId: 'r', blob, epoch: 5, bytes: 0, sha256, acks: [], ifBucket },
  { kind: 'repair-status', corruptOf: { blobs: [blob] } },
  { kind: 'abandon-put', blob, holders: ['n1'] },
  { kind: 'add-holders', items: [{ blob, ack }] },
  { kind: 'lookup', name: 'x', version: 3 },
  { kind: 'lookup', name: 'x' },
  { kind: 'list', prefix: '', after: 'b', limit: 10 },
  { kind: 'versions', name: 'x', limit: 1 },
  { kind: 'remove', name: 'x', requestId: 'q' },
  { kind: 'stat', name: '\u{1F600}' },
  { kind: 'servers' },
  { kind: 'repair-status' },
  {
    kind: 'hold-report',
    node: 'n1',
    incarnation: 1,
    asOf: 2,
    after: blob,
    blobs: [{ blob, epoch: 1, bytes: 2, sha256 }],
  },
  { kind: 'rot-report', node: 'n1', incarnation: 1, blob },
  { kind: 'join', node: 'n1', life: 'l', address: 'h:1', zone: '', freeBytes: 5 },
  { kind: 'heartbeat', node: 'n1', incarnation: 1, freeBytes: 0 },
  { kind: 'heartbeat', node: 'n1', incarnation: 1, freeBytes: 2 },
  {
    kind: 'heartbeat',
    node: 'n1',
    incarnation: 1,
    freeBytes: 2,
    isRetiring: true,
    isClosed: false,
    corrupt: { blobs: [blob] },
  },
  { kind: 'join', node: 'n1', life: 'l', address: 'h:1', zone: 'z', freeBytes: 5 },
  { kind: 'hold-report', node: 'n1', incarnation: 1, asOf: 2, through: blob, blobs: [] },
  {
    kind: 'commit-put',
    name: 'a',
    requestId: 'r',
    blob,
    epoch: 5,
    bytes: 1,
    sha256,
    acks: [],
    replicas: 2,
    keep: 3,
    ifAbsent: true,
    content,
    restoredVersion: 4,
    since: 6,
  },
  { kind: 'remove', name: 'x', requestId: 'q', ifVersion: 1, restoredVersion: 2, since: 3 },
  { kind: 'lookup', name: 'x', inlineMax: 4 },
  { kind: 'list', prefix: 'a', limit: 10 },
  { kind: 'versions', name: 'x', limit: 1, before: 2 },
  { kind: 'repair-status', node: 'n1', intent: 'stop' },
  { kind: 'advance', position: 1 },
  { kind: 'keep-all', reader: blob, epoch: 1 },
];

const status = {
  idle: true,
  files: 1,
  versions: 2,
  blobs: 3,
  underReplicated: 4,
  lost: 5,
  copying: 6,
  copiesDone: 7,
  copyBytesDone: 8,
  deletionsPending: 9,
  rotReported: 10,
  movesRemaining: 11,
  servers: [server],
};

const replies: readonly MetaReply[] = [
  { kind: 'placement', blob, epoch: 1, targets: [server, server], writeQuorum: 2 },
  { kind: 'committed', version: 5, holders: ['n1'], serversChangedAt: 3 },
  { kind: 'conflict', version: 0, deleted: false },
  { kind: 'stale-epoch', view, valid: ['n1'] },
  { kind: 'tombstoned' },
  { kind: 'corrupt-listed', replicas: [{ blob, node: 'n1' }] },
  { kind: 'not-leader' },
  { kind: 'not-leader', leader: 'h:2' },
  { kind: 'copies-checked', copies: 3, damaged: 2, lostFiles: 1, problem: 'full' },
  {
    kind: 'copies-checked',
    copies: 3,
    damaged: 2,
    lostFiles: 0,
    unrepairable: { versions: [{ name: 'a', version: 5 }] },
  },
  { kind: 'failed', code: 'DFS_BUSY', message: 'no', outcomeUnknown: true },
  { kind: 'found', manifest, holders: [server] },
  { kind: 'not-found', deletedAt: 3 },
  { kind: 'listed', files: [{ name: 'a', version: 1, bytes: 2, at: 3, holders: ['n1'] }], more: true },
  { kind: 'browsed', versions: [manifest], prefixes: ['b/'], more: true },
  { kind: 'versions-listed', versions: [{ ...manifest, blob: undefined, sha256: '', holders: [] }] },
  { kind: 'servers-listed', view: { epoch: 0, servers: [] } },
  { kind: 'servers-listed', view: { epoch: 0, servers: [] }, leader: 'h:1' },
  { kind: 'repair-status-reply', status },
  { kind: 'done' },
  { kind: 'unwanted', epoch: 4, blobs: [blob, blob] },
  { kind: 'joined', incarnation: 8 },
  { kind: 'expelled' },
  { kind: 'alive', epoch: 77 },
  { kind: 'alive', epoch: 77, retiring: { ids: ['n1'] } },
  { kind: 'committed', version: 5, holders: [], serversChangedAt: 3, position: 6 },
  { kind: 'conflict', version: 1, deleted: true, position: 2 },
  { kind: 'tombstoned', forgottenTo: 1 },
  { kind: 'found', manifest: { ...manifest, name: 'a' }, holders: [], content },
  { kind: 'not-found', position: 2 },
  { kind: 'servers-listed', view: { ...view, replicasDefault: 3 } },
  { kind: 'too-old', position: 1 },
  {
    kind: 'repair-status-reply',
    status: { ...status, overReplicated: 12, corrupt: 13, misplaced: 14, blocked: 15, unrepairable: { blobs: [blob] } },
    departure: {
      versions: 1,
      lastCopies: 2,
      bytes: 3,
      waitMs: 4,
      serversMissing: 5,
      isClosed: true,
      corrupt: 6,
    },
  },
  { kind: 'repair-status-reply', status: { ...status, verifying: 12 } },
];

const commands: readonly Command[] = [
  putOf({ acks: [ack], ifAbsent: true, keep: 3, at: 55 }),
  { kind: 'remove', name: 'a', requestId: 'r', ifVersion: 5, at: 1 },
  putOf({ acks: [], attributes: 'x', parts: { prefix: '/s3/part/7/', bytes: 9 }, partsOf: '/s3/upload/7', partsAt: 8 }),
  { kind: 'remove', name: 'a', requestId: 'r', at: 1, attributes: 'x', keep: 9, erase: 3 },
  { kind: 'tombstone', blob, holders: ['n1'] },
  { kind: 'add-holders', items: [{ blob, ack }] },
  { kind: 'drop-holder', blob, node: 'n1', incarnation: 4, onlyExcess: true, asOf: 6 },
  { kind: 'deleted', node: 'n1', incarnation: 4, items: [{ blob, epoch: 5 }] },
  joinOf('n1'),
  { kind: 'down', node: 'n1', incarnation: 4 },
  { kind: 'purge', name: 'a', version: 9 },
  { kind: 'forget-server', node: 'n1' },
  { kind: 'set-replicas', replicas: 3, blobs: ['01'.repeat(16)] },
  { kind: 'annotate', name: 'a', version: 9, attributes: 'x' },
  putOf({ acks: [], ifVersion: 1, content, author: 'Ann', restoredVersion: 2 }),
  { kind: 'remove', name: 'a', requestId: 'r', at: 1, restoredVersion: 2 },
  { kind: 'advance', position: 1 },
];

const results: readonly Result[] = [
  { kind: 'committed', version: 1, holders: ['n1'] },
  { kind: 'conflict', version: 1, deleted: true },
  { kind: 'stale', valid: ['n2'] },
  { kind: 'tombstoned' },
  { kind: 'full', problem: 'so' },
  { kind: 'joined', incarnation: 6 },
  { kind: 'done' },
];

const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex');

// The samples use every field of every message. For a new field, append a sample and its bytes, and change no others.
describe('what is written is read again, and keeps its bytes', () => {
  test.each(requests.map((request, at) => [request.kind, request, at] as const))('request %s', (_, request, at) => {
    const bytes = encodeRequest(request);
    expect(decodeRequest(bytes)).toEqual(request);
    expect(hex(bytes)).toBe(golden.requests[at]);
  });

  test.each(replies.map((reply, at) => [reply.kind, reply, at] as const))('reply %s', (_, reply, at) => {
    const bytes = encodeReply(reply);
    expect(decodeReply(bytes)).toEqual(reply);
    expect(hex(bytes)).toBe(golden.replies[at]);
  });

  test('log entries and their results', () => {
    expect(decodeCommands(encodeCommands(commands))).toEqual(commands);
    expect(commands.map((command) => hex(encodeCommands([command])))).toEqual(golden.commands);
    expect(decodeResults(encodeResults(results))).toEqual(results);
    expect(results.map((result) => hex(encodeResults([result])))).toEqual(golden.results);
  });

  test('snapshots', () => {
    const log = new Log();
    log.join(4);
    for (let number = 1; number < 10; number++) log.put(`f${number % 3}`, number, ['n1', 'n2', 'n3', 'n4']);
    log.put('b/k', 40, ['n1', 'n2'], { author: 'Ann', attributes: 'x', parts: { prefix: '/s3/part/7/', bytes: 9 } });
    log.do({ kind: 'remove', name: 'f2', requestId: 'conflict', ifVersion: 1, at: 2 });
    log.do({ kind: 'remove', name: 'f1', requestId: 'x', at: 2 }, { kind: 'tombstone', blob, holders: ['n3'] });
    log.do({ kind: 'drop-holder', blob: blobId(9), node: 'n1', incarnation: 1, onlyExcess: false, asOf: 0 });
    // The golden snapshot lists the files in the order of their creation, and today's in that of their names.
    const restored = new Log().meta;
    restored.restore(Buffer.from(golden.snapshot, 'hex'));
    expect(hex(restored.snapshot())).toBe(golden.snapshotByName);
    expect(hex(log.meta.snapshot())).toBe(golden.snapshotByName);
    expect(golden.snapshotByName).toHaveLength(golden.snapshot.length);
  });
});

describe('bytes from a peer', () => {
  const samples = [...requests.map(encodeRequest), ...replies.map(encodeReply), encodeCommands(commands)];
  const decoders = [decodeRequest, decodeReply, decodeCommands, decodeResults];

  test('cut off or changed anywhere give a message or nothing, never an exception', () => {
    const random = seededRandom('wire');
    for (const sample of samples) {
      for (let trial = 0; trial < scaled(80); trial++) {
        const bytes = sample.slice(0, trial % 2 === 0 ? random.nextU32() % (sample.length + 1) : undefined);
        for (let flips = trial % 5; flips > 0 && bytes.length > 0; flips--) {
          bytes[random.nextU32() % bytes.length] = random.nextU32() & 0xff;
        }
        for (const decode of decoders) expect(() => decode(bytes)).not.toThrow();
      }
    }
  });

  test('with lying lengths, numbers above 2⁵³ and texts that are no UTF-8 are nothing', () => {
    const stat = (bytes: readonly number[]): Uint8Array => new Uint8Array([0x4a, bytes.length, ...bytes]);
    expect(decodeRequest(stat([0x0a, 1, 0x61]))).toEqual({ kind: 'stat', name: 'a' });
    expect(decodeRequest(stat([0x0a, 1, 0xff]))).toBeUndefined();
    expect(decodeRequest(stat([0x0a, 9, 0x61]))).toBeUndefined();
    expect(decodeRequest(new Uint8Array([0x4a, 200, 1]))).toBeUndefined();
    const number = [0x10, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f];
    expect(decodeRequest(new Uint8Array([0x2a, number.length, ...number]))).toBeUndefined();
  });

  test('of a later version: fields that are not known are skipped, a kind that is not known is nothing', () => {
    expect(decodeRequest(new Uint8Array([0x4a, 8, 0x0a, 1, 0x61, 0xfa, 0x01, 2, 1, 2]))).toEqual({
      kind: 'stat',
      name: 'a',
    });
    expect(decodeRequest(new Uint8Array([0xfa, 0x07, 0]))).toBeUndefined();
    expect(decodeCommands(new Uint8Array([0x0a, 3, 0xfa, 0x07, 0]))).toBeUndefined();
  });

  test('beyond the limit of a message are not looked at', () => {
    expect(decodeRequest(new Uint8Array(messageBytesMax + 1))).toBeUndefined();
    expect(decodeReply(new Uint8Array(messageBytesMax + 1))).toBeUndefined();
  });
});

test.each([
  ['7a0c0a026e311001180220012801', { kind: 'heartbeat', node: 'n1', incarnation: 1, freeBytes: 2 }],
  ['2a070a017818042001', { kind: 'lookup', name: 'x', inlineMax: 4 }],
])('the retired fields that 0.10.0 sends in %s are skipped', (bytes, request) => {
  expect(decodeRequest(Buffer.from(bytes, 'hex'))).toEqual(request);
});
