import { mkdtempSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, test } from 'vitest';
import { pipedLines, readStdin, readTextFile } from '../src/frame/input.ts';
import { refuseTypographicFlags, parseName, parseTags } from '../src/frame/values.ts';

async function* pieces(...texts: readonly (string | Buffer | number)[]): AsyncGenerator<Buffer> {
  for (const piece of texts) {
    if (typeof piece === 'number') await sleep(piece);
    else yield Buffer.from(piece as string);
  }
}

async function collectLines(input: AsyncIterable<Uint8Array>, lineBytesMax = 100): Promise<readonly string[]> {
  const lines: string[] = [];
  try {
    for await (const { text } of pipedLines(input, { lineBytesMax })) lines.push(text);
  } catch (error) {
    lines.push((error as Error).message);
  }
  return lines;
}

describe('piped lines', () => {
  test('come once each, in order, with empty ones and the last without its end', async () => {
    expect(await collectLines(pieces('\uFEFFa\r\n\n /b', 'c\nd'))).toEqual(['a', '', ' /bc', 'd']);
    expect(await collectLines(pieces())).toEqual([]);
  });

  test('are all refused when one of them cannot be used', async () => {
    expect(await collectLines(pieces('a\nb\n', 'x'.repeat(101), '\nc\n'))).toEqual([
      'Line 3 of standard input is longer than 100 bytes.',
    ]);
    expect(await collectLines(pieces('a\n', Buffer.from('Größe\n', 'latin1')))).toEqual([
      expect.stringContaining('UTF-8'),
    ]);
  });

  test('of a slow input do not wait for its end', async () => {
    let resume = (): void => {};
    const isRead = new Promise<void>((resolve) => (resume = resolve));
    async function* slow(): AsyncGenerator<Buffer> {
      yield Buffer.from('a\n');
      await isRead;
      yield Buffer.from('b\n');
    }
    const lines: string[] = [];
    for await (const { text } of pipedLines(slow(), { lineBytesMax: 100 })) {
      lines.push(text);
      resume();
    }
    expect(lines).toEqual(['a', 'b']);
  });
});

describe('whole texts', () => {
  const file = join(mkdtempSync(join(tmpdir(), 'grp-text-')), 'a.txt');

  test('of a file and of stdin are read in every form of Unicode', async () => {
    const bytes = Buffer.from('\uFEFFGröße\r\n', 'utf16le');
    writeFileSync(file, bytes);
    expect(await readTextFile(file)).toBe('Größe\n');
    expect(await readStdin(pieces(bytes.subarray(0, 1), bytes.subarray(1)))).toBe('Größe\n');
  });

  test('have a limit', async () => {
    writeFileSync(file, 'x'.repeat(11));
    await expect(readTextFile(file, 10)).rejects.toThrow('it is larger than 10 bytes');
    expect(await readTextFile(file, 11)).toHaveLength(11);
    await expect(readStdin(pieces('x'.repeat(1_048_577)))).rejects.toThrow('standard input cannot be read');
    await expect(readTextFile(`${file}.none`)).rejects.toMatchObject({ code: 'CLI_FILE_UNREADABLE' });
  });
});

describe('names, tags and flags', () => {
  test('have nothing invisible around them, and no control character within', () => {
    expect(parseName('\u00A0n1.example:7946 \u200B\r\n')).toBe('n1.example:7946');
    expect(parseName('Büro 2')).toBe('Büro 2');
    expect(() => parseName('a\u0000b')).toThrow('U+0000');
    expect(parseTags(['\u00A0rack\u00A0= a\u200B'])).toEqual({ rack: 'a' });
  });

  test('a flag whose dashes an editor has changed is refused, text is not', () => {
    const known = { json: {}, 'base-port': {} };
    for (const flag of ['–json', '—json', '‑‑json', '−−base-port=1']) {
      expect(() => refuseTypographicFlags([flag], known)).toThrow(`There is no flag ${flag}`);
    }
    refuseTypographicFlags(['--json', '–', '– json', '–hello', '--', '–json'], known);
  });
});
