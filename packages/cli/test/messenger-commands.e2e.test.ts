import { until } from '@grp/testkit/until';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { runGrp } from './support/process.ts';
import { membersOf, startTalker, TrackerNode, type Line, type Talker } from './support/talker.ts';

const tracker = new TrackerNode();
beforeAll(() => tracker.start(), 60_000);
afterAll(() => tracker.kill());

function start(nick: string, ...more: readonly string[]): Talker {
  const talker = startTalker(nick, tracker.address, ...more);
  onTestFinished(() => void talker.child.kill('SIGKILL'));
  return talker;
}

/** Types a line, and returns the next output with this type or code. */
async function respond(talker: Talker, line: string, kind: string): Promise<Line | undefined> {
  const from = talker.lines.length;
  const find = (): Line | undefined =>
    talker.lines.slice(from).find(({ type, code }) => type === kind || code === kind);
  talker.type(line);
  await until(() => find() !== undefined, `the answer to ${line}`);
  return find();
}

async function operate(...words: readonly string[]): Promise<unknown> {
  const { code, documents } = await runGrp('tracker', ...words, '--node', tracker.http);
  expect([words, code]).toEqual([words, 0]);
  return documents[0];
}

test('an owner returns after a closed window, ends what she has begun, and does without the tracker', async () => {
  const first = start('ann', '--order', 'isis');
  await until(() => membersOf(first).length === 1, 'ann is in');
  expect(await start('ann').ended).not.toBe(0); // her first window is still open
  first.child.kill('SIGKILL');
  await first.ended;
  await operate('motd', 'be kind');
  const ann = start('ann');
  await until(() => membersOf(ann).length === 1, 'ann is back');
  expect(ann.lines).toContainEqual(expect.objectContaining({ code: 'motd', text: 'be kind' }));
  expect(await respond(ann, '!o', 'order')).toMatchObject({ isis: true });
  expect((await respond(ann, '!b eve', 'banned'))?.text).toContain('!ub eve');
  expect((await respond(ann, '!ub', 'bans'))?.text).toBe('banned: eve');
  await respond(ann, '!ub eve', 'unbanned');
  await respond(ann, '!i EVE', 'ignored');
  expect((await respond(ann, '!i eve', 'ignored'))?.text).toBe('you see eve again');
  await respond(ann, '!n eve', 'invited');
  await respond(ann, '!un eve', 'uninvited');
  await respond(ann, '!t milk', 'topic');
  expect((await respond(ann, '!t -', 'topic'))?.text).toContain('removed the topic');
  await respond(ann, '!j pub', 'you-joined');
  expect(await respond(ann, '!q tea', 'error')).toMatchObject({ error: { hint: expect.stringContaining('!e tea') } });

  await operate('motd', '');
  await operate('policy', 'tea', '--deny', 'eve');
  expect(await operate('policy', 'tea', '--deny', '')).toMatchObject({ deny: [] });
  await operate('role', 'tea', 'ann', 'voice');
  await respond(ann, '!j bar', 'you-joined');
  await operate('drop', 'bar');
  await until(() => ann.lines.some(({ code }) => code === 'removed'), 'bar has ended');

  await tracker.kill();
  expect(await respond(ann, '!lm tea', 'members')).toMatchObject({ members: [{ nick: 'ann', role: 'voice' }] });
  expect(await respond(ann, '!g', 'groups')).toMatchObject({
    groups: [{ group: 'tea', isis: true }, { group: 'pub' }],
  });
  await respond(ann, '!e pub', 'you-left');
  ann.type('!q tea');
  expect(await ann.ended).toBe(0);
}, 120_000);
