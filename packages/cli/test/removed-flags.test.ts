import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { envName } from '../src/frame/values.ts';
import { expectFailure } from './support/run.ts';

afterEach(() => vi.unstubAllEnvs());

async function configWith(content: string): Promise<string> {
  const path = join(await temporaryFolder(), 'grp.yaml');
  writeFileSync(path, content);
  return path;
}

// A command that accepts its flags still fails before it opens a socket, because of these ports or this URL.
const wrongPorts = ['--bind', '127.0.0.1:1', '--port', '2'];
const wrongNode = ['--node', 'http://a/b'];
const start = (...argv: string[]) => expectFailure('node:start', [...wrongPorts, ...argv]);
const accepted = { text: expect.stringMatching(/--port is 2|is not the URL/) };

describe.each([
  ['node:start', wrongPorts, 'tls-ca', /--tls-client-ca.*--tls-trust/],
  ['node:start', wrongPorts, 'old-handshake', /--key-file/],
  ['kv:lock', ['a', ...wrongNode], 'once', /grp job once/],
  ['kv:get', ['a', '--timeout', 'never'], 'servers', /--node/],
  ['job:ls', ['--timeout', 'never'], 'servers', /--node/],
])('%s %j refuses %s', (id, argv, flag, hint) => {
  const run = (...more: string[]) => expectFailure(id, [...argv, ...more]);
  const refusal = (setting: string) => ({
    code: 2,
    name: 'CLI_FLAG_REMOVED',
    text: expect.stringMatching(new RegExp(`does not take ${setting}\\. .*${hint.source}`)),
  });

  test('on the command line', async () => {
    expect(await run(`--${flag}=x`)).toEqual(refusal(`--${flag}`));
  });

  test('in a variable', async () => {
    vi.stubEnv(envName(flag), 'x');
    expect(await run()).toEqual(refusal(`the variable ${envName(flag)}`));
  });

  test('in the file of --config or GRP_CONFIG', async () => {
    const config = await configWith(`${flag}: x\n`);
    expect(await run('--config', config)).toEqual(refusal(`${flag} in .*grp.yaml`));
    vi.stubEnv('GRP_CONFIG', config);
    expect(await run()).toEqual(refusal(`${flag} in .*grp.yaml`));
  });
});

test('a node with both replacements leaves GRP_TLS_CA and tls-ca in its file to other commands', async () => {
  const config = await configWith('tls-ca: ca.pem\ntls-trust: ca.pem\n');
  vi.stubEnv('GRP_TLS_CA', 'ca.pem');
  expect(await start('--config', config)).toMatchObject({ name: 'CLI_FLAG_REMOVED' });
  expect(await start('--tls-client-ca', 'ca.pem')).toMatchObject({ name: 'CLI_FLAG_REMOVED' });
  vi.stubEnv('GRP_TLS_CLIENT_CA', 'ca.pem');
  expect(await start('--config', config)).toMatchObject(accepted);
  expect(await start('--config', config, '--tls-ca', 'ca.pem')).toMatchObject({ name: 'CLI_FLAG_REMOVED' });
});

test("other commands take tls-ca from a node's file and from the variable", async () => {
  const status = async (...argv: string[]) =>
    (await expectFailure('node:status', ['--node', 'https://127.0.0.1:1', ...argv])).text;
  const config = await configWith('role: kv\ntls-ca: missing-of-file.pem\n');
  expect(await status('--config', config)).toContain('missing-of-file.pem');
  vi.stubEnv('GRP_TLS_CA', 'missing-of-variable.pem');
  expect(await status()).toContain('missing-of-variable.pem');
});

test("the chat's GRP_SERVERS and the words of a locked command do not disturb kv", async () => {
  vi.stubEnv('GRP_SERVERS', '127.0.0.1:1');
  expect(await expectFailure('kv:lock', ['a', ...wrongNode, '--', 'job', '--once'])).toMatchObject(accepted);
});
