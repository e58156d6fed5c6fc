import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { decodeText, TextLines } from '../src/decoding.ts';
import { GrpError } from '../src/errors.ts';

const little = (text: string): Buffer => Buffer.from(text, 'utf16le');
const big = (text: string): Buffer => little(text).swap16();

describe('a file of text', () => {
  test.each([
    'Größe\n',
    'hi',
    'Привет, мир\n',
    'Привет',
    'Γειά σου\n',
    'שלום עולם\n',
    'مرحبا\n',
    'สวัสดี\n',
    'नमस्ते दुनिया\n',
    'a\n\nb\n\n',
    '日本語　テスト\n二行目\n',
    '한국어\n',
    '😀👍\n',
  ])('%j is the same in UTF-8 and in UTF-16 with a mark', (text) => {
    const forms = [Buffer.from(text), Buffer.from(`\uFEFF${text}`), little(`\uFEFF${text}`), big(`\uFEFF${text}`)];
    for (const bytes of forms) expect(decodeText(bytes, 'a.txt')).toBe(text);
  });

  test('has its line ends as \\n, whoever wrote it', () => {
    expect(decodeText(Buffer.from('a\r\nb\rc\n\nd'), 'a.txt')).toBe('a\nb\nc\n\nd');
  });

  test('keeps a second mark, spaces, tabs, colours and a replacement character as they are', () => {
    const text = '\uFEFF \t\u001B[31mred\u0007 \u00A0\uFFFD';
    expect(decodeText(Buffer.from(`\uFEFF${text}`), 'a.txt')).toBe(text);
    expect(decodeText(Buffer.alloc(0), 'a.txt')).toBe('');
  });

  test.each([
    ['Windows-1252', Buffer.from('a\nGr\u00F6\u00DFe\n', 'latin1'), 'not valid UTF-8'],
    ['half of a character', Buffer.from([0x61, 0x0a, 0x62, 0xc3]), 'not valid UTF-8'],
    ['a stray byte before a space', Buffer.from([0x61, 0xeb, 0x20, 0x62]), 'not valid UTF-8'],
    ['bytes after a mark that they contradict', Buffer.from([0xef, 0xbb, 0xbf, 0xe4]), 'not valid UTF-8'],
    ['NUL within text', Buffer.from('name\ntea\0time\n'), 'has a NUL character'],
    ['UTF-32', Buffer.from([0xff, 0xfe, 0, 0, 0x61, 0, 0, 0]), 'has a NUL character'],
    ['UTF-16 cut in a character', little('\uFEFFab\ncd').subarray(0, -1), 'not valid UTF-16LE'],
    ['UTF-16 without a mark', little('name: a\n'), 'UTF-16 without a byte-order mark'],
    ['half of a mark', Buffer.from([0xff]), 'not valid UTF-8'],
  ])('%s is refused with the cause', (_, bytes, problem) => {
    expect(() => decodeText(bytes, 'a.txt')).toThrow(
      expect.objectContaining({ code: 'TEXT_ENCODING', message: expect.stringContaining(`a.txt`) as string }),
    );
    expect(() => decodeText(bytes, 'a.txt')).toThrow(problem);
    const reader = new TextLines({ source: 'stdin' });
    expect(() => [reader.push(bytes), reader.end()]).toThrow(problem);
  });

  test('is read or refused, whatever its bytes', () => {
    fc.assert(
      fc.property(fc.uint8Array({ maxLength: 40 }), (bytes) => {
        const attempt = (): string | GrpError => {
          try {
            return decodeText(bytes, 'a.txt');
          } catch (error) {
            return error as GrpError;
          }
        };
        const read = attempt();
        expect(read instanceof GrpError ? read.code : read).not.toMatch(/[\r\0]/);
      }),
    );
  });
});

describe('lines that arrive in pieces', () => {
  const read = (pieces: readonly Uint8Array[], lineBytesMax?: number) => {
    const reader = new TextLines({ source: 'stdin', ...(lineBytesMax !== undefined && { lineBytesMax }) });
    return [...pieces.flatMap((piece) => reader.push(piece)), ...reader.end()];
  };

  test('are numbered, and the last one needs no end', () => {
    expect(read([Buffer.from('a\r'), Buffer.from('\n\nb\rc')])).toEqual([
      { text: 'a', number: 1 },
      { text: '', number: 2 },
      { text: 'b', number: 3 },
      { text: 'c', number: 4 },
    ]);
  });

  test.each([1, 2, 6])('are intact if the caller reuses one Buffer of %i bytes', (size) => {
    const bytes = Buffer.from('\uFEFFone\ntwo\nthree\nend');
    const reader = new TextLines({ source: 'stdin' });
    const chunk = Buffer.alloc(size);
    const lines = [];
    for (let at = 0; at < bytes.length; at += size) {
      lines.push(...reader.push(chunk.subarray(0, bytes.copy(chunk, 0, at))));
    }
    expect([...lines, ...reader.end()].map(({ text }) => text)).toEqual(['one', 'two', 'three', 'end']);
  });

  test('are the same however the bytes are divided', () => {
    const text = 'größer\r\n😀 日本\rx\n\n';
    const cuts = fc.array(fc.integer({ min: 0, max: 80 }), { maxLength: 6 });
    const form = fc.constantFrom(
      Buffer.from(text),
      Buffer.from(`\uFEFF${text}`),
      little(`\uFEFF${text}`),
      big(`\uFEFF${text}`),
    );
    fc.assert(
      fc.property(form, cuts, (bytes, places) => {
        const ends = [...places.toSorted((a, b) => a - b), bytes.length];
        const pieces = ends.map((end, index) => bytes.subarray(ends[index - 1] ?? 0, end));
        expect(read(pieces).map((line) => line.text)).toEqual(['größer', '😀 日本', 'x', '']);
      }),
    );
  });

  test('may not be longer than the limit, in bytes of UTF-8', () => {
    expect(read([Buffer.from('äöü\n')], 6)).toHaveLength(1);
    expect(read([little('\uFEFF日本\n')], 6)).toHaveLength(1);
    const tooLong = expect.objectContaining({
      code: 'TEXT_LINE_TOO_LONG',
      message: 'Line 2 of stdin is longer than 6 bytes.',
    });
    expect(() => read([Buffer.from('a\näöüx\n')], 6)).toThrow(tooLong);
    expect(() => read([Buffer.from('a\n'), Buffer.alloc(1_000, 'x')], 6)).toThrow(tooLong);
  });
});
