// Small packages, composed: what the host knows, and what a program has to install.
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { placeDependencies } from '../workspace/packages.ts';

const root = join(import.meta.dirname, '..', '..');

const isOurs = (name: string): boolean => name.startsWith('@grp/');

/** All packages that a program with these packages of grp installs. */
function installedWith(...names: readonly string[]): readonly string[] {
  const placed = placeDependencies(names.map((name) => join(root, 'packages', name)));
  return placed.map(({ manifest }) => manifest.name);
}

test('a program with a store and jobs installs only these libraries, and nothing of chat, files, S3, groups or tracker', () => {
  const installed = installedWith('kv-server', 'jobs');
  expect(installed).toEqual(expect.arrayContaining(['@grp/host', '@grp/kv', '@grp/raft', 'croner']));
  expect(installed.filter((name) => /chat|dfs|s3|gms|tracker|fastify/.test(name))).toEqual([]);
  expect(installed.filter(isOurs).length).toBeLessThanOrEqual(13);
  expect(installed.filter((name) => !isOurs(name)).toSorted()).toEqual(['@exodus/bytes', 'croner', 're2js', 'yaml']);
});

test('a program with files installs no chat, store, groups, tracker or web framework', () => {
  const installed = installedWith('dfs-server');
  expect(installed).toContain('@grp/dfs');
  expect(installed.filter((name) => /chat|kv|gms|tracker|fastify/.test(name))).toEqual([]);
});

test('the host depends on no role, and on no protocol but raft', () => {
  expect(installedWith('host').filter(isOurs).toSorted()).toEqual(
    ['certificates', 'core', 'host', 'raft', 'storage', 'transport-udp'].map((name) => `@grp/${name}`),
  );
});

test('the code of the host names no role', () => {
  const name = '(?:swim|gms|tracker|chat|dfs|dfs-meta|kv|s3|web|console)';
  // As a text of its own, or as a property. Messages for operators can mention roles.
  const naming = new RegExp(`['"\`]${name}['"\`.]|\\.${name}\\b|\\b${name}\\??:`);
  const files = globSync('packages/host/src/**/*.ts', { cwd: root });
  const found = files.flatMap((file) => {
    const code = readFileSync(join(root, file), 'utf8').replaceAll(/\/\*[\s\S]*?\*\/|\/\/ .*/g, '');
    return code.split('\n').flatMap((line) => (naming.test(line) ? `${file}: ${line.trim()}` : []));
  });
  expect(files.length).toBeGreaterThan(30);
  expect(found).toEqual([]);
});
