// Unmodified S3 clients use one DNS name for three hosts while each node is killed in turn, also the one that they talk to.
import { spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { isLong } from '@grp/testkit/long';
import { until } from '@grp/testkit/until';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { manualRoot } from './released/last-release.ts';
import { Machines } from './support/machines.ts';
import { startCommand } from './support/operations-page.ts';
import { Servers } from './support/servers.ts';

const hasHosts =
  process.getuid?.() === 0 && ['ip', 'nft', 'unshare'].every((tool) => spawnSync(tool, ['-V']).error === undefined);
const page = readFileSync(join(manualRoot, 'docs/s3.md'), 'utf8');
const sdkClient = fileURLToPath(new URL('support/s3-sdk-client.ts', import.meta.url));
/** All hosts have this name in their /etc/hosts. */
const endpoint = 'grp:9000';

/** The lines with which docs/s3.md sets up a client. */
function parseSetUp(client: string, key: { readonly id: string; readonly secret: string }): string {
  const [, lines] = new RegExp(`### ${client}\\n\\n[^\\n]*\\n\\n\`\`\`\\n([^]*?)\`\`\``).exec(page) ?? [];
  if (lines === undefined) throw new Error(`docs/s3.md has no lines for ${client}`);
  return lines
    .replaceAll('127.0.0.1:7949', endpoint)
    .replace('http://', 'https://')
    .replace('use_https = False', 'ca_certs_file = /var/lib/ca.pem')
    .replace('GRP…', key.id)
    .replace('= …', `= ${key.secret}`);
}

function readVersion(program: string, flag = '--version'): string | undefined {
  const { status, stdout } = spawnSync(program, [flag], { encoding: 'utf8' });
  return status === 0 ? stdout : undefined;
}

/** A round of each version of `aws` that is in the PATH. */
function awsRounds(): Record<string, readonly string[]> {
  const programs = [...new Set(process.env['PATH']?.split(delimiter))].map((folder) => join(folder, 'aws'));
  const rounds = programs
    .filter((program) => existsSync(program))
    .flatMap((program) => {
      const major = /^aws-cli\/(\d+)/.exec(readVersion(program) ?? '')?.[1];
      const commands = [
        's3api create-bucket --bucket $b',
        's3 sync source s3://$b --exclude 1',
        's3api put-object --bucket $b --key 1 --body source/1',
        's3 sync s3://$b $b',
      ];
      const round = commands.map(
        (args) => `"${program}" --ca-bundle ca.pem --endpoint-url https://${endpoint} ${args} > /dev/null`,
      );
      return major === undefined ? [] : [[`aws${major}`, round] as const];
    });
  return Object.fromEntries(rounds);
}

/** Makes the clients trust the cluster's authority. rclone refuses `AWS_CA_BUNDLE`, so `aws` gets a flag instead. */
const trust = 'unset AWS_CA_BUNDLE; export NODE_EXTRA_CA_CERTS=/var/lib/ca.pem SSL_CERT_FILE=/var/lib/ca.pem';

const restic = `RESTIC_PASSWORD=x restic -q --no-cache -r s3:https://${endpoint}/$b`;

/** For each client that is installed: commands that store the directory `source` in the bucket `$b`, and read it into the directory `$b`. */
function roundsOfClients(): Record<string, readonly string[]> {
  const hasRclone = readVersion('rclone') !== undefined;
  return {
    sdk: [`"${process.execPath}" ${process.execArgv.join(' ')} "${sdkClient}" https://${endpoint} $b source $b`],
    ...awsRounds(),
    ...(readVersion('s3cmd') && {
      // It does not repeat a request after a reset, so docs/s3.md says to run it again.
      s3cmd: ['mb s3://$b', 'sync source/ s3://$b/', 'sync s3://$b/ $b/'].map(
        (args) => `{ s3cmd -q ${args} || { [ $? = 74 ] && s3cmd -q ${args}; }; }`,
      ),
    }),
    ...(hasRclone && {
      rclone: [
        'rclone copyto env grp:$b/surplus',
        'rclone sync source grp:$b',
        'rclone -q check source grp:$b',
        'rclone copy grp:$b $b',
      ],
    }),
    // It reads from a second mount, because the first one may have the content in its cache.
    ...(hasRclone &&
      existsSync('/dev/fuse') &&
      readVersion('fusermount', '-V') && {
        mount: ['rclone mkdir grp:$b', 'mounted upload', 'mounted cp -r mount/. $b'],
      }),
    ...(readVersion('restic', 'version') && {
      restic: [
        `${restic} init`,
        `${restic} backup source env`,
        `${restic} backup source`,
        `${restic} forget --group-by host --keep-last 1 --prune --max-unused 0`,
        `${restic} check --read-data`,
        `${restic} restore latest --target $b.all`,
        'mv $b.all/source/* $b',
      ],
    }),
  };
}

/** Shell functions. `mounted` runs a command while the bucket `$b` is mounted. `upload` writes to it, and waits for rclone. */
const mounted = `upload() {
  cp -r source/. mount || return 1
  for try in $(seq 100); do sleep 1; rclone -q check source grp:$b 2> /dev/null && return; done
  return 1
}
mounted() {
  mkdir -p mount; rm -rf cache
  rclone mount --vfs-cache-mode writes --vfs-write-back 500ms --cache-dir cache grp:$b mount & rclone=$!
  until mountpoint -q mount; do kill -0 $rclone || return 1; sleep 0.1; done
  "$@"; result=$?
  fusermount -u mount; wait $rclone; return $result
}`;

describe.runIf(hasHosts && isLong)('one name for three hosts (needs root; npm run soak -- long-tests)', () => {
  const servers = new Servers(new Machines('grp-s3', 3));
  const { machines } = servers;
  const hosts = machines.numbers;
  const home = dirname(machines.dataFolder(1));
  const { line, env } = startCommand('unit', 'dfs');
  const command = { line: `${line} --s3 0.0.0.0:9000 --tls-name grp`, env };
  const allReady = async (): Promise<boolean> =>
    (await Promise.all(hosts.map((one) => servers.isReady(one)))).every(Boolean);

  beforeAll(async () => {
    await machines.layOut();
    machines.writeSecret('cluster.key', `${randomBytes(32).toString('base64')}\n`);
    await servers.openDoors(hosts);
    for (const host of hosts) servers.start(host, command);
    await until(allReady, 'all are ready', 200_000);
    const key = JSON.parse(await servers.command(1, 'grp dfs key ann --json')) as { id: string; secret: string };
    await servers.command(1, 'grp node ca > ca.pem');
    mkdirSync(join(home, 'source'));
    for (let file = 0; file < 10; file++) writeFileSync(join(home, 'source', `${file}`), randomBytes(file * 30_000));
    writeFileSync(join(home, 'source', 'large'), randomBytes(16_000_000)); // s3cmd and aws send it in parts
    mkdirSync(join(home, '.config/rclone'), { recursive: true });
    writeFileSync(join(home, '.config/rclone/rclone.conf'), parseSetUp('rclone', key));
    writeFileSync(join(home, '.s3cfg'), parseSetUp('s3cmd', key));
    writeFileSync(
      join(home, 'env'),
      `${trust}; export AWS_ACCESS_KEY_ID=${key.id} AWS_SECRET_ACCESS_KEY=${key.secret} AWS_DEFAULT_REGION=us-east-1 AWS_EC2_METADATA_DISABLED=true\n${mounted}`,
    );
  }, 240_000);

  afterAll(async () => {
    await servers.close();
    rmSync(machines.folder, { recursive: true, force: true });
  });

  test('clients store and read everything while each node is killed', async () => {
    const run = randomBytes(3).toString('hex'); // gives each run its own buckets
    rmSync(join(home, 'over'), { force: true });
    const clients = Object.entries(roundsOfClients());
    const done = Promise.all(
      clients.map(async ([name, round]) => {
        // Clients rest for less time than a node is away, so each of them works without each node.
        const loop = `n=0; while [ ! -e over ]; do n=$((n+1)); b=${name}-${run}-$n; mkdir $b; { ${round.join(' && ')}; } && diff -r source $b && rm -r $b || exit 1; sleep 2; done; echo rounds: $n`;
        const said = await servers.command(1, `. ./env; ${loop}`).catch(String);
        return [name, /^rounds: [1-9]/m.test(said) ? 'works' : said];
      }),
    );
    const killed = (async () => {
      for (const host of hosts) {
        await pause(2_000);
        await servers.stop(host, 'SIGKILL');
        await pause(3_000);
        servers.start(host, command);
        await until(allReady, 'the node is back', 200_000);
      }
      writeFileSync(join(home, 'over'), '');
    })();
    const [results] = await Promise.all([done, killed]);
    // The list of second tries shows the message of an error, but no difference of values.
    const failures = results.filter(([, result]) => result !== 'works').join(' ');
    if (failures !== '') throw new Error(failures.replaceAll('\n', ' ').slice(-1_000));
    expect(results).toHaveLength(clients.length);
  }, 600_000);
});
