import { readFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { PassThrough } from 'node:stream';
import { describe, expect, test } from 'vitest';
import { commandTable, parseLine, parsePipedLine } from '../src/commands/messenger/lines.ts';
import { outputOf } from '../src/commands/messenger/output.ts';
import { linesWaitingMax } from '../src/frame/line-editor.ts';
import { jsonScreen, plainScreen, terminalScreen, outputText } from '../src/commands/messenger/screens.ts';
import { coloursFor, terminalOf } from '../src/frame/output.ts';
import { ScreenModel } from './support/screen.ts';

const text = terminalOf({ colours: coloursFor({}, true), width: undefined });
const message = {
  ...({ type: 'message', order: 'total' } as const),
  group: 'tea',
  from: 'ann',
  fromId: 'id' as never,
  text: 'hello',
  sequence: 1,
  view: 1_000,
  wallMs: 0,
  isOwn: false,
  isReplay: false,
};

describe('a typed line', () => {
  test.each([
    ['!j tea', { type: 'command', name: 'join', words: ['tea'] }],
    ['/j tea  secret', { type: 'command', name: 'join', words: ['tea', 'secret'] }],
    ['!lm', { type: 'command', name: 'members', words: [] }],
    ['/QUIT good night', { type: 'command', name: 'quit', words: ['good', 'night'] }],
    ['!e', { type: 'command', name: 'exit', words: [] }],
    ['!xyz', { type: 'unknown', word: 'xyz', nearest: undefined }],
    ['!gro', { type: 'unknown', word: 'gro', nearest: 'groups' }],
    ['hello', { type: 'text', text: 'hello' }],
    ['!!important', { type: 'text', text: '!important' }],
    ['//etc', { type: 'text', text: '/etc' }],
    ['!?', { type: 'text', text: '!?' }],
    ['  ', { type: 'nothing' }],
  ])('%j', (line, typed) => expect(parseLine(line)).toEqual(typed));

  test('every command has a short name of its own', () => {
    const shorts = Object.values(commandTable).map(({ short }) => short);
    expect(new Set(shorts).size).toBe(shorts.length);
    expect(shorts).toEqual(expect.arrayContaining(['g', 'lm', 'j', 'w', 'e', 'q', 'h', 'p', 'o', 's', 't', 'a', 'i']));
  });
});

describe('a piped line', () => {
  test.each([
    ['/usr/bin/backup: ok', 'bang', '/usr/bin/backup: ok'],
    ['/quit', 'bang', '/quit'],
    ['// a comment', 'bang', '// a comment'],
    ['  !q', 'bang', '  !q'],
    ['!important', 'bang', '!important'],
    ['!!', 'bang', '!!'],
    ['!!important', 'bang', '!!important'],
    ['!!q', 'bang', '!q'],
    ['!q', 'none', '!q'],
    ['!!q', 'none', '!!q'],
    ['//etc', 'all', '/etc'],
  ] as const)('%j (%s) is the text %j', (line, signs, said) =>
    expect(parsePipedLine(line, signs)).toEqual({ type: 'text', text: said }),
  );

  test('is a command after !, after / when asked for, and nothing when it is blank', () => {
    expect(parsePipedLine('!j tea')).toMatchObject({ type: 'command', name: 'join' });
    expect(parsePipedLine('/j tea', 'all')).toMatchObject({ type: 'command', name: 'join' });
    expect(parsePipedLine(' \t')).toEqual({ type: 'nothing' });
  });
});

describe('what is shown', () => {
  test('as JSON: one line each, with schema, whatever is in the text', () => {
    let written = '';
    jsonScreen((line) => void (written += line)).show({ ...message, text: 'a\nb\u2028\u202E' });
    expect(written.endsWith('\n') && written.trimEnd().includes('\n')).toBe(false);
    expect(JSON.parse(written)).toMatchObject({
      schema: 'grp.messenger.message/1',
      type: 'message',
      from: 'ann',
      order: 'total',
    });
    expect(written).not.toContain('\u202E');
  });

  test('plain: messages are data, notices are talk', () => {
    const [data, talk] = [[] as string[], [] as string[]];
    const screen = plainScreen(
      (line) => void data.push(line),
      (line) => void talk.push(line),
      text,
    );
    screen.show({ ...message, isReplay: true });
    screen.show(outputOf({ type: 'left', group: 'tea', nick: 'bob', reason: 'lost', text: '' }) as never);
    expect([data, talk]).toEqual([['[tea] ann: hello (replay)\n'], ['* [tea] bob was lost\n']]);
  });

  test('the notice of a lost tracker is also true for a member that reaches nobody', () => {
    expect(outputOf({ type: 'tracker', state: 'lost', reason: '' })).toMatchObject({
      text: 'the tracker does not respond; only members that you reach directly get your messages',
    });
  });

  test('nothing of anybody reaches a terminal that it would obey, in whatever field it comes', () => {
    const evil = 'x\u001B]52;c;ZXZpbA==\u0007\u001B[2J\u202E\u200B';
    const state = {
      group: evil,
      order: 'total',
      status: 'active',
      topic: evil,
      view: 1,
      members: [evil],
      unread: 0,
      reached: 0,
      others: 1,
    } as const;
    const shown = [
      outputText({ ...message, group: evil, from: evil, text: evil }, text),
      outputText({ type: 'view', group: evil, number: 1, members: [evil], joined: [], left: [] }, text),
      outputText({ type: 'notice', code: 'x', group: evil, text: evil }, text),
      outputText({ type: 'peers', group: evil, state, peers: [] }, text),
      outputText({ type: 'error', error: { code: 'X', message: evil, hint: evil } }, text),
    ].join('');
    // eslint-disable-next-line no-control-regex -- these are what must not be there
    expect(shown).not.toMatch(/[\u0000-\u0009\u000B-\u001F\u007F-\u009F\u200B\u202E]/);
  });
});

describe('on a terminal', () => {
  function open(input = new PassThrough()): {
    terminal: ScreenModel;
    input: PassThrough;
    lines: string[];
    screen: ReturnType<typeof terminalScreen>;
  } {
    const [terminal, lines] = [new ScreenModel(), [] as string[]];
    const screen = terminalScreen({
      input,
      output: terminal,
      text,
      prompt: () => 'tea> ',
      complete: (line) => [[], line],
      onLine: (line) => void lines.push(line),
      onEnd: () => {},
    });
    return { terminal, input, lines, screen };
  }

  test('messages never break the line that is being typed', async () => {
    const { terminal, input, lines, screen } = open();
    input.write('half a sen');
    await expect.poll(() => terminal.rows.at(-1)).toBe('tea> half a sen');
    for (let count = 1; count <= 3; count++) screen.show({ ...message, text: `news ${count}` });
    await expect
      .poll(() => terminal.rows)
      .toEqual(['[tea] ann: news 1', '[tea] ann: news 2', '[tea] ann: news 3', 'tea> half a sen']);
    input.write('tence\r');
    await expect.poll(() => lines).toEqual(['half a sentence']);
    screen.close();
  });

  test('a paste arrives whole: with its tabs, also after another editor, and with more lines than may wait', async () => {
    const input = new PassThrough();
    createInterface({ input, output: new ScreenModel(), terminal: true }).close();
    const { lines, screen } = open(input);
    const pasted = Array.from({ length: linesWaitingMax + 5 }, (_, index) => `price\t${index}\t50`);
    for (const line of pasted) input.write(`${line}\r`);
    await expect.poll(() => lines).toEqual(pasted);
    screen.close();
  });

  test('a line of several rows stays whole, with the cursor in its middle', async () => {
    const { terminal, input, lines, screen } = open();
    const long = 'a line that is so long that it takes three rows of this narrow terminal, really';
    input.write(long);
    input.write('\u001B[D\u001B[D\u001B[D');
    await expect.poll(() => terminal.rows.join('').trimEnd()).toBe(`tea> ${long}`);
    screen.show(message);
    screen.show({ ...message, text: 'and again' });
    await expect.poll(() => terminal.rows.slice(0, 2)).toEqual(['[tea] ann: hello', '[tea] ann: and again']);
    expect(terminal.rows.slice(2).join('').trimEnd()).toBe(`tea> ${long}`);
    input.write('!\r');
    await expect.poll(() => lines).toEqual([`${long.slice(0, -3)}!${long.slice(-3)}`]);
    screen.close();
  });
});

test('the page of the messenger lists every command, with the text of !h', () => {
  const page = readFileSync(new URL('../../../docs/details/messenger.md', import.meta.url), 'utf8');
  const rows = Object.entries(commandTable).map(
    ([name, { short, takes, does }]) => `| \`${`!${short} ${takes}`.trim()}\` | \`/${name}\` | ${does} |`,
  );
  const found = page.split('\n').filter((line) => line.startsWith('| `!'));
  expect(found.map((line) => line.replaceAll(/ +/g, ' ').replaceAll('\\|', '|'))).toEqual(rows);
});
