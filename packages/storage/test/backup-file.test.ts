import { describe, expect, test } from 'vitest';
import { backupPartBytesMax } from '../src/backup-file.ts';
import { BackupDecoder, BackupEncoder, type BackupPart } from '../src/index.ts';
import { BackupFactsDecoder } from '../src/nodejs/backups.ts';

const content = new TextEncoder().encode('the content of a file');

function backup(): Uint8Array {
  const encoder = new BackupEncoder();
  const parts = [
    encoder.begin(),
    encoder.facts({ kind: 'test', name: 'grüße' }),
    encoder.headOf(content),
    content,
    encoder.headOf(new Uint8Array(0)),
    encoder.facts({ kind: 'more' }),
    encoder.headOf(content.subarray(0, 3)),
    content.subarray(0, 3),
    encoder.end(),
  ];
  return Uint8Array.from(parts.flatMap((part) => [...part]));
}

function read(bytes: Uint8Array, pieceBytes = bytes.length, Decoder = BackupDecoder): readonly BackupPart[] {
  const decoder = new Decoder('a.backup');
  const parts: BackupPart[] = [];
  for (let at = 0; at < bytes.length; at += pieceBytes) {
    parts.push(...decoder.push(bytes.subarray(at, at + pieceBytes)));
  }
  decoder.finish();
  return parts;
}

function codeOf(action: () => unknown): string {
  try {
    action();
  } catch (cause) {
    return (cause as { code: string }).code;
  }
  return 'nothing was thrown';
}

describe('a backup file', () => {
  test.each([1, 5, 1_000])('is checked wholly if only its facts are read, in pieces of %i bytes', (pieceBytes) => {
    const bytes = backup();
    const readFacts = (given: Uint8Array) => read(given, pieceBytes, BackupFactsDecoder);
    expect(readFacts(bytes)).toEqual(read(bytes).filter(({ type }) => type === 'facts'));

    for (const [at, byte] of bytes.entries()) {
      for (const bad of [bytes.with(at, byte ^ 2), bytes.subarray(0, at)]) {
        expect(codeOf(() => readFacts(bad))).toMatch(/^STORAGE_/);
      }
    }
  });

  test('gives back its parts, however its bytes are cut', () => {
    const whole = read(backup());
    expect(whole).toEqual([
      { type: 'facts', facts: { kind: 'test', name: 'grüße' } },
      { type: 'bytes', bytes: content },
      { type: 'bytes', bytes: new Uint8Array(0) },
      { type: 'facts', facts: { kind: 'more' } },
      { type: 'bytes', bytes: content.subarray(0, 3) },
    ]);
    for (const pieceBytes of [1, 2, 7, 13, 64]) expect(read(backup(), pieceBytes)).toEqual(whole);
  });

  test('is incomplete wherever it is cut off', () => {
    const bytes = backup();
    for (let length = 0; length < bytes.length; length++) {
      expect(codeOf(() => read(bytes.subarray(0, length)))).toBe('STORAGE_BACKUP_INCOMPLETE');
    }
  });

  test('shows every flipped byte', () => {
    const bytes = backup();
    for (let at = 0; at < bytes.length; at++) {
      const flipped = bytes.slice();
      flipped[at] = (bytes[at] as number) ^ 0x41;
      const codes = ['STORAGE_BACKUP_DAMAGED', 'STORAGE_NO_BACKUP', 'STORAGE_NEWER', 'STORAGE_BACKUP_INCOMPLETE'];
      expect(codes).toContain(codeOf(() => read(flipped)));
    }
  });

  test('has nothing after its end', () => {
    expect(codeOf(() => read(Uint8Array.from([...backup(), 0])))).toBe('STORAGE_BACKUP_DAMAGED');
    expect(codeOf(() => read(Uint8Array.from([...backup(), ...backup()])))).toBe('STORAGE_BACKUP_DAMAGED');
  });

  test('of a newer version is refused by name', () => {
    const bytes = backup();
    bytes[11] = 2;
    expect(codeOf(() => read(bytes))).toBe('STORAGE_NEWER');
  });

  test('is told from any other file', () => {
    expect(codeOf(() => read(new TextEncoder().encode('{"schema": "something else"}')))).toBe('STORAGE_NO_BACKUP');
    expect(codeOf(() => read(new TextEncoder().encode('hi')))).toBe('STORAGE_NO_BACKUP');
  });

  test('takes parts of a megabyte and no longer ones', () => {
    const encoder = new BackupEncoder();
    expect(encoder.headOf(new Uint8Array(backupPartBytesMax))).toHaveLength(12);
    expect(codeOf(() => encoder.headOf(new Uint8Array(backupPartBytesMax + 1)))).toBe('STORAGE_TOO_LONG');
    expect(codeOf(() => encoder.facts({ text: 'x'.repeat(backupPartBytesMax) }))).toBe('STORAGE_TOO_LONG');
  });
});

test.each([1, 5, 1_000])('the error for a cut backup gives its length, in pieces of %i bytes', (pieceBytes) => {
  const bytes = backup();
  for (const Decoder of [BackupDecoder, BackupFactsDecoder]) {
    for (const length of bytes.keys()) {
      expect(() => read(bytes.subarray(0, length), pieceBytes, Decoder)).toThrow(`it ends after ${length} bytes.`);
    }
  }
});
