// A small file in a log entry and in a snapshot, in the bytes of format 1.
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { encodeCommands } from '../../src/meta/commands.ts';
import { DfsMeta } from '../../src/meta/meta.ts';
import { blobId, joinOf, putOf } from '../support.ts';

const file = new URL('./inline-v1.json', import.meta.url);
const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex');
const bytesOf = (text: string): Uint8Array => Uint8Array.from(Buffer.from(text, 'hex'));

const content = Uint8Array.from([1, 2, 3]);
const acks = ['n1', 'n2'].map((node, index) => ({ node, incarnation: index + 1, epoch: 2 }));
const log = [
  encodeCommands([joinOf('n1'), joinOf('n2')]),
  encodeCommands([putOf({ name: 'tea', blob: blobId(7), acks, epoch: 2, bytes: 3, content })]),
  encodeCommands([
    { kind: 'add-holders', items: [{ blob: blobId(7), ack: { node: 'n1', incarnation: 1, epoch: 3 } }] },
  ]),
];

function replayed(entries: readonly Uint8Array[]): DfsMeta {
  const meta = new DfsMeta();
  for (const [index, entry] of entries.entries()) meta.apply(entry, index + 1);
  return meta;
}

const golden = JSON.parse(readFileSync(file, 'utf8')) as { readonly log: readonly string[]; readonly snapshot: string };
/** The same state is written in format 3 today, which differs only in the number in its first field. */
const rewritten = golden.snapshot.replace(/^0801/, '0803');

test('a small file in the log and in a snapshot of format 1 is read, and written in the same bytes', () => {
  expect(log.map(hex)).toEqual(golden.log);
  const restored = new DfsMeta();
  restored.restore(bytesOf(golden.snapshot));
  for (const meta of [replayed(golden.log.map(bytesOf)), restored]) {
    expect(hex(meta.snapshot())).toBe(rewritten);
    expect(meta.state.inline.get(blobId(7))).toEqual(content);
  }
});
