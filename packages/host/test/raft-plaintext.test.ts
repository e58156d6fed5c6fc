import { mkdir } from 'node:fs/promises';
import { Keyring, systemRandom, type Streams } from '@grp/core';
import { ManualClock } from '@grp/testkit/manual-clock';
import { recordingLogger } from '@grp/testkit/recording-logger';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { nodeAead } from '@grp/transport-udp';
import { expect, test } from 'vitest';
import type { RaftPlaintext } from '../src/options/options.ts';
import { groupFolder } from '../src/raft/identity.ts';
import { raftStreams, sealUnlessPreview } from '../src/raft/sealing.ts';

const streams = { self: '127.0.0.1:1', onAccept: () => () => {} } as unknown as Streams;
const keyring = new Keyring({ aead: nodeAead(), random: systemRandom(), keys: [new Uint8Array(32)] });
const groupId = { value: 'abc', state: 'final' } as const;

/** The directory of a server without the id of its group, as previews leave it. */
async function open(lastIndex = 1) {
  const folder = await temporaryFolder();
  const files = await groupFolder(folder, 'chat');
  await mkdir(files.path, { recursive: true });
  await files.writeIdentity({ id: 'a', bootstrap: undefined });
  files.lastIndex = async () => lastIndex;

  const parts = { streams, keyring, folder, clock: new ManualClock(), logger: recordingLogger() };
  async function start(plaintext?: RaftPlaintext) {
    const isPreview = await sealUnlessPreview(files, parts);
    return raftStreams({ ...parts, plaintext, mayHavePreview: () => isPreview }).plaintext;
  }
  return { ...parts, files, start };
}

test('the log of a preview accepts plaintext across restarts, until all servers have proved the key', async () => {
  const { files, start } = await open();
  expect((await start())?.accepts('chat')).toBe(true);
  expect(await start('refuse')).toBeUndefined();

  await files.saveMemory({ groupId, isFromPreview: true });
  const phase = await start();
  expect(phase?.accepts('chat')).toBe(true);
  phase?.ended('chat');
  expect(phase?.accepts('chat')).toBe(false);
  expect((await start())?.accepts('chat')).toBe(false);
});

test.each([
  ['is empty', 0, {}],
  ['has the id of its group', 1, { groupId }],
  ['was just founded', 1, { firstLevel: 6 }],
])('a server that %s accepts plaintext only if the operator says so', async (_, lastIndex, memory) => {
  const { files, start } = await open(lastIndex);
  await files.saveMemory(memory);
  expect((await start())?.accepts('chat')).toBe(false);
  await files.forgetGroup();
  expect((await start())?.accepts('chat')).toBe(false);
  expect((await start('accept'))?.accepts('chat')).toBe(true);
});

test('the phase warns once a minute', async () => {
  const { start, clock, logger } = await open();
  const phase = await start();
  for (let count = 0; count < 4; count++) {
    expect(phase?.continues?.('chat', ['b', 'c'])).toBe(true);
    clock.advanceSync(30_000);
  }
  const warning = { level: 'warn', event: 'raft.plaintext-accepted', servers: 'b c' };
  expect(logger.lines).toMatchObject([warning, warning]);
});

test('without a key, nothing is sealed', async () => {
  expect(raftStreams({ ...(await open()), keyring: undefined, mayHavePreview: () => true })).toEqual({ streams });
});
