import { expect, test, vi } from 'vitest';
import { stoppable } from '../src/edge/handle.ts';

async function* numbers() {
  yield 1;
}

// Node.js 22.22 for Windows refused the assignment of `return` in the soak `systems`.
test('a generator whose inherited methods are read-only can be stopped', async () => {
  for (const name of ['return', 'throw']) {
    Object.defineProperty(numbers.prototype, name, { value: numbers.prototype[name], writable: false });
  }
  const stop = vi.fn<() => void>();

  expect(await stoppable(numbers(), stop).return()).toEqual({ done: true, value: undefined });
  await expect(stoppable(numbers(), stop).throw(new Error('ended'))).rejects.toThrow('ended');
  expect(stop).toHaveBeenCalledTimes(2);
});
