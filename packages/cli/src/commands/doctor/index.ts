// The command `grp doctor`, which looks for reasons why a node would not work on this machine.
//
// Each check returns findings (finding.ts): ok, a warning or a problem, the last two with a suggested fix. The command
// first queries the node that is already running, if there is one, so that its ports are not reported as taken. It then
// runs the other checks concurrently, prints all findings, and exits with code 1 if any of them is a problem.
//
// This file checks the Node.js version, the open-file limit, the clock, the disk, the key file and the running node.
// network.ts checks this machine's network, and peer.ts checks the path to each `--peer`.
//
// A node runs several services, called "roles", such as swim or dfs. It listens on a range of ports that starts at its
// "base port", which is the port in `--bind`.
import { readFile, open, rm, stat } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { isIPv6 } from 'node:net';
import { randomUUID } from 'node:crypto';
import { dirname, join, resolve } from 'node:path';
import { GrpError, sanitizeText } from '@grp/core';
import { parseAddress } from '@grp/core/internal';
import { clusterApi, swimApi, withoutGroupAdvice } from '@grp/node/api';
import { isAccessFailure } from '../../client/failure.ts';
import { nodeStatus, type NodeStatusDocument } from '../../client/node-status.ts';
import { ok, problem, warning, type Finding } from './finding.ts';
import { command, GrpCommand, type GlobalFlags } from '../../frame/base.ts';
import { list, text, verbatim } from '../../frame/flags.ts';
import { document, hanging, tableWidth } from '../../frame/output.ts';

const filesWanted = 4_096;
const clockSampleMs = 200;

/** Checks the version of Node.js. The packages need 20.19, or 22.12 or later. */
export function checkRuntime(version: string): Finding {
  const [major = 0, minor = 0] = version.split('.').map(Number);
  const text = `Node.js ${version} on ${process.platform}-${process.arch}`;
  if (major > 22 || (major === 22 && minor >= 12) || (major === 20 && minor >= 19)) return ok('node', text);
  return problem(
    'node',
    `${text}: grp needs 20.19, or 22.12 or later.`,
    'Install Node.js 24. In a clone of the repository, "npm run grp --" installs it by itself.',
  );
}

/** Checks how many files and sockets a process may open. */
export async function checkFileLimit(readLimits = () => readFile('/proc/self/limits', 'utf8')): Promise<Finding> {
  const limits = await readLimits().catch(() => '');
  const match = /^Max open files\s+(\d+|unlimited)/m.exec(limits);
  if (match === null) return ok('files', 'This system does not tell the limit of open files.');
  const limit = match[1] === 'unlimited' ? Number.POSITIVE_INFINITY : Number(match[1]);
  if (limit >= filesWanted) return ok('files', `${match[1]} open files are allowed.`);
  return warning(
    'files',
    `Only ${limit} open files are allowed, which is too few for many connections.`,
    `Run: ulimit -n ${filesWanted} (in a systemd unit: LimitNOFILE=${filesWanted}; for a container: --ulimit nofile=${filesWanted})`,
  );
}

/** Checks that the wall clock is plausible and does not jump. Certificates, sessions and logs depend on it. */
async function checkClock(): Promise<Finding> {
  const wall = Date.now();
  const steady = performance.now();
  const fix = 'Synchronize the clock (for a container, on its host): timedatectl set-ntp true';
  if (wall < Date.UTC(2026, 0, 1) || wall > Date.UTC(2100, 0, 1)) {
    return problem('clock', `The clock says ${new Date(wall).toISOString()}.`, fix);
  }
  // A jump shows as a difference between the time that has elapsed on the wall clock and on the monotonic clock. On a
  // busy machine, a delay between reading the two clocks looks the same, so use the smallest of up to three samples.
  let driftMs = Infinity;
  for (let count = 0; count < 3 && driftMs > 20; count++) {
    await sleep(clockSampleMs);
    driftMs = Math.min(driftMs, Math.abs(Date.now() - wall - (performance.now() - steady)));
  }
  if (driftMs <= 20) return ok('clock', `The clock says ${new Date(wall).toISOString()} and does not jump.`);
  return warning('clock', `The clock jumped by ${Math.round(driftMs)} ms within ${clockSampleMs} ms.`, fix);
}

/** How many synced writes `checkDisk` times. */
const writeCount = 20;
const writeBytes = 4_096;
/** A median fsync latency above this causes a warning. */
const slowMs = 20;
const freeBytesWanted = 1_073_741_824;

/**
 * Checks the data directory: its fsync latency, its free space, and that its disks are mounted. The latency matters
 * because every acknowledged write of raft, chat and dfs waits for an fsync. If the directory does not exist yet, its
 * nearest existing ancestor is measured.
 * @param dataDir the value of `--data-dir`, or undefined to check the current directory
 */
export async function checkDisk(dataDir: string | undefined): Promise<readonly Finding[]> {
  const wanted = resolve(dataDir ?? '.');
  const folder = await nearestExisting(wanted);
  const file = join(folder, `.grp-doctor-${process.pid}-${randomUUID().slice(0, 8)}`);
  try {
    const tookMs = await timeWrites(file);
    const median = tookMs.toSorted((a, b) => a - b)[writeCount >> 1] as number;
    const text = `A write to ${folder} is durable after ${median.toFixed(1)} ms (fsync latency, median of ${writeCount}).`;
    const speed =
      median <= slowMs
        ? ok('disk', text)
        : warning('disk', text, 'Every acknowledged write takes at least this long. Use --data-dir on a local SSD.');
    const missing =
      folder === wanted
        ? []
        : [ok('data-dir', `${wanted} does not exist yet: a node that is started with it makes it.`)];
    return [...missing, ...(await missingMounts(wanted)), speed, await freeSpace(folder)];
  } catch (cause) {
    const { code, message } = cause as NodeJS.ErrnoException;
    // Without --data-dir, a read-only current directory is harmless, because not every node stores data.
    if (dataDir === undefined) {
      return [ok('disk', `${folder} is not writable (${code ?? message}). To check a disk, use --data-dir.`)];
    }
    return [
      problem(
        'disk',
        folder === wanted
          ? `${folder} cannot be written (${code ?? message}).`
          : `${wanted} does not exist and cannot be created: ${folder} is not writable (${code ?? message}).`,
        'Use --data-dir with a directory in which this user can write, on a disk with free space.',
      ),
    ];
  } finally {
    await rm(file, { force: true }).catch(() => {});
  }
}

/**
 * Reports disks that were mounted in the data directory at the last start and are missing now. A node refuses to start
 * without them.
 */
async function missingMounts(dataDir: string): Promise<readonly Finding[]> {
  try {
    await (await import('@grp/storage/internal/node')).refuseMissingMounts(dataDir);
    return [];
  } catch (cause) {
    // Any other error means that the node's files cannot be read, usually because this user lacks permission.
    return cause instanceof GrpError ? [problem('data-dir', cause.message, cause.hint ?? 'Mount the disk.')] : [];
  }
}

/** Returns `folder` if it exists, and otherwise its nearest ancestor that does. */
async function nearestExisting(folder: string): Promise<string> {
  const stats = await stat(folder).catch((cause: NodeJS.ErrnoException) => cause);
  const isMissing = 'code' in stats && stats.code === 'ENOENT';
  return isMissing && dirname(folder) !== folder ? nearestExisting(dirname(folder)) : folder;
}

/** Creates `file`, appends blocks to it, and returns how many ms each write took, including its fsync. */
async function timeWrites(file: string): Promise<readonly number[]> {
  const handle = await open(file, 'wx', 0o600);
  try {
    const bytes = Buffer.alloc(writeBytes, 1);
    const tookMs: number[] = [];
    for (let count = 0; count < writeCount; count++) {
      const startedAt = performance.now();
      await handle.write(bytes, 0, writeBytes, count * writeBytes);
      await handle.datasync();
      tookMs.push(performance.now() - startedAt);
    }
    return tookMs;
  } finally {
    await handle.close();
  }
}

async function freeSpace(folder: string): Promise<Finding> {
  const { freeBytes: free } = await (await import('@grp/storage/internal/node')).diskSpace(folder);
  const text = `${(free / 1e9).toFixed(1)} GB are free below ${folder}.`;
  if (free >= freeBytesWanted) return ok('disk-space', text);
  return warning('disk-space', text, 'Free some space: a server with a full disk accepts no writes.');
}

/** Checks a key file: its permissions, and the length and quality of its keys. */
export async function checkKeyFile(file: string): Promise<Finding> {
  try {
    // Read the file with the function that a node uses, so that both reject the same files.
    const { readKeyFile } = await import('@grp/node/internal');
    const keys = await readKeyFile(file);
    const short = keys.find((key) => key.length < 32);
    const fix = 'grp keygen new.key, then rotate with: grp swim keys';
    if (keys.some((key) => seemsHandmade(key))) {
      return problem('key', `A key in ${file} does not look random: it can be guessed.`, `Make one: ${fix}`);
    }
    if (short !== undefined) {
      return warning('key', `A key in ${file} has ${short.length} bytes; 32 are better.`, `Make one: ${fix}`);
    }
    return ok(
      'key',
      `${file} holds ${keys.length === 1 ? 'a key' : `${keys.length} keys`} of 32 bytes, readable by its owner only.`,
    );
  } catch (cause) {
    if (!(cause instanceof GrpError)) throw cause;
    return problem('key', cause.message, cause.hint ?? 'Make a new key file.');
  }
}

/** Whether a key is probably not random: it has few different bytes, is printable text, or counts up. */
function seemsHandmade(key: Uint8Array): boolean {
  const different = new Set(key).size;
  const printable = key.every((byte) => byte >= 0x20 && byte < 0x7f);
  const counting = key.every((byte, index) => index === 0 || byte === (((key[index - 1] as number) + 1) & 0xff));
  return different < key.length / 3 || printable || counting;
}

/** Up to this fraction of S3 requests may fail without a warning. Some failures are normal while a node is down. */
const s3FailuresMax = 0.01;

interface NodeCheck {
  /** The node that responded, if any, and the ports that it listens on. */
  readonly node?: { readonly name: string; readonly ports: readonly number[] };
  readonly findings: readonly Finding[];
}

/**
 * Turns a failed status request into a result. The failure is a warning if the user named the node, or if a node is
 * evidently there, because it denied access or the error concerns TLS. Otherwise, this host probably just runs no node,
 * and there is nothing to report.
 */
function nodeQueryFailed(cause: unknown, flags: GlobalFlags): NodeCheck {
  if (!(cause instanceof GrpError)) throw cause;
  if (flags.node === undefined && !isAccessFailure(cause)) return { findings: [] };
  const { message, hint } = cause;
  return {
    findings: [
      warning('node-running', `The node and its cluster were not checked. ${message}`, hint ?? 'Check --node.'),
    ],
  };
}

/**
 * Checks a running node and its cluster. Without `--node`, it looks for a node on this machine whose base port is
 * `port`, and whose HTTP API therefore listens on `port + 7`. Port 0 means any free ports, so no node can be found.
 * Nor can a node run if `port + 7` is not a valid port, which `checkPorts` reports.
 */
async function checkNode(grp: GrpCommand, flags: GlobalFlags, port: number): Promise<NodeCheck> {
  if (flags.node === undefined && (port === 0 || port + 7 > 65_535)) return { findings: [] };
  const node = flags.node ?? `127.0.0.1:${port + 7}`;
  const client = await grp.client({ ...flags, node }, 1_000);
  let status: NodeStatusDocument;
  try {
    status = await nodeStatus(client);
  } catch (cause) {
    return nodeQueryFailed(cause, flags);
  }

  const { name, ready, roles, notReady } = status;
  const runs = `The node ${name} runs${flags.node === undefined ? ' here' : ''}`;
  // `withoutGroupAdvice` shortens the reason of a blocked multicast group to the problem itself.
  const reasons =
    notReady.map(({ role, reason }) => `${role}: ${withoutGroupAdvice(reason)}`).join('; ') || `it is ${status.state}`;
  const ports = Object.values(status.ports).filter((port) => port !== undefined);
  const health = roles.includes('swim') ? await client.ask(swimApi.health, {}).catch(() => undefined) : undefined;
  const findings = [
    ready
      ? ok('node-running', `${runs} and is ready.`)
      : warning('node-running', `${runs} and is not ready (${reasons}).`, 'Watch its cluster: grp top'),
  ];

  const cluster = await clusterFindings(grp, { ...flags, node });
  if (status.s3 !== undefined) findings.push(checkS3(status.s3, ready && cluster.isServing));
  // `unreachedAt` is the address that the node advertises, and is set if other members cannot reach it there.
  if (health?.unreachedAt !== undefined) {
    findings.push(
      problem(
        'advertise',
        `Other members cannot reach ${name} at its advertised address ${health.unreachedAt}, so they list it as down.`,
        'Start it with --advertise and an address that the others can reach, and allow UDP and TCP to its port.',
      ),
    );
  }
  return { node: { name, ports }, findings: [...findings, ...cluster.findings] };
}

/**
 * Checks the node's S3 endpoint by its rate of failed requests.
 * @param isServing whether the node and its cluster can serve requests. If not, even a low rate gets a warning.
 */
export function checkS3({ url, requests, failed }: NonNullable<NodeStatusDocument['s3']>, isServing: boolean): Finding {
  const counts = `Since the start, ${failed} of ${requests} requests failed.`;
  if (!isServing) return warning('s3', `Requests of S3 clients to ${url} can fail now. ${counts}`, 'See why: grp top');
  const text = `S3 clients can use ${url}. ${counts}`;
  const isFailing = failed > requests * s3FailuresMax;
  return isFailing ? warning('s3', text, 'See why: grp top, and s3.failed in the log') : ok('s3', text);
}

/** The timeout for the cluster overview. It is long, because the node first waits for unresponsive nodes. */
const overviewMs = 5_000;

/**
 * Asks the node for its diagnosis of the whole cluster, which `grp top` also shows, and converts it to findings. A node
 * that does not offer the overview yields no findings. `isServing` is false if the cluster has lost a service, or if
 * the request fails for another reason.
 */
async function clusterFindings(
  grp: GrpCommand,
  flags: GlobalFlags,
): Promise<{ readonly findings: readonly Finding[]; readonly isServing: boolean }> {
  try {
    const client = await grp.client(flags, overviewMs);
    const { findings: reported } = await client.ask(clusterApi.overview, {});
    const findings = reported.flatMap(({ level, what, why, effect, todo, commands = [] }) => {
      const message = `${what}${why === undefined ? '' : `: ${why}`}. ${effect ?? ''}`.trim();
      if (level === 'well') return [ok('cluster', message)];
      // Skip a notice that asks nothing of the operator, because it resolves by itself.
      if (level === 'notice' && todo === undefined) return [];
      return [warning('cluster', message, `${todo ?? ''} ${commands.join('; ')}`.trim() || 'See more: grp top')];
    });
    return { findings, isServing: !reported.some((one) => one.loses === 'service') };
  } catch (cause) {
    if (cause instanceof GrpError && cause.kind === 'not-found') return { findings: [], isServing: true };
    const findings = [warning('cluster', 'The node does not tell the state of its cluster.', 'See more: grp top')];
    return { findings, isServing: false };
  }
}

export const Doctor = command(GrpCommand, {
  summary: 'Find out why grp does not work here',
  description: `Checks the Node.js version, network, ports, disk, clock, key file and open-file limit of this machine. If a node is running here, it also checks that node and its cluster. For each --peer, it checks that the name resolves, that the ports of its roles can be reached, that a large UDP datagram gets through, and that the clocks agree. It suggests a fix for each problem.
The command writes and removes a small file in --data-dir, and changes nothing else.
Exit code 1: a check found a problem. Warnings do not change the exit code. A node that is not ready and a cluster without a quorum are only warnings, so use "grp node status --check" to detect them in a script.`,
  examples: {
    'Check this machine for a node with the default settings': 'grp doctor',
    'Check with the address and key that the node will use': 'grp doctor --bind 10.0.0.5:7946 --key-file cluster.key',
    'Check that another node can be reached': 'grp doctor --peer 10.0.0.1:7946 --json',
  },
  flags: {
    bind: text('address that the node will use (default: 127.0.0.1:7946)', 'H:P'),
    peer: list('addresses of other nodes to check, separated by commas', 'H:P'),
    'key-file': verbatim('key file to check; also used to ask the node and to ping the peers', 'FILE'),
    label: text('label of the cluster, used to ping the peers', 'LABEL'),
    'data-dir': verbatim('directory on the disk to check (default: the current directory)', 'DIR'),
  },
  // Check only the first node in `--node`, and never fail over to another.
  oneNode: true,
  // These flags may also come from a `GRP_*` variable or the file in `GRP_CONFIG`.
  shared: { sets: ['bind', 'peer', 'key-file', 'label', 'data-dir'] },
  // Take the values from a node's config file, since they are what is being checked. A node's `timeout` means something
  // else, so ignore it.
  nodeFile: { takesAll: true, skips: ['timeout'] },
  async run({ flags }) {
    const { host, port } = parseAddress(flags.bind ?? '127.0.0.1:7946', 7_946);
    const peers = flags.peer ?? [];
    for (const peer of peers) parseAddress(peer, 7_946); // an invalid address is a usage error, not a finding

    // An unusable key file is a finding, so check the node without it.
    const key = await primaryKey(flags['key-file']);
    const { node, findings: ofNode } = await checkNode(this, { ...flags, 'key-file': key && flags['key-file'] }, port);
    const { checkBuffers, checkDatagrams, checkMtu, checkPorts, checkReach } = await import('./network.ts');
    const results = await Promise.all([
      checkDatagrams('127.0.0.1', 'loopback'),
      ...(host === '127.0.0.1' ? [] : [checkDatagrams(host, 'bind')]),
      checkPorts(host, port, node),
      checkBuffers(),
      checkMtu(host),
      checkDisk(flags['data-dir']),
      checkFileLimit(),
      checkClock(),
      ...(flags['key-file'] === undefined ? [] : [checkKeyFile(flags['key-file'])]),
      ...peers.map(async (peer) => {
        const { checkPeer } = await import('./peer.ts');
        return checkPeer(peer, flags.timeout ?? 2_000, isIPv6(host) ? 6 : 4, key, flags.label);
      }),
    ]);

    const checks = [
      checkRuntime(process.versions.node),
      ...ofNode,
      ...(flags.bind === undefined ? [] : checkReach(host, peers)),
      ...results.flat(),
    ];
    const problems = checks.filter(({ status }) => status === 'problem').length;
    if (problems > 0) process.exitCode = 1;
    return this.show(document('grp.doctor.report/1', { ok: problems === 0, checks }), () => reportText(this, checks));
  },
});

/**
 * Returns the first key in the file, which encrypts the probes to peers. Returns undefined if there is no file or it is
 * unusable. `checkKeyFile` reports the latter.
 */
async function primaryKey(file: string | undefined): Promise<Uint8Array | undefined> {
  if (file === undefined) return undefined;
  const { readKeyFile } = await import('@grp/node/internal');
  return (await readKeyFile(file).catch(() => []))[0];
}

function reportText(grp: GrpCommand, checks: readonly Finding[]): string {
  const { green, yellow, red, dim } = grp.colours;
  const marks = { ok: green('ok     '), warning: yellow('warning'), problem: red('problem') };
  const width = tableWidth(process.stdout);
  const lines = checks.flatMap(({ status, message, fix }) => [
    hanging(`${marks[status]}  `, sanitizeText(message, { lengthMax: 2_000 }), width),
    ...(fix === undefined ? [] : [`         ${dim('→')} ${sanitizeText(fix)}`]),
  ]);
  const bad = checks.filter(({ status }) => status !== 'ok').length;
  return [...lines, '', bad === 0 ? 'No problems found.' : `${bad} of ${checks.length} checks found a problem.`].join(
    '\n',
  );
}

export const doctorCommands = { doctor: Doctor };
