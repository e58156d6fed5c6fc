import { expect, test } from 'vitest';
import type { StoreFile, StoreFolder } from '../../src/nodejs/store/files.ts';
import { Segments } from '../../src/nodejs/store/segments.ts';

test('beyond 256 open files, the least recently used one is closed, unless it is unsealed or lost', async () => {
  const closed: number[] = [];
  const fileOf = (number: number): StoreFile => {
    let references = 1;
    const release = (): void => {
      if (--references === 0) closed.push(number);
    };
    return { retain: () => void references++, release } as StoreFile;
  };
  const segments = new Segments({ open: async () => fileOf(0) } as unknown as StoreFolder);
  for (let number = 1; number <= 256; number++) {
    const segment = segments.add({ number, salt: 0 }, fileOf(number));
    segment.isSealed = number !== 1;
    segment.isLost = number === 2;
  }
  await segments.use(3, async () => {});
  expect(closed).toEqual([]);

  segments.add({ number: 257, salt: 0 });
  await segments.use(257, async () => {});
  expect(closed).toEqual([4]);
  await segments.use(4, async () => {});
  expect(closed).toEqual([4, 5]);
});
