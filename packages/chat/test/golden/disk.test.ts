// What the chat writes into its log and its snapshots. A change that makes the bytes others needs a new version and a golden
// file of its own; these stay, and must still give the same state. GRP_GOLDEN=write makes the file of the newest version.
import { readFileSync, writeFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { captureState } from '../../src/snapshot.ts';
import { ChatState, skipsVersion } from '../../src/state.ts';
import { factsOf, restoreState, Script, tokenOf } from '../support.ts';

interface Golden {
  /** Commands as they stand in the log, in base64. */
  readonly log: readonly string[];
  readonly snapshot: string;
}

/** Version 7 begins with a restore, which skips to this sequence. No command does that. */
const floor = 180_000_000_000_000;

function scripted(version: number): Script {
  const script = new Script(new ChatState());
  for (const name of ['ann', 'bob']) script.arrive(name);
  const tokenHash = tokenOf('ann');
  for (const text of ['tea?', 'or coffee ☕']) script.do({ case: 'send', value: { tokenHash, room: 'general', text } });
  script.do({ case: 'send', value: { tokenHash, room: '@bob', text: 'between us' } });
  script.do({ case: 'markRead', value: { tokenHash: tokenOf('bob'), room: 'general', sequence: 1n } });
  script.do({ case: 'deleteMessage', value: { tokenHash, room: 'general', sequence: 1n } });
  if (version === 1) return script;
  const room = 'ours';
  script.do({ case: 'createRoom', value: { tokenHash, room } });
  script.do({ case: 'setMember', value: { tokenHash, room, name: 'bob', isRemoved: false } });
  for (const name of ['kept', 'back']) {
    script.do({ case: 'invite', value: { tokenHash, room, invitation: tokenOf(name), expiresAtMs: 1_000_000 } });
  }
  script.do({ case: 'uninvite', value: { tokenHash, invitation: tokenOf('back') } });
  if (version === 2) return script;
  for (const name of ['gone', 'purged']) script.send('ann', name, 'soon gone');
  script.do({ case: 'deleteRoom', value: { tokenHash, room: 'gone' } });
  script.do({ case: 'purgeRoom', value: { room: 'purged', ifAbandoned: false } });
  script.send('ann', 'gone', 'back again');
  script.do({ case: 'setRetention', value: { room: 'gone', ageMs: 500, startMs: 1_010 } });
  script.do({ case: 'upkeep', value: { elapsedMs: 1, sessionsEndMs: 900_000, dropsDeleted: true } });
  if (version === 4) return script;
  script.state.skipSequences(() => floor);
  for (const name of ['general', 'gone', 'new']) script.send('ann', name, 'after the restore');
  script.do({ case: 'deleteRoom', value: { tokenHash, room: 'new' } });
  script.send('ann', 'new', 'back again');
  return script;
}

function encoded(parts: Iterable<Uint8Array>): string {
  return Buffer.concat([...parts]).toString('base64');
}

function written({ log, state }: Script): Golden {
  return { log: log.map((command) => encoded([command])), snapshot: encoded(captureState(state)) };
}

describe.each([1, 2, 4, 7])('version %i', (version) => {
  const file = new URL(`./disk-v${version}.json`, import.meta.url);
  const now = scripted(version);
  if (process.env['GRP_GOLDEN'] === 'write' && version === skipsVersion) {
    writeFileSync(file, `${JSON.stringify(written(now), undefined, 2)}\n`);
  }
  const { log, snapshot } = JSON.parse(readFileSync(file, 'utf8')) as Golden;

  test('a log gives the same state', () => {
    const state = new ChatState();
    for (const [index, command] of log.entries()) {
      if (index === scripted(4).log.length) state.skipSequences(() => floor);
      state.apply(index + 1, Uint8Array.from(Buffer.from(command, 'base64')));
    }
    expect(factsOf(state)).toEqual(factsOf(now.state));
    expect(state.version).toBe(version);
  });

  test('a snapshot gives the same state', () => {
    expect(factsOf(restoreState([Uint8Array.from(Buffer.from(snapshot, 'base64'))]))).toEqual(factsOf(now.state));
  });

  test('the same is written today', () => {
    expect(written(now)).toEqual({ log, snapshot });
  });
});
