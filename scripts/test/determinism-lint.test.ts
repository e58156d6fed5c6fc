// Plants clocks and chance in a stand-in for each machine and replicated state, and asks the linter.
import { spawnSync } from 'node:child_process';
import { globSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { importsOf } from '../workspace/import-rules.ts';

interface Diagnostic {
  readonly code: string;
  readonly filename: string;
  readonly labels: readonly { readonly span: { readonly line: number } }[];
}

const root = join(import.meta.dirname, '../..');
const read = (file: string): string => readFileSync(join(root, file), 'utf8');
const calls = [
  "import { randomBytes } from 'node:crypto';",
  "import { scheduler } from 'node:timers/promises';",
  "import { systemClock } from '@grp/core';",
  "import { systemRandom } from '@grp/core';",
  'Math.random();',
  'crypto.randomUUID();',
  'Date.now();',
  'new Date();',
  'globalThis.Date.now();',
  'performance.now();',
  'process.hrtime();',
  'setTimeout(() => {});',
];

/** The files with the class of a machine or a state, and all that they call in their package. */
function machineFiles(): readonly string[] {
  const sources = globSync('packages/*/src/**/*.ts', { cwd: root }).map((file) => file.replaceAll('\\', '/'));
  const files = new Set(
    sources.filter((file) => /^export class (?:\w+Machine\b|.* implements (?:State)?Machine\b)/m.test(read(file))),
  );
  for (const file of files) {
    const loaded = importsOf(file, read(file).replaceAll(/^(?:import type|export type|export \{)[^;]*;/gm, ''));
    for (const one of loaded) if (sources.includes(one)) files.add(one);
  }
  return [
    ...files,
    'packages/host/src/raft/replicate.ts',
    'packages/host/src/raft/limited-state.ts',
    'packages/dfs-server/src/state.ts',
  ];
}

test('the linter refuses clocks and chance in every machine and replicated state', () => {
  const files = machineFiles();
  const known = ['raft/src/protocol/election', 'kv/src/state', 'chat/src/state', 'jobs/src/rules'];
  expect(files).toEqual(expect.arrayContaining(known.map((name) => `packages/${name}.ts`)));

  const cwd = mkdtempSync(join(tmpdir(), 'grp-lint-'));
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  writeFileSync(join(cwd, '.oxlintrc.json'), read('.oxlintrc.json').replace('"typeAware": true', ''));
  for (const file of files) {
    mkdirSync(dirname(join(cwd, file)), { recursive: true });
    writeFileSync(join(cwd, file), calls.join('\n'));
  }

  const args = [join(root, 'node_modules/oxlint/bin/oxlint'), '--format=json'];
  const { stdout } = spawnSync(process.execPath, args, { cwd, encoding: 'utf8', maxBuffer: 2 ** 26 });
  const { diagnostics } = JSON.parse(stdout) as { readonly diagnostics: readonly Diagnostic[] };
  const refused = new Set(
    diagnostics
      .filter(({ code }) => code.includes('no-restricted-'))
      .map(({ filename, labels }) => `${filename}: ${calls[(labels[0]?.span.line ?? 0) - 1]}`),
  );
  expect(files.flatMap((file) => calls.map((call) => `${file}: ${call}`)).filter((one) => !refused.has(one))).toEqual(
    [],
  );
});
