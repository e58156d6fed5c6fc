import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdir } from 'node:fs/promises';
import { examples, sourceFlags } from '@grp/testkit/examples';
import { openNetwork } from '@grp/transport-udp';
import { expect, test } from 'vitest';
import { createSwim } from '../src/index.ts';

const { folder, run, read } = examples('swim');
const outputs: Readonly<Record<string, string>> = {
  'embed.ts': ['ann: join bob', 'bob: join ann', "[ 'bob is alive', 'ann is alive' ]", 'ann: leave bob', ''].join('\n'),
  'sealed.ts': ['bob is in: true', 'eve is not: SWIM_JOIN_FAILED 1', 'rotated on 2 of 2', ''].join('\n'),
};

test('every example is run here', async () => {
  expect((await readdir(folder)).toSorted()).toEqual([...Object.keys(outputs), 'member.ts'].toSorted());
});

test.each(Object.entries(outputs))('%s runs, prints what it should, and ends by itself', async (file, output) => {
  expect(await run(file)).toBe(output);
});

test('member.ts joins a running cluster, and leaves it on SIGTERM', async () => {
  const network = await openNetwork({ bind: '127.0.0.1:0' });
  const seed = createSwim(network, { name: 'seed', preset: 'local' });
  const events: string[] = [];
  seed.on((event) => void ('member' in event && events.push(`${event.type} ${event.member.name}`)));
  seed.start();
  // The port of the example may be taken on this host: the seed has any that is free.
  const code = read('examples/member.ts').replace('127.0.0.1:7946', network.self);
  const child = spawn(process.execPath, [...sourceFlags, '--input-type=module', '--eval', code], { cwd: folder }); // it has no types
  let printed = '';
  child.stdout.on('data', (chunk: Buffer) => {
    printed += chunk.toString();
    if (printed.includes('is alive')) child.kill('SIGTERM');
  });
  let complaints = '';
  child.stderr.on('data', (chunk: Buffer) => void (complaints += chunk.toString()));
  const [status] = (await once(child, 'close')) as [number | null];
  seed.stop();
  await network.close();
  expect([printed, complaints, status]).toEqual(["join seed\n[ 'ann is alive', 'seed is alive' ]\n", '', 0]);
  expect(events).toEqual(['join ann', 'leave ann']);
});
