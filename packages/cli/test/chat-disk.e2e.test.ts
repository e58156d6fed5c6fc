import { mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { ChatClient } from '@grp/chat';
import { isLong } from '@grp/testkit/long';
import { whyNoSickDisk } from '@grp/testkit/sick-disk';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { killClusterNow, restartNode } from '../src/commands/cluster/control.ts';
import { untilLed } from '../src/commands/cluster/up.ts';
import { readState } from '../src/client/cluster-state.ts';
import { bringUp } from '../src/index.ts';
import { chatClient, judge, write } from '../src/commands/demo/chat-act.ts';
import { unequal } from './support/rot.ts';
import { feltBy, makeSick, makeWell, preloadSickDisk, Pulse, untilBeats } from './support/sick-disk.ts';

/** `npm run soak -- long-tests` also lets a sync fail, and expects the speed of an idle machine. */
const why = whyNoSickDisk();
const reason = why === undefined ? '' : ` (skipped: ${why})`;

describe.skipIf(why !== undefined)(`the leader's disk${reason}`, () => {
  const dir = mkdtempSync(join(tmpdir(), 'grp-disk-'));
  const ids = ['n1', 'n2', 'n3'];
  let reader: ChatClient;

  beforeAll(async () => {
    const restore = preloadSickDisk(dir);
    const template = { roles: ['chat'] } as const;
    await bringUp({ dir, count: ids.length, basePort: 0, template, logFormat: 'json', timeoutMs: 60_000 });
    restore();
    reader = await chatClient(dir);
    await reader.register('ann', 'password of ann');
    await reader.login('ann', 'password of ann');
  }, 60_000);
  afterAll(() => {
    reader?.close();
    killClusterNow(dir);
  });

  /** As all servers but this one see it. */
  async function leader(but?: string): Promise<string> {
    const nodes = (await readState(dir))?.nodes ?? [];
    const asked = nodes.filter(({ id }) => id !== but);
    return untilLed(asked, { timeoutMs: 60_000 });
  }

  test.each(['hang', 'full', ...(isLong ? (['fail'] as const) : [])] as const)(
    '%s: writes continue elsewhere within a second, and it needs a restart only after a failed sync',
    async (fault) => {
      const sick = await leader();
      const pulse = new Pulse();
      const stop = new AbortController();
      const clients = await Promise.all([1, 2, 3].map(() => chatClient(dir, reader.token)));
      await reader.join(fault);
      const writing = clients.map((one, index) => write(feltBy(pulse, one), fault, `w${index}`, stop.signal));
      expect(await untilBeats(pulse, 50, 20_000)).toBe(true);
      pulse.restart();
      makeSick(dir, sick, fault);
      expect(await untilBeats(pulse, 200, 20_000)).toBe(true);
      const { gapMs } = pulse;
      expect(await leader(sick)).not.toBe(sick);
      makeWell(dir, sick);
      if (fault === 'fail') await restartNode(dir, sick, { empty: false, timeoutMs: 60_000 });
      stop.abort();
      const writers = await Promise.all(writing);
      for (const one of clients) one.close();
      expect(writers.flatMap(({ failed }) => failed)).toEqual([]);
      expect(judge(await reader.history(fault), writers)).toEqual([]);
      expect(await unequal({ dir, ids, reader, room: fault, withinMs: 30_000 })).toEqual([]);
      process.stderr.write(`${fault}: ${gapMs} ms without a write\n`);
      expect(gapMs).toBeLessThan(isLong ? 1_000 : 5_000);
    },
    90_000,
  );
});
