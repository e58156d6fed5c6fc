import { expect, test } from 'vitest';
import { errorFromResponse } from '../src/frame/errors.ts';

test('the hint for a refused token fits both a missing and a withdrawn one', () => {
  const error = { code: 'NODE_TOKEN_REFUSED', message: 'A valid bearer token is needed.', hint: 'Send the header.' };
  expect(errorFromResponse(401, { error }, 'http://a').hint).toMatch(/--token-file FILE.*no longer/);
});
