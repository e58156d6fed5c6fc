// A restore makes the rooms skip the sequences that lost messages may have had. Everything else must work across them.
import { readFileSync, writeFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { archiveLines, ArchiveReader } from '../src/archive.ts';
import { utf8 } from '../src/fields.ts';
import { MessageList } from '../src/model.ts';
import { startOfLast } from '../src/skips.ts';
import { captureState } from '../src/snapshot.ts';
import { ChatState } from '../src/state.ts';
import type { ChatView } from '../src/view.ts';
import { factsOf, restoreState, Script, tokenOf } from './support.ts';

const floor = 180_000_000_000_000;
const tokenHash = tokenOf('ann');

function restored(): Script {
  const script = new Script(new ChatState());
  script.arrive('ann');
  for (const room of ['general', 'general', 'quiet', 'gone']) script.send('ann', room, 'saved');
  script.do({ case: 'deleteRoom', value: { tokenHash, room: 'gone' } });
  script.state.skipSequences((highest) => floor - 2 + highest);
  return script;
}

test('every room continues above the floor, even one that the backup does not have', () => {
  const script = restored();
  const sent = ['general', 'general', 'gone', 'lost'].map((room) => script.send('ann', room, 'new'));
  expect(sent).toMatchObject([1, 2, 1, 1].map((number) => ({ sequence: floor + number })));
  expect(script.texts('general')).toEqual(['saved', 'saved', 'new', 'new']);
  expect([...(script.state.room('general')?.members.values() ?? [])]).toEqual([floor + 2]);
  expect(script.do({ case: 'deleteMessage', value: { tokenHash, room: 'general', sequence: 3n } }).ok).toBe(false);
  expect(factsOf(restoreState(captureState(script.state)))).toEqual(factsOf(script.state));
});

test('a second restore skips beyond the first, even if no message was sent in between', () => {
  const state = restoreState(captureState(restored().state));
  state.skipSequences((highest) => highest + 5);
  expect(state.sequenceFloor).toBe(floor + 5);
});

test('a chat that was never restored counts from 1, and no level raises it to version 7', () => {
  const script = new Script(new ChatState());
  script.arrive('ann');
  script.state.raise(7);
  expect([script.send('ann', 'general', 'one'), script.state.version]).toMatchObject([{ sequence: 1 }, 4]);
});

test('messages are forgotten across a gap, and the size of the chat stays exact', () => {
  const script = restored();
  for (const text of ['deleted', 'kept']) script.send('ann', 'general', text);
  for (const sequence of [1, 2, floor + 1]) {
    script.do({ case: 'deleteMessage', value: { tokenHash, room: 'general', sequence: BigInt(sequence) } });
  }
  script.do({ case: 'upkeep', value: { elapsedMs: 1, sessionsEndMs: 0, dropsDeleted: true } });
  expect(script.texts('general')).toEqual(['kept']);
  expect(script.state.room('general')?.messages).toMatchObject({ forgotten: floor + 1, forgottenSkipped: floor - 2 });
  expect(factsOf(restoreState(captureState(script.state)))).toEqual(factsOf(script.state));
});

test.each([0, 2, 130, 131, 133])('a list with gaps agrees with an array, after it has forgotten %i', async (count) => {
  const list = new MessageList('room');
  const all = [...Array.from({ length: 130 }, (_, at) => at + 1), 400, 700, 701, 702, 703];
  for (const [at, sequence] of all.entries()) {
    const content = { id: 'i'.repeat(16), from: utf8('ann'), text: utf8('x'), atMs: 1, deleted: false };
    list.append({ sequence, skipped: sequence - (all[at - 1] ?? 0) - 1, index: at + 1, ...content });
  }
  list.forget(all[count - 1] ?? 0);
  const kept = all.slice(count);

  expect([list.count, list.textBytes, list.forgotten - list.forgottenSkipped]).toEqual([
    kept.length,
    kept.length,
    count,
  ]);
  for (let sequence = 0; sequence <= 703; sequence++) {
    const later = kept.filter((one) => one > sequence);
    expect([list.countAfter(sequence), list.next(sequence)]).toEqual([later.length, later[0] ?? 704]);
    expect(list.record(sequence)?.sequence).toBe(kept.find((one) => one === sequence));
  }
  for (let last = 1; last <= 140; last++) {
    const start = await startOfLast(last, 703, async (from) => list.record(list.next(from - 1)));
    expect([list.startOfLast(last), list.next(start - 1)]).toEqual([kept.slice(-last)[0], kept.slice(-last)[0]]);
  }
});

function linesOf(view: ChatView): string[] {
  return [...archiveLines(view)].map((line) => JSON.stringify(line));
}

function imported(lines: readonly string[]): ChatView {
  const reader = new ArchiveReader();
  for (const line of lines) reader.push(line);
  return reader.finish().machine.view;
}

test('an export keeps the gaps and the floor, and an import still notices a missing line', () => {
  const script = restored();
  script.do({ case: 'changePassword', value: { tokenHash, passwordHash: '$hash', passwordIndex: 1 } });
  for (const room of ['general', 'gone']) script.send('ann', room, 'new');
  script.do({ case: 'deleteRoom', value: { tokenHash, room: 'gone' } });
  script.send('ann', 'gone', 'again');
  const lines = linesOf(script.state);
  const golden = new URL('./golden/export-v7.jsonl', import.meta.url);
  if (process.env['GRP_GOLDEN'] === 'write') writeFileSync(golden, `${lines.join('\n')}\n`);

  expect(readFileSync(golden, 'utf8')).toBe(`${lines.join('\n')}\n`);
  expect(linesOf(imported(lines))).toEqual(lines);
  expect(() => imported(lines.filter((line) => !line.includes('"sequence":2,')))).toThrow('sequence 2 is missing');
  expect(() => imported(lines.map((line) => line.replace('export/7', 'export/4')))).toThrow('needs version 7');
});
