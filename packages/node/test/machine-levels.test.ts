import { ChatMachine } from '@grp/chat';
import { joined } from '@grp/core/internal';
import { DfsMeta } from '@grp/dfs';
import { KvMachine } from '@grp/kv/internal';
import { MapStateMachine } from '@grp/raft';
import { levelEntry, levelInEntry } from '@grp/raft/internal';
import { expect, test } from 'vitest';

test('the entry of a level is what earlier releases got, and no state machine reads it as a command', () => {
  const entry = levelEntry(2);
  expect(Buffer.from(entry).toString('hex')).toBe('ff6772702d6c6576656c02');
  expect([entry, entry.subarray(1), new Uint8Array(entry.length)].map(levelInEntry)).toEqual([2, undefined, undefined]);
  const bytes = (pieces: Uint8Array | Iterable<Uint8Array>) =>
    pieces instanceof Uint8Array ? pieces : joined([...pieces]);
  for (const Machine of [ChatMachine, DfsMeta, KvMachine, MapStateMachine]) {
    const machine = new Machine();
    const before = bytes(machine.snapshot());
    machine.apply(entry, 0);
    expect(bytes(machine.snapshot())).toEqual(before);
  }
});

test('the snapshot of the chat keeps its level', () => {
  const [chat, later] = [new ChatMachine(), new ChatMachine()];
  expect(chat.view.version).toBe(1);
  chat.raiseLevel(2);
  later.restore(joined([...chat.snapshot()]), { isFirst: true, isLast: true });
  expect(later.view.version).toBe(2);
});
