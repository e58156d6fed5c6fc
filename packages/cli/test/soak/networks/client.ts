// The clients that are no part of a node. Prints a line for each step; an error is the last one.
//
//   client.ts chat SERVER…        sends a message through each server, which is the only one that it knows
//   client.ts TRACKER NICK        joins a group of two, and sends a long message when a line arrives on stdin
import { once } from 'node:events';
import { ChatClient } from '@grp/chat';
import { openMessenger } from '@grp/messenger';

const timeoutMs = 8_000;
const say = (line: string): void => void process.stdout.write(`${line}\n`);

async function chat(servers: readonly string[]): Promise<void> {
  for (const [index, server] of servers.entries()) {
    const client = new ChatClient({ servers: [server], insecure: true, config: { timeoutMs } });
    if (index === 0) await client.register('ann', 'a long password');
    await client.login('ann', 'a long password');
    await client.send('general', 'x'.repeat(2_000));
    client.close();
  }
  say('done');
}

async function messenger(tracker: string, nick: string): Promise<void> {
  const { messenger: own } = await openMessenger({ tracker, nick, insecure: true });
  own.on('message', ({ from }) => from !== nick && say('done'));
  own.on('view', ({ members }) => members.length === 2 && say('joined'));
  await own.start({ timeoutMs });
  await own.join('tea');
  await once(process.stdin, 'data');
  own.send('tea', 'x'.repeat(2_000));
}

const [first = '', ...rest] = process.argv.slice(2);
await (first === 'chat' ? chat(rest) : messenger(first, rest.join())).catch((cause: Error) => {
  say(cause.message);
  process.exit(1);
});
