// The requests on one stream: how many may be in flight, and when a stream ends after the client has closed its side.
import { setImmediate } from 'node:timers/promises';
import type { Address } from '@grp/core';
import { create, decodeShape, encodeShape, withResolvers } from '@grp/core/internal';
import type { Shape } from '@grp/core/wire';
import { ManualClock } from '@grp/testkit/manual-clock';
import { expect, onTestFinished, test } from 'vitest';
import { ChatMachine } from '../src/chat-machine.ts';
import { ConverseRequest, ConverseResponse, methods } from '../src/messages.ts';
import { createChatServer } from '../src/server/server.ts';
import { LocalLog } from './local-log.ts';
import { requestId } from './support.ts';

/** A log whose commands wait for `commits`. */
class HeldLog extends LocalLog {
  commits: Promise<void> = Promise.resolve();

  override async propose(command: Uint8Array): Promise<Uint8Array> {
    await this.commits;
    return super.propose(command);
  }
}

/** Opens a stream of Ann, who is in the room `general`. */
async function openStream() {
  const machine = new ChatMachine();
  const log = new HeldLog(machine);
  const hasher = { hash: async () => '$hash', verify: async () => true };
  const { local } = createChatServer({
    bind: '127.0.0.1:0' as Address,
    machine,
    log,
    clock: new ManualClock(),
    hasher,
  });
  let ids = 0;
  const call = (method: 'register' | 'login' | 'joinRoom', fields: object, token?: string) => {
    const shape = methods[method][1] as Shape<object>;
    const request = encodeShape(shape, create(shape, { requestId: requestId(++ids), ...fields }));
    return local.unary(method, request, token, new AbortController().signal);
  };
  const account = { name: 'ann', password: 'password of ann' };
  await call('register', account);
  const token = decodeShape(methods.login[2], await call('login', account))?.token;
  await call('joinRoom', { room: 'general' }, token);

  /** What the client has received: each response's kind or error code, and how the stream has ended. */
  const received: unknown[] = [];
  const stream = local.converse({
    peer: 'local',
    token,
    send(bytes) {
      const { response } = decodeShape(ConverseResponse, Buffer.from(bytes)) as ConverseResponse;
      received.push(response.case === 'failure' ? response.value.code : response.case);
      return true;
    },
    end: () => void received.push('end'),
    fail: (cause) => void received.push(`ended with ${(cause as { code: string }).code}`),
  });
  onTestFinished(() => stream.onClose?.());
  const write = (kind: string, fields: object): void => {
    const defaults = { requestId: requestId(++ids), room: 'general', text: 'hi', sequence: 0n, afterSequence: 0n };
    const request = { case: kind, value: { ...defaults, ...fields } } as ConverseRequest['request'];
    stream.onMessage(Buffer.from(encodeShape(ConverseRequest, { request })));
  };
  return { log, stream, write, received };
}

// An `incarnation` takes a message off the fast path of the decoder.
const requests = [
  ['send', {}, 'sent'],
  ['send', { incarnation: '' }, 'sent'],
  ['send', { text: 'x'.repeat(5_000) }, 'CHAT_TEXT_TOO_LONG'],
  ['markRead', {}, 'sent'],
  ['markRead', { room: 'nowhere' }, 'CHAT_MESSAGE_UNKNOWN'],
] as const;

test.each(requests)(
  '%s (case %#) is answered before the stream ends, and 64 fit in flight',
  async (kind, fields, answer) => {
    const { log, stream, write, received } = await openStream();
    const commits = withResolvers<void>();
    log.commits = commits.promise;
    for (let count = 0; count < 65; count++) write(kind, fields);
    await setImmediate();
    expect(received.splice(0)).toEqual(['CHAT_BUSY']);
    commits.resolve();
    await setImmediate();
    expect(received.splice(0)).toEqual(Array(64).fill(answer));

    write(kind, fields);
    stream.onEnd?.();
    await setImmediate();
    expect(received).toEqual([answer, 'end']);
  },
);

test('a follow in flight takes no place of a send, and keeps the stream open', async () => {
  const { stream, write, received } = await openStream();
  write('follow', { room: 'quiet' });
  for (let count = 0; count < 64; count++) write('send', {});
  stream.onEnd?.();
  await setImmediate();
  expect(received).toEqual(['following', ...Array<string>(64).fill('sent')]);
});

test('a follow that fails ends the stream with its error', async () => {
  const { write, received } = await openStream();
  write('follow', { room: '@nobody' });
  await setImmediate();
  expect(received).toEqual(['ended with CHAT_USER_UNKNOWN']);
});
