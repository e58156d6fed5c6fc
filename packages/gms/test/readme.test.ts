import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';

const read = (name: string): string => readFileSync(new URL(`../${name}`, import.meta.url), 'utf8');

test('the README shows the example as it is', () => {
  const code = /```js\n([\s\S]*?)```/.exec(read('README.md'))?.[1];
  expect(code).toBe(read('examples/hello.ts'));
});
