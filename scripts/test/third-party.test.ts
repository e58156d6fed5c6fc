import { readFileSync, readdirSync } from 'node:fs';
import { dirname } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { isAllowed, noticesText, runtimeDependencies } from '../release/third-party.ts';

const root = dirname(dirname(dirname(fileURLToPath(import.meta.url))));
const dependencies = runtimeDependencies(root);

test('everything that an install brings may be passed on with our licence', () => {
  expect(dependencies.filter(({ licence }) => !isAllowed(licence))).toEqual([]);
  expect(dependencies.length).toBeGreaterThan(10);
});

test('no package needs a script when it is installed', () => {
  // grpc-js brings protobufjs, whose script only prints a warning about version ranges.
  expect(dependencies.filter(({ hasInstallScript }) => hasInstallScript).map(({ name }) => name)).toEqual([
    'protobufjs',
  ]);
  const ours = readdirSync(`${root}/packages`).flatMap((name) => {
    const { scripts } = JSON.parse(readFileSync(`${root}/packages/${name}/package.json`, 'utf8')) as {
      readonly scripts?: object;
    };
    return Object.keys(scripts ?? {}).filter((script) => script.endsWith('install'));
  });
  expect(ours).toEqual([]);
});

test('the page of notices is what is installed', () => {
  expect(readFileSync(`${root}/docs/third-party.md`, 'utf8')).toBe(noticesText(dependencies));
});

test.each([
  ['MIT', true],
  ['(MIT OR CC0-1.0)', true],
  ['GPL-3.0-only OR Apache-2.0', true],
  ['MIT AND BSD-3-Clause', true],
  ['MIT AND GPL-2.0-only', false],
  ['GPL-3.0-only', false],
  ['none', false],
])('%s: %s', (licence, allowed) => expect(isAllowed(licence)).toBe(allowed));
