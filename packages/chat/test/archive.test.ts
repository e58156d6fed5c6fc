import { readFileSync, writeFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { archiveLines, ArchiveReader } from '../src/archive.ts';
import { ChatState } from '../src/state.ts';
import type { ChatView } from '../src/view.ts';
import { Script, tokenOf } from './support.ts';

const golden = new URL('./golden/export-v1.jsonl', import.meta.url);
const texts = ['hello', 'grüße ✓', 'こんにちは', 'مرحبا بكم', 'שלום', 'नमस्ते', '👩‍👩‍👧 \u2028 "quoted"\n\t\\ end'];

/** Two people, one of whom leaves; a room, a private conversation, a message that is deleted. */
function story(): ChatState {
  const script = new Script(new ChatState());
  for (const name of ['ann', 'Bob']) {
    script.do({ case: 'register', value: { name, passwordHash: `$argon2id$hash-of-${name}` } });
    const index = script.state.account(name)?.index ?? 0;
    const account = { accountIndex: index, passwordIndex: index, expiresAtMs: 1_000_000 };
    script.do({ case: 'login', value: { name, tokenHash: tokenOf(name), ...account } });
  }
  for (const text of texts) script.send('ann', 'general', text);
  script.send('Bob', '@ann', 'between us');
  script.do({ case: 'deleteMessage', value: { tokenHash: tokenOf('ann'), room: 'general', sequence: 2n } });
  script.send('Bob', 'general', 'good bye');
  script.do({ case: 'deleteAccount', value: { tokenHash: tokenOf('Bob') } });
  return script.state;
}

function linesOf(view: ChatView, passwords = true): string[] {
  return [...archiveLines(view, { passwords })].map((line) => JSON.stringify(line));
}

function imported(lines: readonly string[]) {
  const reader = new ArchiveReader();
  for (const line of lines) reader.push(line);
  return { ...reader.finish(), counts: reader.counts };
}

function codeOf(lines: readonly string[]): string {
  try {
    imported(lines);
  } catch (cause) {
    return (cause as { code: string }).code;
  }
  return 'nothing was thrown';
}

describe('an export of the chat', () => {
  test('gives the same history after an import: authors, times, texts in every script, deleted messages and accounts', () => {
    const before = linesOf(story());
    const { machine, counts } = imported(before);
    expect(linesOf(machine.view)).toEqual(before);
    expect(counts).toEqual({ accounts: 1, rooms: 2, members: 2, messages: 9, withoutPassword: 0 });
    expect([...(machine.view.room('general')?.messages ?? [])].map(({ text }) => text)).toEqual([
      ...texts.map((text, at) => (at === 1 ? '' : text)),
      'good bye',
    ]);
    expect(before.find((line) => line.includes('good bye'))).toContain('"accountDeleted":true');
  });

  test('can be imported if the chat is empty', () => {
    const before = linesOf(new ChatState());
    const { machine, index } = imported(before);
    expect([linesOf(machine.view), index]).toEqual([before, 1]);
  });

  test('continues after an import where the old chat ended', () => {
    const { machine, index } = imported(linesOf(story()));
    const script = new Script(new ChatState());
    const entry = script.do({ case: 'register', value: { name: 'eve', passwordHash: '$x' } });
    expect(entry.ok).toBe(true);
    machine.apply(script.log[0] as Uint8Array, index + 1);
    expect(machine.view.account('eve')?.index).toBe(index + 1);
  });

  test('without hashes keeps what people wrote, and reserves their names', () => {
    const lines = linesOf(story(), false);
    expect(lines.join('\n')).not.toContain('argon2id');
    const { machine, counts } = imported(lines);
    expect(counts).toMatchObject({ accounts: 1, withoutPassword: 1 });
    expect(machine.view.isReserved('ann')).toBe(true);
    expect(machine.view.room('general')?.messages.length).toBe(8);
  });

  test('without hashes reserves the name of somebody who has written nothing', () => {
    const state = new ChatState();
    new Script(state).do({ case: 'register', value: { name: 'eve', passwordHash: '$x' } });
    expect(imported(linesOf(state, false)).machine.view.isReserved('Eve')).toBe(true);
  });

  test('is incomplete wherever it is cut off', () => {
    const lines = linesOf(story());
    for (let count = 0; count < lines.length; count++) {
      expect(codeOf(lines.slice(0, count))).toBe('CHAT_ARCHIVE_INCOMPLETE');
    }
  });

  test('may have blank lines after its end, but nothing else', () => {
    const lines = linesOf(story());
    expect(codeOf([...lines, '', ' \r'])).toBe(codeOf(lines));
    expect(codeOf([...lines, '', '{}'])).toBe('CHAT_ARCHIVE_INVALID');
  });

  test('is refused when a line is missing, doubled or altered, and when it is newer', () => {
    const lines = linesOf(story());
    for (let at = 1; at < lines.length; at++) {
      expect(codeOf(lines.toSpliced(at, 1))).toMatch(/^CHAT_ARCHIVE_IN/);
      expect(codeOf(lines.toSpliced(at, 0, lines[at] as string))).toBe('CHAT_ARCHIVE_INVALID');
      for (const line of ['', '{}', '[]', 'null', '{"type":"message"}', (lines[at] as string).slice(1)]) {
        expect(codeOf(lines.with(at, line))).toBe('CHAT_ARCHIVE_INVALID');
      }
    }
    expect(codeOf(['{"schema":"grp.chat.export/3"}'])).toBe('CHAT_ARCHIVE_NEWER');
    expect(codeOf(['{"schema":"grp.dfs.ls/1"}'])).toBe('CHAT_ARCHIVE_INVALID');
  });

  test('keeps rooms for invited people closed, in version 2 of the format', () => {
    const script = new Script(new ChatState());
    for (const name of ['ann', 'eve']) script.arrive(name);
    script.do({ case: 'createRoom', value: { tokenHash: tokenOf('ann'), room: 'ours' } });
    const lines = linesOf(script.state).map((line) => line.replace('"hash of', '"$hash of').replaceAll(' of ', '-'));
    expect(lines[0]).toContain('"grp.chat.export/2"');
    const { machine } = imported(lines);
    expect(machine.view.room('ours')).toMatchObject({ invitedOnly: true });
    expect(linesOf(machine.view)).toEqual(lines);
  });

  test('is written and read as version 1 has it', () => {
    // GRP_GOLDEN=write makes the file of a new version.
    const lines = linesOf(story());
    if (process.env['GRP_GOLDEN'] === 'write') writeFileSync(golden, `${lines.join('\n')}\n`);
    const kept = readFileSync(golden, 'utf8').trimEnd().split('\n');
    expect(lines).toEqual(kept);
    expect(linesOf(imported(kept).machine.view)).toEqual(kept);
  });
});
