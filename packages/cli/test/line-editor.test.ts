import { PassThrough } from 'node:stream';
import { expect, onTestFinished, test, vi } from 'vitest';
import { openLineEditor, type LineEditorOptions } from '../src/frame/line-editor.ts';
import { ScreenModel } from './support/screen.ts';

const pasted = (text: string): string => `\u001B[200~${text}\u001B[201~`;

function open(options: Partial<LineEditorOptions> = {}) {
  const [input, output, lines] = [new PassThrough(), new ScreenModel(20), [] as string[]];
  const editor = openLineEditor({
    input,
    output,
    prompt: () => 'tea> ',
    onLine: (line, { isPasted }) => void lines.push(`${isPasted ? 'pasted' : 'typed'} ${line}`),
    onEnd: () => void lines.push('end'),
    ...options,
  });
  onTestFinished(editor.close);
  return { input, output, lines, editor };
}

test.each([
  [
    'each line of a paste is pasted',
    `${pasted('/a\r\n!b\n/c')}\r!q\r`,
    ['pasted /a', 'pasted !b', 'pasted /c', 'typed !q'],
  ],
  ['a typed command may have a pasted argument', `!j ${pasted('tea\r!q\r')}`, ['typed !j tea', 'pasted !q']],
  ['a paste that was erased does not count', `${pasted('text')}\u0015!q\r`, ['typed !q']],
  ['a paste is inserted at the cursor', `ab\u001B[D${pasted('1\t2')}\r`, ['typed a1\t2b']],
  ['pasted control characters are no keys', pasted('\u0004a\u0003\tb\u007F\u001B[Ac\r'), ['pasted a\tbc']],
])('%s', async (_, keys, expected) => {
  const { input, lines } = open();
  input.write(keys);
  await expect.poll(() => lines).toEqual(expected);
});

test.each([1, 14, 15, 16, 35, 50])(
  'an entered line of %i characters leaves the screen, and a command stays',
  async (length) => {
    const { input, output, editor } = open({ stays: (line) => line.startsWith('!') });
    editor.print('above');
    await expect.poll(() => output.rows).toEqual(['above', 'tea> ']);
    input.write(`${'x'.repeat(length)}\r${'y'.repeat(length)}\r\n!h\r`);
    await expect.poll(() => output.rows).toEqual(['above', 'tea> !h', 'tea> ']);
  },
);

test.each([80, 30, 12])(
  'a window that gets %i columns keeps its messages, and shows the line once',
  async (columns) => {
    vi.stubEnv('TERM', 'tmux');
    onTestFinished(() => void vi.unstubAllEnvs());
    const { input, output, editor } = open();
    const line = `tea> ${'x'.repeat(45)}`;
    input.write(line.slice(5));
    editor.print('one\ntwo');
    await expect.poll(() => output.rows.join('')).toBe(`onetwo${line}`);

    const rows = ['one', 'two', ...(line.match(new RegExp(`.{1,${columns}}`, 'g')) ?? [])];
    Object.assign(output, { columns, rows: [...rows], row: rows.length - 1, column: line.length % columns });
    output.emit('resize');
    expect(output.rows).toEqual(rows);
  },
);

test('a letter of several bytes shows at the cursor, and hides no other one', async () => {
  const { input, output } = open();
  input.write('ab\u001B[Dü');
  await expect.poll(() => output.rows).toEqual(['tea> aüb']);
});

test('`close` names the lines that still wait, and later texts are printed', async () => {
  let isBegun = false;
  const { input, output, editor } = open({ onLine: () => new Promise(() => void (isBegun = true)) });
  input.write('one\rtwo\r');
  await expect.poll(() => isBegun).toBe(true);
  editor.close();
  editor.print('bye');
  expect(output.rows).toEqual(['Not sent: two', 'bye', '']);
});
