import type { MembersDocument } from '@grp/node/api';
import colours from 'picocolors';
import { expect, test } from 'vitest';
import { narratorOf } from '../src/commands/demo/stage.ts';
import { terminalOf, textWidth } from '../src/frame/output.ts';

const sentence = `Five nodes start, each with the roles ${'swim, gms, raft, chat, dfs, kv and tracker, '.repeat(3)}at once.`;

function stage(width: number | undefined) {
  const lines: string[] = [];
  const terminal = terminalOf({ colours: colours.createColors(true), width });
  const print = (text: string): void => void lines.push(...text.split('\n'));
  return {
    lines,
    narrator: narratorOf({ colours: terminal.colours, terminal, print }, { show() {}, note() {}, close() {} }),
  };
}

test('the story fits 80 columns, and its lines end between words', () => {
  const { lines, narrator } = stage(80);
  narrator.line(sentence);
  expect(lines.map((line) => line.trim()).join(' ')).toBe(sentence);
  narrator.chapter(sentence);
  const member = {
    id: 'n1#1',
    name: 'n1',
    address: '127.0.0.1:7946',
    status: 'alive',
    incarnation: 1,
    tags: { sentence },
  };
  narrator.members({ self: 'n1', members: [member] } as unknown as MembersDocument);
  expect(Math.max(...lines.map(textWidth))).toBeLessThanOrEqual(80);
  expect(lines.join('\n')).not.toMatch(/TAGS|sentence=/);
});

test('in a pipe, each sentence stays one line', () => {
  const { lines, narrator } = stage(undefined);
  narrator.line(sentence);
  expect(lines).toEqual([`   ${sentence}`]);
});
