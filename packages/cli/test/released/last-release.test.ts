import { isTooOld } from '@grp/node/api';
import { expect, test } from 'vitest';
import { lastVersion } from './last-release.ts';

test('nodes of the last release are accepted, and those before it are reported', () => {
  const versionBefore = lastVersion.replace(/(?<=\.)\d+(?=\.)/, (minor) => String(Number(minor) - 1));
  expect([lastVersion, versionBefore].map(isTooOld), 'Update oldestCompatible in console-server').toEqual([
    false,
    true,
  ]);
});
