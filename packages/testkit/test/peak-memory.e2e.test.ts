import { execFileSync } from 'node:child_process';
import { expect, test } from 'vitest';

test('the peak of a process has its own memory, and not that of its parent', () => {
  const module = new URL('../lib/peak-memory.ts', import.meta.url).href;
  const program = `Buffer.alloc(150e6, 1); import(${JSON.stringify(module)}).then((m) => console.log(String(m.peakBytes())))`;
  const ofParent = Buffer.alloc(400e6, 1);

  const peak = Number(execFileSync(process.execPath, ['-e', program], { encoding: 'utf8' }));

  expect(peak).toBeGreaterThan(150e6);
  expect(peak).toBeLessThan(ofParent.length);
});
