// Mistakes of a program that uses the chat. No server runs: each mistake is found at the call.
import { expect, onTestFinished, test, vi } from 'vitest';
import { withDefaultPorts } from '../src/client/directory.ts';
import { archiveLines, ChatClient, ChatMachine, createChatServer } from '../src/index.ts';
import { createPasswordHasher } from '../src/server/passwords.ts';
import { ChatState } from '../src/state.ts';
import { Script } from './support.ts';

const client = new ChatClient({ servers: [] });
const wrong = (value: unknown) => value as never;

function warnings(): () => string {
  const spy = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
  onTestFinished(() => spy.mockRestore());
  return () => spy.mock.calls.map(([warning]) => String(warning)).join('\n');
}

test.each<[string, () => unknown]>([
  ['servers', () => new ChatClient({ servers: wrong('a:1') })],
  ['token', () => client.as(wrong(Promise.resolve('token')))],
  ['text', () => client.send('general', wrong({ text: 'hi' }))],
  ['requestId', () => client.send('general', 'hi', { requestId: wrong('0123456789abcdef') })],
  ['password', () => client.login('ann', wrong(12_345_678))],
  ['room', () => client.deleteRoom(wrong(undefined))],
  ['sequence', () => client.markRead('general', Number.NaN)],
  ['limit', () => client.history('general', { limit: -1 })],
  ['after', () => client.watch('general', { after: 1.5 })],
  ['expiresAt', () => client.invite('general', wrong('tomorrow'))],
  ['timeoutMs', () => client.rooms({ timeoutMs: Number.NaN })],
  ['command', () => new ChatMachine().apply(wrong('text'), 1)],
  ['listener', () => new ChatMachine().onMessage(wrong(undefined))],
  ['machine', () => createChatServer(wrong({ bind: '127.0.0.1:0' }))],
  ['passwords', () => archiveLines(new ChatMachine().view, { passwords: wrong({}) })],
  ['queueMax', () => createPasswordHasher({ queueMax: Number.NaN })],
])('a wrong value for %s is refused', async (name, call) => {
  const message = expect.stringContaining(`: ${name} must be`);
  await expect((async () => call())()).rejects.toMatchObject({ code: 'ARGUMENT_INVALID', message });
});

test('an unknown option is refused', () => {
  const hint = expect.stringContaining('Did you mean after?');
  expect(() => client.watch('general', wrong({ afer: 3 }))).toThrow(expect.objectContaining({ hint }));
  expect(() => new ChatClient(wrong({ servers: [], credentials: {} }))).toThrow(
    expect.objectContaining({ code: 'OPTION_UNKNOWN' }),
  );
});

test('a listener that throws stops neither the machine nor other listeners', () => {
  const warned = warnings();
  const script = new Script(new ChatState());
  script.arrive('ann');
  script.send('ann', 'general', 'hi');
  const machine = new ChatMachine();
  const seen: number[] = [];
  machine.onMessage(() => expect.unreachable('my mistake'));
  machine.onMessage(({ sequence }) => void seen.push(sequence));
  for (const [at, command] of script.log.entries()) machine.apply(command, at + 1);
  expect(seen).toEqual([1]);
  expect(warned()).toContain('my mistake');
});

test('a watch ends when its client is closed, or the client whose connections it uses', async () => {
  const [own, parent] = [client.as('token'), new ChatClient({ servers: [] })];
  const waiting = [own.watch('general').next(), parent.as('token').watch('general').next()];
  own.close();
  parent.close();
  expect((await Promise.all(waiting)).map(({ done }) => done)).toEqual([true, true]);
});

test('a host without a port gets the default ones, and other addresses stay', () => {
  const others = ['b:1', '[::1]:2', 'unix:/run/chat', 'dns:///chat'];
  expect(withDefaultPorts(['a', '[::1]', ...others])).toEqual([
    'a:7951',
    'a:443',
    '[::1]:7951',
    '[::1]:443',
    ...others,
  ]);
});
