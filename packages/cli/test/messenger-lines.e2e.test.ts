// Where the lines of a conversation go.
import { openMessenger } from '@grp/messenger';
import { until } from '@grp/testkit/until';
import { openTracker } from '@grp/tracker';
import { expect, onTestFinished, test } from 'vitest';
import { Conversation } from '../src/commands/messenger/conversation.ts';
import type { Output } from '../src/commands/messenger/output.ts';
import { membersOf, startTalker } from './support/talker.ts';

/** Ann is in board and lobby, and writes to board, which Bob owns. */
async function meet() {
  const tracker = await openTracker({ bind: '127.0.0.1:0' });
  const open = (nick: string) => openMessenger({ tracker: tracker.address, nick });
  const [ann, bob] = await Promise.all([open('ann'), open('bob')]);
  onTestFinished(async () => {
    for (const one of [ann, bob, tracker]) await one.close();
  });
  for (const { messenger } of [ann, bob]) await messenger.start();
  await bob.messenger.join('board');

  const shown: string[] = [];
  const show = (output: Output): void => {
    if (output.type === 'message') shown.push(`${output.group}: ${output.text}`);
    else if (output.type === 'notice' && (output.line !== undefined || ['locked', 'bans'].includes(output.code))) {
      shown.push(output.text);
    }
  };
  const { messenger } = ann;
  const conversation = new Conversation({ messenger, screen: { show }, order: 'fifo', groups: ['board', 'lobby'] });
  await conversation.begin();
  const result = (): Promise<string[]> => conversation.settled(20_000).then(() => shown);
  return { tracker, ann: messenger, bob: bob.messenger, conversation, result };
}

test('after a kick, a line is named and goes nowhere, until !e changes the channel', async () => {
  const { ann, bob, conversation, result } = await meet();
  const removed = new Promise((resolve) => ann.on('removed', resolve));
  await bob.tracker.request('kick', { group: 'board', nick: 'ann' });
  await removed;
  for (const line of ['secret', '!e', 'hello']) await conversation.line(line);
  expect(await result()).toEqual(['not sent: secret', 'lobby: hello']);
});

test('!j says that a second word has become the key of the new channel', async () => {
  const { conversation, result } = await meet();
  for (const line of ['!j tea', '!j book club']) await conversation.line(line);
  expect(await result()).toEqual([expect.stringContaining('the second word after !j is the key')]);
});

test('!ub lists the bans of all pages', async () => {
  const { tracker, conversation, result } = await meet();
  const nicks = Array.from({ length: 70 }, (_, index) => `guest${index}`);
  for (const nick of nicks) await tracker.execute({ do: 'ban', group: 'lobby', nick });
  for (const line of ['!w lobby', '!ub']) await conversation.line(line);
  expect(await result()).toEqual([`banned: ${nicks.join(', ')}`]);
});

test('a line that was typed ahead of a failed !w does not go to the old channel', async () => {
  const { conversation, result } = await meet();
  await conversation.line('!w loby');
  await conversation.line('secret', { isPasted: false, isAhead: true });
  await conversation.line('hello', { isPasted: false, isAhead: false });
  expect(await result()).toEqual(['not sent: secret', 'board: hello']);
});

test.each(['!w board', '!e loby'])('in a pipe, the lines between a failed !w and %s go nowhere', async (command) => {
  const { conversation, result } = await meet();
  for (const line of ['!w loby', 'secret', command, 'hello']) await conversation.line(line);
  expect(await result()).toEqual(['not sent: secret', 'board: hello']);
});

test('a nick is reserved only with --reserve', async () => {
  const tracker = await openTracker({ bind: '127.0.0.1:0' });
  onTestFinished(() => tracker.close());
  const talkers = [startTalker('ann', tracker.address, '--reserve'), startTalker('bob', tracker.address)];
  for (const talker of talkers) talker.type('!q');
  expect(await Promise.all(talkers.map(({ ended }) => ended))).toEqual([0, 0]);
  expect(await tracker.execute({ do: 'policy', group: 'tea', allow: ['ann', 'bob'] })).toMatchObject({
    unreserved: ['bob'],
  });
});

test('in a pipe, !e waits until the tracker has removed a crashed member', async () => {
  const tracker = await openTracker({ bind: '127.0.0.1:0' });
  const [ann, bob] = [startTalker('ann', tracker.address), startTalker('bob', tracker.address)];
  onTestFinished(async () => {
    for (const { child } of [ann, bob]) child.kill('SIGKILL');
    await tracker.close();
  });
  await until(() => membersOf(ann).length === 2, 'both are in the channel');

  bob.child.kill('SIGKILL');
  await bob.ended;
  ann.type('hello', '!e', '!q');
  expect(await ann.ended).toBe(0);
}, 90_000);

test('with --stay, a pipe whose reader has gone sends its input and ends', async () => {
  const tracker = await openTracker({ bind: '127.0.0.1:0' });
  const [ann, bob] = [startTalker('ann', tracker.address, '--stay'), startTalker('bob', tracker.address)];
  onTestFinished(async () => {
    for (const { child } of [ann, bob]) child.kill('SIGKILL');
    await tracker.close();
  });
  await until(() => membersOf(ann).length === 2, 'both are in the channel');

  ann.child.stdout?.destroy();
  ann.child.stdin?.end('one\ntwo\n');
  expect(await ann.ended).toBe(0);
  await until(() => bob.transcript().length === 2, 'bob has both lines');
}, 90_000);

test('pasted lines are sent unchanged', async () => {
  const { conversation, result } = await meet();
  const lines = ['/exit', '// a comment', '!q'];
  for (const line of lines) await conversation.line(line, { isPasted: true, isAhead: true });
  expect(await result()).toEqual(lines.map((line) => `board: ${line}`));
});
