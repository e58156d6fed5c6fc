import { expect, test } from 'vitest';
import { errorFromResponse } from '../src/frame/errors.ts';

test('the hint for a client without credentials names the flags', () => {
  const error = { code: 'NODE_TOKEN_REFUSED', message: 'A valid bearer token is needed.', hint: 'Send the header.' };
  expect(errorFromResponse(401, { error }, 'http://a').hint).toMatch(/--key-file FILE.*--token-file FILE/);
});

test("a proxy's error has its status, by which the key-value client tells a refused route from an outage", () => {
  for (const body of [undefined, { error: { code: 'MethodNotAllowed', message: 'No.' } }]) {
    expect(errorFromResponse(405, body, 'http://a').context).toMatchObject({ status: 405 });
  }
});
