// Each config file of the manual is saved as it stands, and given to the program that reads it.
import { spawnSync } from 'node:child_process';
import { globSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseClusterFile } from '@grp/host/internal/cluster-file';
import { freePorts } from '@grp/testkit/free-ports';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, onTestFinished, test } from 'vitest';
import { manualRoot } from './released/last-release.ts';
import { requireBlock } from './support/operations-page.ts';
import { runGrp, startGrp } from './support/process.ts';

const pages = globSync(['README.md', 'docs/**/*.md', '{packages,examples}/*/README.md'], {
  cwd: manualRoot,
  exclude: ['docs/reference/**'],
});
const blocks = pages.flatMap((page) =>
  Array.from(
    readFileSync(join(manualRoot, page), 'utf8').matchAll(/^( *)```(\w*).*\n([^]*?)^\1```$/gm),
    // A block in a list is indented, but a reader copies it without that indentation.
    ([, indent = '', language = '', text = '']) => ({
      page,
      language,
      text: text.replaceAll(new RegExp(`^${indent}`, 'gm'), ''),
    }),
  ),
);

/** Kind of file → a line that only this kind has. */
const kinds = {
  node: /^role: /m,
  settings: /^(?:swim|host):\n/,
  jobs: /^ +cron: /m,
  cluster: /> cluster_config\.json$/m,
  tokens: /^# TOKEN /,
  lesson: /"grp\.lab\.recording\/1"/,
  prometheus: /^scrape_configs:/m,
  dropIn: /^# \/etc\/systemd\/system\/grp\.service\.d\//,
} as const;

/** The same for the kinds that other tests run. */
const testedElsewhere = [
  /^- alert: /, // metrics.test.ts
  /^# pnpm-workspace\.yaml/, // scripts/test/install-commands.test.ts
  /^upstream grp /, // watch-failover.e2e.test.ts
  /^ExecStart=|^ENTRYPOINT |^kind: StatefulSet$/m, // operations-page.e2e.test.ts, and the soak `hosts`
];

/** The recipe for Jest can only be tried by hand, because the repository does not depend on Jest. */
const jestScript = /node_modules\/jest\//;

const languages = new Set(['yaml', 'yml', 'json', 'jsonc', 'ini', 'toml', 'conf', 'nginx', 'dockerfile']);

/** @throws Error the manual has no such file, so the test would check nothing */
function findFiles(kind: keyof typeof kinds): readonly (readonly [page: string, text: string])[] {
  const found = blocks.filter(({ text }) => kinds[kind].test(text));
  if (found.length === 0) throw new Error(`the manual has no file of the kind "${kind}"`);
  return found.map(({ page, text }) => [page, text]);
}

async function save(name: string, text: string): Promise<string> {
  const file = join(await temporaryFolder(), name);
  writeFileSync(file, text, { mode: 0o600 });
  return file;
}

/** Resolves with the node's HTTP address. @throws Error the node has ended */
async function startNode(...flags: readonly string[]): Promise<string> {
  const node = startGrp(['node', 'start', '--data-dir', await temporaryFolder(), '--json', ...flags]);
  onTestFinished(async () => {
    node.child.kill('SIGKILL');
    await node.ended;
  });
  return (JSON.parse(await node.line(/"http"/)) as { readonly http: string }).http;
}

const anyPort = ['--bind', '127.0.0.1:0'];
const isMissing = (command: string): boolean => spawnSync(command, ['--version']).error !== undefined;

test('each block in the language of a config file has a test', () => {
  const patterns = [...Object.values(kinds), ...testedElsewhere, jestScript];
  const files = blocks.filter(({ language }) => languages.has(language));
  expect(files.length).toBeGreaterThan(8);
  expect(files.filter(({ text }) => !patterns.some((pattern) => pattern.test(text)))).toEqual([]);
});

test.each(findFiles('node'))('a node with the config file of %s becomes ready', async (_, text) => {
  const http = await startNode(...anyPort, '--config', await save('node.yaml', text));
  await expect.poll(() => runGrp('node', 'status', '--check', '--node', http)).toMatchObject({ code: 0 });
});

test.each(findFiles('settings'))('a node with the settings of %s becomes ready', async (_, text) => {
  const http = await startNode(...anyPort, '--role', 'swim,kv', '--config', await save('node.yaml', text));
  await expect.poll(() => runGrp('node', 'status', '--check', '--node', http)).toMatchObject({ code: 0 });
});

test.each(findFiles('jobs'))('a node schedules the jobs of %s', async (_, text) => {
  // A test must not run the commands of the manual, so each becomes an argument of `true`. Hooks stay on loopback.
  const harmless = text.replaceAll(/^ +command: \[?/gm, (key) =>
    key.endsWith('[') ? `${key}'true', ` : `${key}true `,
  );
  const http = await startNode(
    ...anyPort,
    '--jobs',
    await save('jobs.yaml', harmless.replace(/\/\/[\w.]+/, '//127.0.0.1:1')),
  );

  const names = (text.match(/^[\w-]+(?=:$)/gm) ?? []).toSorted();
  expect(names.length).toBeGreaterThan(0);
  await expect
    .poll(async () => (await runGrp('job', 'ls', '--node', http)).documents[0])
    .toMatchObject({ jobs: names.map((name) => ({ name })) });
});

test.each(findFiles('cluster'))('the servers in the cluster file of %s become ready', async (_, text) => {
  const json = /'(.*)' > cluster_config\.json$/m.exec(text)?.[1] ?? '';
  const names = parseClusterFile(json).map(({ id }) => id);

  // All run on this host, so each needs ports of its own instead of a host name.
  const ports = await freePorts(2 * names.length);
  const servers = names.map((name, index) => {
    const [client, peer] = ports.slice(2 * index).map((port) => `127.0.0.1:${port}`);
    return [name, { client, peer }];
  });
  const file = await save(
    'cluster_config.json',
    JSON.stringify({ ...JSON.parse(json), servers: Object.fromEntries(servers) }),
  );

  const nodes = await Promise.all(names.map((name) => startNode(...anyPort, '--id', name, '--config-file', file)));
  for (const http of nodes) {
    await expect.poll(() => runGrp('node', 'status', '--check', '--node', http)).toMatchObject({ code: 0 });
  }
});

test.each(findFiles('tokens'))('a node accepts each token of %s, and no other', async (_, text) => {
  const http = await startNode(...anyPort, '--role', 'swim', '--token-file', await save('tokens', text));
  const fetchStatus = async (token: string): Promise<number> =>
    (
      await fetch(new URL('/metrics', http), {
        headers: { authorization: `Bearer ${token}` },
      })
    ).status;

  const tokens = text.match(/^\w+/gm) ?? [];
  expect(new Set(await Promise.all(tokens.map(fetchStatus)))).toEqual(new Set([200]));
  expect(await fetchStatus('0'.repeat(32))).toBe(401);
});

test.each(findFiles('lesson'))('the lab replays the lesson of %s', async (_, text) => {
  expect(await runGrp('lab', 'replay', await save('lesson.json', text))).toMatchObject({ code: 0 });
});

test.skipIf(isMissing('promtool')).each(findFiles('prometheus'))(
  'Prometheus accepts the file of %s',
  async (_, text) => {
    const token = await save('grp.token', 'a token');
    const file = await save('prometheus.yml', text.replace('/etc/prometheus/grp.token', token));
    const rules = startGrp(['metrics', 'rules']);
    expect(await rules.ended).toBe(0);
    writeFileSync(join(file, '../grp.rules.yml'), rules.stdout());

    expect(spawnSync('promtool', ['check', 'config', file], { encoding: 'utf8' })).toMatchObject({ status: 0 });
  },
);

test.skipIf(isMissing('systemd-analyze')).each(findFiles('dropIn'))(
  'systemd accepts the drop-in of %s',
  async (_, text) => {
    const unit = await save('grp.service', requireBlock('unit').replaceAll(/^(Exec\w+=)\S+/gm, '$1/bin/sh'));
    mkdirSync(`${unit}.d`);
    writeFileSync(`${unit}.d/manual.conf`, text);

    const { status, stderr } = spawnSync('systemd-analyze', ['verify', '--man=no', unit], { encoding: 'utf8' });
    expect([status, stderr.split('\n').filter((line) => line.includes('grp.service'))]).toEqual([0, []]);
  },
);
