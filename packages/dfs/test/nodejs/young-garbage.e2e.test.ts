import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';

test('dropped content is freed by young collections', async () => {
  // A process of its own, because the collections depend on the whole heap.
  const program = `
    import { YoungGarbage } from '${new URL('../../src/nodejs/client/young-garbage.ts', import.meta.url).href}';
    const garbage = new YoungGarbage();
    for (let count = 0; count < 400; count++) {
      garbage.note(Buffer.allocUnsafeSlow(1_048_576).length);
      await new Promise(setImmediate);
    }`;
  const { stdout } = await promisify(execFile)(process.execPath, ['--trace-gc', '--input-type=module', '-e', program]);
  // Without `note`, there are about two.
  expect(stdout.match(/Scavenge|Minor/g)?.length).toBeGreaterThan(10);
});
