import { expect, test } from 'vitest';
import { sharedLookup } from '../src/lookup.ts';

/** A system that responds only when the test says so. */
function withSilentServer() {
  const asked: { name: string; fail: (cause: Error) => void }[] = [];
  const lookUp = sharedLookup({
    system: (name) => new Promise((_, fail) => asked.push({ name, fail })),
    hostsFile: async () => '# 10.0.0.9 server1\n10.0.0.1\tserver1.example Server1 # the first\nfd00::1 server1\n',
  });
  return { asked, lookUp };
}

test('callers share the running lookup of a name, and the next one asks again', async () => {
  const { asked, lookUp } = withSilentServer();
  const calls = Array.from({ length: 100 }, () => lookUp('silent').catch(String));
  expect(asked).toHaveLength(1);

  asked[0]?.fail(new Error('EAI_AGAIN'));
  expect(new Set(await Promise.all(calls))).toEqual(new Set(['Error: EAI_AGAIN']));
  void lookUp('silent');
  expect(asked).toHaveLength(2);
});

test('a name of the hosts file does not wait behind silent lookups', async () => {
  const { lookUp } = withSilentServer();
  for (const name of ['one', 'two']) void lookUp(name);
  expect(await lookUp('server1')).toEqual([
    { address: '10.0.0.1', family: 4 },
    { address: 'fd00::1', family: 6 },
  ]);
});
