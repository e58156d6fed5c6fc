// What a client makes of the refusals of servers.
import { ManualClock } from '@grp/testkit/manual-clock';
import { Metadata, status, type ServiceError } from '@grpc/grpc-js';
import { expect, onTestFinished, test, vi } from 'vitest';
import { Channels, setbackOrError } from '../src/client/channels.ts';
import { ChatClient } from '../src/client/client.ts';

function refusal(code: status, grpCode: string, details: string) {
  const metadata = new Metadata();
  metadata.set('grp-code', grpCode);
  return setbackOrError({ code, details, metadata } as ServiceError, 'a:1');
}

test.each([
  ['chat.limits.accountsMax is 2', /^Raise chat.limits.accountsMax/],
  ['chat.limits.roomsMax is 2', /^Delete rooms, or raise/],
  ['chat.limits.stateBytesMax is 2', /^Delete messages/],
])('the hint fits the limit: %s', (details, hint) => {
  expect(refusal(status.RESOURCE_EXHAUSTED, 'CHAT_FULL', details)).toMatchObject({ hint: expect.stringMatching(hint) });
});

test('an election before it does not hide that a room cannot be deleted yet', async () => {
  const clock = new ManualClock();
  const unary = vi.spyOn(Channels.prototype, 'unary').mockImplementation(async () => {
    const code = clock.now() < 100 ? 'RAFT_NO_LEADER' : 'CHAT_UPGRADE_NEEDED';
    return refusal(status.UNAVAILABLE, code, 'c does not run');
  });
  onTestFinished(() => unary.mockRestore());
  const client = new ChatClient({ servers: ['a:1'], clock, token: 'token' });
  onTestFinished(() => client.close());
  const ended = client.deleteRoom('plans').catch((cause: unknown) => cause);
  for (let step = 0; step < 600; step++) await clock.advance(100);
  expect(await ended).toMatchObject({ code: 'CHAT_UPGRADE_NEEDED', message: 'a:1: c does not run' });
});
