import { mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { isLong } from '@grp/testkit/long';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { NodeClient } from '../src/client/http-client.ts';
import { killNode, pauseNode, restartNode, resumeNode, killClusterNow } from '../src/commands/cluster/control.ts';
import { untilLed, bringUp } from '../src/commands/cluster/up.ts';
import type { ViewDocument } from '@grp/node/api';
import { follow, GroupRecord, multicastAlways, settledMarks } from '../src/commands/demo/group-act.ts';

const dir = mkdtempSync(join(tmpdir(), 'grp-gms-storm-'));
let nodes: readonly { readonly id: string; readonly http: string; readonly roles: readonly string[] }[] = [];

beforeAll(async () => {
  // With `agreed`, a leader that is stopped can have delivered a message that nobody else has.
  const template = { roles: ['swim', 'gms'], delivery: 'safe' } as const;
  const up = await bringUp({ dir, count: 5, basePort: 0, template, logFormat: 'json', timeoutMs: 60_000 });
  nodes = up.nodes.map(({ id, http, roles }) => ({ id, http, roles }));
}, 120_000);
afterAll(() => killClusterNow(dir));

async function leader(): Promise<string> {
  return untilLed(nodes, { timeoutMs: 60_000 });
}

/** A minute and five kills under `npm run soak -- long-tests`. */
const kills = isLong ? 5 : 2;
const durationMs = isLong ? 60_000 : 15_000;

test('five nodes multicast while leaders die and one stands still: one row, nothing lost, nothing doubled', async () => {
  const record = new GroupRecord();
  const ended = new AbortController();
  const following = nodes.map((node) => follow(record, node, ended.signal));
  const sending = new AbortController();
  const senders = nodes.map((node) => multicastAlways(record, node, sending.signal, 50));

  const endsAt = performance.now() + durationMs;
  for (let kill = 0; kill < kills; kill++) {
    await sleep(3_000);
    const dead = await leader();
    await killNode(dir, dead);
    await sleep(2_000);
    await restartNode(dir, dead, { empty: false, timeoutMs: 60_000 });
    if (kill === kills - 1) {
      const [still] = nodes.filter(({ id }) => id !== dead);
      await pauseNode(dir, still?.id ?? '');
      await sleep(5_000);
      await resumeNode(dir, still?.id ?? '');
    }
  }
  await sleep(Math.max(0, endsAt - performance.now()));
  sending.abort();
  const counts = await Promise.all(senders);
  const marks = await settledMarks(nodes, 60_000);
  expect(marks.map(({ mark }) => mark)).toEqual(marks.map(() => marks[0]?.mark));
  ended.abort();
  await Promise.all(following);
  expect(record.problems()).toEqual([]);
  for (const acknowledged of counts) expect(acknowledged).toBeGreaterThan(durationMs / 600);
  expect(record.deliveries).toBeGreaterThan(record.receipts.size * 2);
  const { delivered } = await NodeClient.local(nodes[0]?.http ?? '', 5_000).get<ViewDocument>('/v1/gms/view');
  expect(delivered.sequence).toBeGreaterThanOrEqual(record.receipts.size);
}, 240_000);
