// The budget against the memory that a real process takes.
import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { isLong } from '@grp/testkit/long';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, test } from 'vitest';

const program = fileURLToPath(new URL('support/fill-store.ts', import.meta.url));

const stores = [
  { heap: 128, container: 512, valueBytes: 8 },
  { heap: 128, container: 512, valueBytes: 500_000 },
  { heap: 1_024, container: 4_096, valueBytes: 8 },
  { heap: 1_024, container: 2_048, valueBytes: 500_000 },
];

test.each(isLong ? stores : stores.slice(0, 1))(
  'with a heap of $heap MiB, a store of values of $valueBytes bytes refuses in time, and still has locks and jobs',
  { timeout: 300_000 },
  async ({ heap, container, valueBytes }) => {
    const flags = ['--conditions=@grp/source', '--expose-gc', `--max-old-space-size=${heap}`];
    const given = [await temporaryFolder(), `${valueBytes}`, `${container}`];
    const { stdout } = await promisify(execFile)(process.execPath, [...flags, program, ...given]);
    const { codes, heapMiB, peakMiB } = JSON.parse(stdout) as { codes: string[]; heapMiB: number; peakMiB: number };
    expect(codes).toEqual(['KV_FULL']);
    expect(valueBytes < 1_000 ? heapMiB / heap : peakMiB / container).toBeGreaterThan(1 / 3);
    expect(peakMiB).toBeLessThan(container);
  },
);
