import { mkdtempSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { type ConfigTable, readConfigFile, parseSettings } from '../src/frame/config-file.ts';
import { misspeltVariables, valuesFor } from '../src/frame/sources.ts';
import type { StartCommand } from '../src/frame/traits.ts';
import { completeArgv, givenFlags, wantsJson } from '../src/frame/values.ts';
import { sourceOptions } from '../src/main.ts';
import { sectionFlags } from '../src/roles/flags.ts';
import { builtInOptions } from '../src/roles/options.ts';
import { grp } from './support/run.ts';
import { traitsOf } from './support/traits.ts';

async function readSettings(path: string, known: readonly string[]) {
  return parseSettings((await readConfigFile(['--config', path], {})) as ConfigTable, known, sectionFlags([]));
}

const folder = mkdtempSync(join(tmpdir(), 'grp-cli-'));
const flags = {
  name: { type: 'option' },
  nodes: { type: 'option', char: 'n' },
  role: { type: 'option', multiple: true },
  json: { type: 'boolean' },
  leave: { type: 'boolean', allowNo: true },
  'no-color': { type: 'boolean' },
} as const;

afterEach(() => vi.unstubAllEnvs());

function file(name: string, text: string): string {
  const path = join(folder, name);
  writeFileSync(path, text);
  return path;
}

describe('flags > GRP_* > config file > default', () => {
  test.each([
    ['the flag wins', ['--name=a'], { GRP_NAME: 'b' }, { name: 'c' }, ['--name=a']],
    ['then the environment', [], { GRP_NAME: 'b' }, { name: 'c' }, ['--name=b']],
    ['then the file', [], {}, { name: 'c' }, ['--name=c']],
    ['then nothing is added', [], {}, {}, []],
    ['an empty variable is none', [], { GRP_NAME: '' }, { name: 'c' }, ['--name=c']],
    ['a short flag counts', ['-n5'], { GRP_NODES: '3' }, {}, ['-n5']],
    ['lists', [], {}, { role: ['swim', 'gms'] }, ['--role=swim', '--role=gms']],
    ['switches on', [], { GRP_JSON: 'true' }, {}, ['--json']],
    ['a switch in capitals, with a line end', [], { GRP_JSON: ' True\r' }, {}, ['--json']],
    ['switches off', [], { GRP_LEAVE: '0' }, {}, ['--no-leave']],
    ['a switch without an opposite stays off', [], { GRP_JSON: '0' }, {}, []],
    ['an opposite is given too', ['--no-leave'], { GRP_LEAVE: '1' }, {}, ['--no-leave']],
    ['a name that begins with no-', ['--no-color'], { GRP_NO_COLOR: '1' }, {}, ['--no-color']],
    ['what follows -- is no flag', ['--', '--name=a'], {}, { name: 'c' }, ['--name=c', '--', '--name=a']],
  ])('%s', (_, argv, environment, fromFile, expected) => {
    expect(completeArgv(argv, flags, environment as NodeJS.ProcessEnv, fromFile)).toEqual(expected);
  });

  test('given flags are known by either name', () => {
    expect([...givenFlags(['-n', '5', '--role', 'swim', 'x'], flags)].toSorted()).toEqual(['nodes', 'role']);
  });

  test('--json after -- is no wish', () => {
    expect(wantsJson(['swim', '--', '--json'], {})).toBe(false);
    expect(wantsJson(['swim', '--json'], {})).toBe(true);
    expect(wantsJson([], { GRP_JSON: '1' })).toBe(true);
  });

  test('through a whole command', async () => {
    const config = file('precedence.yaml', `dir: ${join(folder, 'from-file')}\n`);
    const missing = async (...argv: string[]): Promise<string> => (await grp('cluster', 'status', ...argv)).stderr;
    expect(await missing('--config', config)).toContain('from-file');
    vi.stubEnv('GRP_CONFIG', config);
    expect(await missing()).toContain('from-file');
    vi.stubEnv('GRP_DIR', join(folder, 'from-environment'));
    expect(await missing()).toContain('from-environment');
    expect(await missing('--dir', join(folder, 'from-flag'))).toContain('from-flag');
  });
});

describe('values that nobody has typed', () => {
  const values = { role: ['gms'], timeout: '0', group: 'g', 'key-file': 'k', 'token-file': 't', servers: 's' };
  const nodeFlags = ['role', 'timeout', 'group', 'key-file', 'token-file', 'data-dir', 'join'];
  const flags = Object.fromEntries(nodeFlags.map((name) => [name, {}]));
  const starts = [{ ...traitsOf('node:start').startsNodes, flags } as StartCommand];
  const read = { values, hasSections: false, ownFlags: ['timeout', 'group'], starts };

  test.each([
    ['raft:backup', ['key-file', 'token-file', 'servers']],
    ['swim:keys', ['key-file', 'token-file', 'servers']],
    ['doctor', ['role', 'group', 'key-file', 'token-file', 'servers']],
  ])("%s takes from a node's file what means the same", (id, names) => {
    expect(Object.keys(valuesFor(traitsOf(id).nodeFile ?? {}, read))).toEqual(names);
  });

  test('a file without settings of a node gives all its values', () => {
    const own = { timeout: '1m', group: 'kv' };
    expect(valuesFor({}, { ...read, values: own })).toEqual(own);
  });

  test.each([
    [{ 'data-dir': 'd', group: 'seats', timeout: '5m' }, ['data-dir', 'group', 'timeout']],
    [{ 'data-dir': 'd', timeout: '0' }, ['data-dir']],
    [{ role: ['chat', 'kv'], group: 'kv', timeout: '5m' }, ['group']],
    [{ role: 'chat,kv,gms', group: 'kv' }, ['group']],
    [{ role: ['kv', 'gms'], group: 'chat' }, []],
    [{ join: 'a', group: 'workers' }, []],
    [{ join: 'a', group: 'dfs-meta' }, ['group']],
    [{ role: 'chat,dfs,gms', group: 'dfs-meta' }, ['group']],
  ])('of the file %j, a backup takes %j', (given, names) => {
    expect(Object.keys(valuesFor({}, { ...read, values: given }))).toEqual(names);
  });

  test('a value that a command does not take is named, also with --json', async () => {
    const argv = [
      'cluster',
      'status',
      '--json',
      '--dir',
      folder,
      '--config',
      file('node.yaml', 'role: kv\ntimeout: 5m'),
    ];
    expect((await grp(...argv)).stderr).toMatch(/timeout in .*node.yaml is a setting of a node/);
    expect((await grp(...argv, '--timeout', '1s')).stderr).not.toContain('is a setting of a node');
  });

  test('an unclear switch is refused, without showing its value', async () => {
    vi.stubEnv('GRP_WATCH', 'disabled');
    const { code, stderr } = await grp('cluster', 'status', '--dir', folder);
    expect([code, stderr]).toEqual([2, expect.stringMatching(/neither true nor false.*GRP_WATCH/s)]);
    expect(stderr).not.toContain('disabled');
  });

  test('a restore does not begin if it may be meant as a dry run', async () => {
    vi.stubEnv('GRP_DRY_RUN', 'ture');
    expect((await grp('dfs', 'restore', 'missing')).stderr).toContain('--dry-run comes from the variable GRP_DRY_RUN');
  });

  test('an error names the variable or the file that has the value', async () => {
    vi.stubEnv('GRP_VERSION', '0.2.0');
    expect((await grp('dfs', 'get', 'a', 'b')).stderr).toContain('--version comes from the variable GRP_VERSION');
    const config = file('source.yaml', 'timeout: soon\n');
    expect((await grp('top', '--config', config)).stderr).toContain(`--timeout comes from ${config}`);
    expect((await grp('dfs', 'get', 'a', 'b', '--version', 'x')).stderr).not.toContain('comes from');
  });

  test.each([
    ['GRP_TOKEN', 'GRP_TOKEN_FILE'],
    ['GRP_DATADIR', 'GRP_DATA_DIR'],
    ['grp_node', 'GRP_NODE'],
    ['GRP_NODES', undefined],
    ['GRP_LOG', undefined],
    ['GRP_SERVICE_HOST', undefined],
    ['GRP_NODE_PORT', undefined],
  ])('the variable %s is taken for a misspelling of %s', (name, meant) => {
    const own = ['token-file', 'data-dir', 'node', 'log-level'];
    const warnings = misspeltVariables({ [name]: '1' }, own, () => new Set(['nodes']));
    expect(/Did you mean (\w+)/.exec(warnings.join())?.[1]).toBe(meant);
  });
});

describe('the config file', () => {
  const known = ['base-port', 'role', 'tag', 'detach', 'loss'];

  test('is YAML or JSON, with settings of swim in a section', async () => {
    const yaml =
      'base-port: 8000\nrole: [swim]\ntag: { rack: a, zone: 2 }\ndetach: true\nloss: 2%\nswim: { probePeriodMs: 500 }\n';
    const expected = {
      flags: { 'base-port': '8000', role: ['swim'], tag: ['rack=a', 'zone=2'], detach: 'true', loss: '2%' },
      sections: { swim: { probePeriodMs: 500 } },
    };
    expect(await readSettings(file('a.yaml', yaml), known)).toEqual(expected);
    const json = JSON.stringify({
      'base-port': 8_000,
      role: ['swim'],
      tag: { rack: 'a', zone: 2 },
      detach: true,
      loss: '2%',
      swim: { probePeriodMs: 500 },
    });
    expect(await readSettings(file('a.json', json), known)).toEqual(expected);
    expect(await readSettings(file('empty.yaml', ''), known)).toEqual({ flags: {}, sections: {} });
    const commented = file('b.yaml', 'kv:\n  # limits: { keyBytesMax: 9 }\ndfs: {}\n');
    expect(await readSettings(commented, known)).toEqual({ flags: {}, sections: {} });
  });

  test('has a section for each role, with the options that its function takes', async () => {
    const yaml = `
host: { bodyBytesMax: 2048, network: { maxStreams: 9 } }
dfs: { replicas: 1, transfersMax: 2, limits: { filesMax: 3 } }
gms: { group: 1.10 }
web: { address: '127.0.0.1:80' }`;
    const { flags: values, sections } = await readSettings(file('sections.yaml', yaml), ['web']);
    expect(values).toEqual({ 'dfs-replicas': '1', group: '1.10', web: '127.0.0.1:80' });
    expect(await builtInOptions({ sections, ownRoles: [] }, { 'dfs-replicas': 1 })).toEqual({
      config: { bodyBytesMax: 2_048 },
      network: { maxStreams: 9 },
      roleOptions: { dfs: { replicas: 1, config: { transfersMax: 2 }, limits: { filesMax: 3 } } },
    });
  });

  test.each([
    ['dfs: { filesMax: 5 }', 'filesMax belongs under dfs.limits'],
    ['dfs: { limits: { fileMax: 5 } }', 'dfs.limits: fileMax is not a setting; did you mean filesMax?'],
    ['kv: { limits: { leasesMax: 0 } }', 'kv.limits: leasesMax must be 1 to'],
    ['chat: { limts: { roomsMax: 5 } }', 'chat.limts is not a setting'],
    ['dfs: { limits: 5 }', 'dfs.limits is not a setting'],
    ['dfs-replicas: 1\ndfs: { replicas: 2 }', 'dfs-replicas is given twice'],
  ])('a node does not start with the section %j', async (text, problem) => {
    const { code, stderr } = await grp('node', 'start', '--config', file('section.yaml', text));
    expect({ code, stderr: stderr.replaceAll(/\s+/g, ' ') }).toEqual({
      code: 2,
      stderr: expect.stringContaining(problem),
    });
  });

  test('keeps values as they were written, as flags do', async () => {
    const written = file(
      'written.yaml',
      'label: 1.10\nname: 007\nseed: 1e3\ntag: { since: 2026-12-20, no: yes }\nrole: [0x1F]\n',
    );
    expect(await readSettings(written, ['label', 'name', 'seed', 'tag', 'role'])).toMatchObject({
      flags: { label: '1.10', name: '007', seed: '1e3', tag: ['since=2026-12-20', 'no=yes'], role: ['0x1F'] },
    });
  });

  test.each(['“a”', 'a // b'])('keeps the value %j, as YAML does', async (label) => {
    expect((await readSettings(file('kept.yaml', `label: ${label}\n`), ['label'])).flags).toEqual({ label });
  });

  test.each([
    ['UTF-16, as PowerShell writes it', Buffer.from('\uFEFFlabel: Büro 2\r\n', 'utf16le')],
    ['a byte-order mark', Buffer.from('\uFEFFlabel: Büro 2')],
    ['line ends of old editors', Buffer.from('# office\rlabel: Büro 2\r')],
    ['JSON with numbers in quotes', Buffer.from('{"label": "Büro 2", "swim": {"probePeriodMs": "500"}}')],
  ])('is read in %s', async (_, bytes) => {
    const saved = file('saved.yaml', '');
    writeFileSync(saved, bytes);
    expect((await readSettings(saved, ['label'])).flags).toEqual({ label: 'Büro 2' });
  });

  test.each([
    ['an older code page', Buffer.from('role: a\nlabel: Büro\n', 'latin1'), 'UTF-8'],
    ['a copied fence', Buffer.from('```yaml\nlabel: a\n```\n'), 'at line 1'],
    ['a pasted no-break space', Buffer.from('role: a\nlabel: Büro\u00A02\n'), 'line 2 has a no-break space'],
    ['nothing after a key', Buffer.from('label:\n'), 'label has no value'],
    ['null', Buffer.from('{"label": null}'), 'label has no value'],
    ['text for a number', Buffer.from('swim: { probePeriodMs: soon }'), 'swim.probePeriodMs must be a number'],
  ])('names the cause of %s', async (_, bytes, cause) => {
    const saved = file('saved.yaml', '');
    writeFileSync(saved, bytes);
    await expect(readSettings(saved, ['label', 'role'])).rejects.toThrow(cause);
  });

  test('a switch is on or off, and nothing else', () => {
    expect(completeArgv([], flags, {}, { leave: 'False' })).toEqual(['--no-leave']);
    for (const leave of ['maybe', 'disabled', '"true"', '']) {
      expect(() => completeArgv([], flags, {}, { leave })).toThrow('neither true nor false');
    }
  });

  test('names every problem at once, with suggestions', async () => {
    const wrong = file('wrong.yaml', 'basePort: 1\nrol: x\nzzzzzzzz: 1\ntag: [[1]]\nswim: 5\nconfig: other\n');
    await expect(readSettings(wrong, known)).rejects.toMatchObject({
      code: 'CLI_CONFIG_INVALID',
      kind: 'usage',
      message: expect.stringMatching(
        /basePort is not a setting; did you mean base-port\?.*rol is not a setting; did you mean role\?.*zzzzzzzz is not a setting;.*tag must be.*swim must be.*config is not a setting/,
      ),
    });
  });

  test.each([
    ['a list', '- a\n'],
    ['no YAML', 'a: [\n'],
    ['too long', `x: ${'y'.repeat(1_100_000)}`],
  ])('%s is refused', async (name, text) => {
    await expect(readSettings(file(`${name}.yaml`, text), known)).rejects.toMatchObject({
      code: 'CLI_CONFIG_INVALID',
    });
  });

  test('keys of other commands are no errors', async () => {
    const config = file('shared.yaml', 'base-port: 8000\nkinds: down\n');
    const { code, stderr } = await grp('cluster', 'status', '--dir', join(folder, 'none'), '--config', config);
    expect(stderr).toContain('no cluster');
    expect(stderr).toContain('"cluster status" does not use kinds.');
    expect(code).toBe(3);
  });

  test.each([
    ['kinds: down\n', '"node start" does not use kinds'],
    ['{"servers": {"a": "127.0.0.1:8001"}}', 'give it to --cluster-config'],
    ['{"servers": {"a": {"client": "127.0.0.1:8001"}}}', 'give it to --cluster-config'],
  ])('a node does not start with %j', async (text, problem) => {
    const { code, stderr } = await grp('node', 'start', '--config', file('unused.yaml', text));
    expect({ code, stderr }).toEqual({ code: 2, stderr: expect.stringContaining(problem) });
  });

  test('is checked against all commands when they are loaded from sources, too', () => {
    const commands = { identifier: 'COMMANDS' };
    expect(sourceOptions(['node', 'status', '--config=a.yaml']).pjson).toMatchObject({ oclif: { commands } });
  });
});
