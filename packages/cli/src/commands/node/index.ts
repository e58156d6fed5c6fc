// The `grp node` commands, which run a single node or talk to one over its HTTP API.
//
// This file defines `start`, `status`, `stop`, `faults`, `events` and `api`. `ca` is in ca.ts, and the commands that
// take a node out of service are in departure.ts. `node start` only converts its flags (flags.ts) to a `NodeSpec` and
// chooses the kind of output (announce.ts). It then hands over to `runNode` (run.ts), which runs the node in this
// process.
//
// A node's "roles" are the services that it runs, such as swim (membership) or kv. Their ports lie at fixed offsets
// from its "base port". A "cluster file" (`--cluster-config`) lists the names and addresses of a fixed set of servers.
//
// Each command declares "traits" for the common code (frame/traits.ts):
// - `oneNode`: whether it concerns one particular node, and so must not fail over to another.
// - `shared`: the flags that may also come from `GRP_*` variables or the file in `GRP_CONFIG`. The user is warned of
//   such a value if it `selects` data, but not if it only `sets` an option.
// - `onlyPrints`: whether it may exit when stdout is closed.
import { buildPage } from '../console/page.ts';
import { Flags, type Interfaces } from '@oclif/core';
import { formatAddress, sanitizeText } from '@grp/core';
import { exitCodes, parseAddress, isLoopback } from '@grp/core/internal';
import { bytesText, nodeApi, timeText } from '@grp/node/api';
import { command, GrpCommand } from '../../frame/base.ts';
import { anyGiven } from '../../frame/traits.ts';
import { announce, viewFor } from './announce.ts';
import { NodeCa } from './ca.ts';
import { type NodeSpec, type NodeTemplate, runNode } from './run.ts';
import { duration, list, share, toggle, whole } from '../../frame/flags.ts';
import { document, hanging, statusText, tableWidth } from '../../frame/output.ts';
import { nodeStatus, type NodeStatusDocument } from '../../client/node-status.ts';
import type { NodeClient } from '../../client/http-client.ts';
import { cliError, usageError } from '../../frame/errors.ts';
import { refuseStrayDataDir } from '../../frame/paths.ts';
import { departureCommands } from './departure.ts';
import { type nodeFlags, sharedNodeFlags, startFlags } from './flags.ts';
import { builtInOptions, ownRoleSpecs } from '../../roles/options.ts';
import { waitFor } from '../../frame/wait.ts';
import { buildCommand } from '../../frame/route-command.ts';
import { readClusterFile } from '../../frame/input.ts';

/**
 * Returns the node options that `node start` and `cluster up` have in common. They come from `nodeFlags`, the flags of
 * the built-in roles, and the sections of the config file.
 *
 * User-defined roles are left out, because `ownRoleSpecs` handles them. The remaining role names are not validated
 * here, but by `@grp/node`.
 */
export async function sharedOptions(
  grp: GrpCommand,
  flags: Interfaces.InferredFlags<typeof nodeFlags> & { readonly insecure?: boolean },
): Promise<NodeTemplate> {
  // `ownRoles` are the user-defined roles, and `given` is the value of `--role` that names one.
  const roles = (flags.role ?? ['swim']).filter((name) => !grp.ownRoles.some(({ given }) => given === name.trim()));
  return {
    ...(await builtInOptions(grp, flags)),
    roles: roles as NodeTemplate['roles'],
    preset: flags.preset,
    label: flags.label,
    expect: flags.expect,
    keyFile: flags['key-file'],
    // The flag already reflects `GRP_INSECURE`, so the node must not read the variable again.
    insecure: flags.insecure ?? false,
    loss: flags.loss,
    delayMs: flags.delay,
    duplicate: flags.dup,
    seed: flags.seed,
  };
}

const joinTimeoutMsDefault = 30_000;

export const NodeStart = command(GrpCommand, {
  summary: 'Run a node until Ctrl-C',
  description: `In a terminal, the command shows how to use the node, and then reports members, leaders and warnings. Without a terminal, or with --log-level or --log-format, it logs to stderr and prints one line on stdout once the node has started and joined. On Ctrl-C, the node leaves the cluster.
To accept connections from other hosts, the node needs a cluster key: create one with "grp keygen", and pass the same --key-file on every host. Clients then need that key or a token. Commands on the node's host find the key file by themselves.
On SIGHUP, the node reopens its log file and reloads its log level, keys, token and certificates.
With --join, a new node gives up if no seed responds within --timeout, where 0 means no limit. The default is 30s with the roles swim, gms or dfs, and otherwise no limit. The node waits equally long for an address, host name or disk that is not available yet. A node that was a member before needs no seed, and gives up waiting for the other members only if you set --timeout.
In the --config file, each role has a section with its options and settings, such as "dfs: { limits: { filesMax: 2000000 } }". The settings of the node itself go under "host:".
A custom role is a module whose default export is created with defineRole from @grp/host. To see its flags, pass its --role together with --help.`,
  usage: 'node start [--role ROLE,...] [FLAGS]',
  examples: {
    'Start the first node of a cluster on this machine': 'grp node start --name a',
    'Start a second node that joins the first': 'grp node start --name b --bind 127.0.0.1:7956 --join 127.0.0.1:7946',
    'Start a chat server, with a file that lists the addresses of all servers':
      'grp node start --role chat --name server1 --cluster-config cluster_config.json --data-dir server1',
    'Run a custom role on the first of three nodes': 'grp node start --role ./my-role.js --expect 3 --data-dir data',
    'Start a cluster on three hosts, with this command on each':
      'grp node start --role kv,dfs --bind 0.0.0.0 --http 0.0.0.0 --key-file cluster.key --data-dir data --join server1,server2,server3 --expect 3',
  },
  flags: startFlags,
  oneNode: false,
  shared: {
    sets: [
      ...sharedNodeFlags,
      'record',
      'name',
      'bind',
      'advertise',
      'join',
      'http',
      'data-dir',
      'priority',
      'cluster-config',
      'never-vote',
      'start-command',
      'log-file',
      'log-level',
      'ready-file',
      'allow',
      'allow-clients',
      'tls-cert',
      'tls-key',
      'tls-client-ca',
      'tls-trust',
      'tls-name',
      's3',
      's3-domain',
      'web',
      'web-files',
      'web-behind-proxy',
      'web-proxy',
      'jobs',
      'shutdown-wait',
    ],
  },
  startsNodes: {
    // The flags that `--help` shows without `--all`.
    usualFlags: ['role', 'name', 'data-dir', 'bind', 'advertise', 'join', 'expect', 'key-file', 'http', 'config'],
    // The flags that mean the same in other commands, which may therefore take them from a node's config file.
    commonFlags: [
      'json',
      'no-color',
      'dir',
      'node',
      'token-file',
      'tls-ca',
      'tls-cert',
      'tls-key',
      'insecure',
      'name',
      'label',
      'data-dir',
      'key-file',
      'cluster-config',
      'shutdown-wait',
    ],
    // The flags by which other commands recognize a config file as a node's.
    networkFlags: ['bind', 'advertise', 'allow'],
  },
  async run({ flags }) {
    // `--config-file` is an alias of `--cluster-config` that also makes chat the default role. The parsed flags do not
    // show which spelling was used, so look at the command line.
    const isChatFile = this.argv.some((word) => /^--config-file(?:=|$)/.test(word));
    const role = flags.role ?? (isChatFile ? ['chat'] : undefined);
    const dataDirFile = this.fileThatSets('data-dir');
    if (dataDirFile !== undefined) refuseStrayDataDir(flags['data-dir'] as string, dataDirFile);
    const template = await sharedOptions(this, { ...flags, role });
    if (flags['shutdown-wait'] !== undefined && flags.jobs === undefined) {
      throw usageError('--shutdown-wait is only for the jobs of a file.', 'Add --jobs FILE, or leave it out.');
    }

    const spec: NodeSpec = {
      options: {
        ...template,
        // Scheduled jobs need the role kv.
        roles: flags.jobs === undefined ? template.roles : [...new Set([...template.roles, 'kv' as const])],
        name: flags.name,
        bind: await bindOf(flags),
        advertise: flags.advertise,
        join: flags.join,
        http: flags.http,
        allow: flags.allow,
        allowClients: flags['allow-clients'],
        dataDir: flags['data-dir'],
        clusterConfig: flags['cluster-config'],
        priority: flags.priority,
        neverVote: flags['never-vote'],
        startCommand: flags['start-command'],
        record: flags.record,
        tlsCert: flags['tls-cert'],
        tlsKey: flags['tls-key'],
        tlsClientCa: flags['tls-client-ca'],
        tlsTrust: flags['tls-trust'],
        tlsNames: flags['tls-name'],
        tokenFile: flags['token-file'],
      },
      ownRoles: await ownRoleSpecs(this, flags),
      logFormat: flags['log-format'] ?? 'pretty',
      logLevel: flags['log-level'],
      logFile: flags['log-file'],
      readyFile: flags['ready-file'],
      jobsFile: flags.jobs,
      shutdownWaitMs: flags['shutdown-wait'],
      joinTimeoutMs: flags.timeout ?? joinTimeoutMsDefault,
      isTimeoutGiven: flags.timeout !== undefined,
    };

    // `--web` serves a page that may have to be built first.
    if (template.roleOptions?.web?.address !== undefined) await buildPage(this);
    // The "view" is the readable output for a terminal. Without a view, `announce` reports the node's start.
    const view = await viewFor(this, { ...flags, role }, template.roleOptions?.dfs?.replicas);
    await runNode(spec, {
      view,
      // Hide the log only if it would be mixed into the view on the terminal.
      isLogHidden: view !== undefined && process.stderr.isTTY && flags['log-file'] === undefined,
      onReady: (ready, node) => view === undefined && announce(this, ready, node),
      readLogLevel: async () => (await this.flagsNow<typeof flags>())['log-level'],
    });
  },
});

type AddressFlags = { readonly [flag in 'bind' | 'name' | 'cluster-config']?: string | undefined } & {
  readonly port?: number | undefined;
  readonly join?: readonly string[] | undefined;
};

/**
 * Combines `--bind` and `--port` into the node option `bind`. Usually `--port` supplies the base port. For a server
 * whose client address is listed in the cluster file, `--port` means the chat port instead, and is only checked against
 * the file.
 * @throws GrpError CLI_USAGE if `--port` contradicts `--bind` or the cluster file, or if `--port` without `--bind`
 * would leave the node on loopback although it joins another host
 */
export async function bindOf({ bind, port, name, join = [], 'cluster-config': file }: AddressFlags) {
  if (port === undefined) return bind;
  const servers = file === undefined ? [] : await readClusterFile(file);
  const clientAddress = servers.find(({ id }) => id === name)?.client;
  const address = parseAddress(clientAddress ?? bind ?? '127.0.0.1', port);
  if (address.port !== port) {
    const source = clientAddress === undefined ? '--bind' : `${name} in ${file}`;
    throw usageError(`--port is ${port}, but ${source} has the port ${address.port}.`, 'Leave out --port.');
  }
  if (clientAddress !== undefined) return bind;

  if (bind === undefined && join.some((seed) => !isLoopback(parseAddress(seed, port).host))) {
    throw usageError('With --port alone, other hosts cannot reach this node.', 'Add --bind 0.0.0.0.');
  }
  return formatAddress(address.host, port);
}

const NodeStatus = command(GrpCommand, {
  summary: nodeApi.status.summary,
  description: "Also shows the node's roles, ports, disk space and simulated network faults.",
  examples: {
    'Show the node at the default port': 'grp node status',
    'Show the third node of the local cluster': 'grp node status --node n3',
    'Check the health of a container': 'grp node status --check',
    'Print JSON for a script': 'grp node status --json',
  },
  flags: { check: toggle('exit with code 7 if the node is not ready') },
  oneNode: ({ flags }) => anyGiven(flags.check),
  shared: { sets: ['check'] },
  async run({ flags }) {
    const client = await this.client(flags);
    const status = await nodeStatus(client);
    if (flags.check && !status.ready) process.exitCode = exitCodes['no-quorum'];
    return this.show(status, () => nodeText(this, status));
  },
});

/** Formats the output of `node status`. A row without a value is left out. */
function nodeText(grp: GrpCommand, status: NodeStatusDocument): string {
  const ports = Object.entries(status.ports)
    .map(([role, port]) => `${role} ${port}`)
    .join(', ');
  const rows: (readonly [label: string, value: string | null | undefined])[] = [
    ['name', status.name],
    ['id', status.id],
    ['state', status.state],
    ['ready', readyText(status)],
    ...(status.warnings ?? []).map(({ reason }) => ['warning', reason] as const),
    ['roles', status.roles.join(', ')],
    ...Object.entries(status.summaries ?? {}),
    ['address', status.advertised && `${status.advertised.address}, because ${status.advertised.because}`],
    ['ports', ports],
    ['http', status.http],
    ['s3', status.s3 && `${status.s3.url}, ${status.s3.failed} of ${status.s3.requests} requests failed`],
    ['process', `${status.pid}, version ${status.version}`],
    ['up', timeText(status.uptimeMs)],
    ['disk', status.disk && diskText(status.disk)],
    ['faults', faultsText(status.faults)],
  ];
  return rows
    .flatMap(([label, value]) => {
      if (typeof value !== 'string') return [];
      const safe = sanitizeText(value);
      const shown = label === 'state' ? statusText(safe, grp.colours) : safe;
      return hanging(`${grp.colours.dim(label.padEnd(8))} `, shown, tableWidth(process.stdout));
    })
    .join('\n');
}

/** Returns `yes`, or `no` with the reasons, as in `no, kv: REASON; chat: REASON`. */
function readyText({ ready, notReady }: NodeStatusDocument): string {
  if (ready) return 'yes';
  return ['no', ...notReady.map(({ role, reason }) => `${role}: ${reason}`)].join('; ').replace('; ', ', ');
}

function diskText({ state, bytes, freeBytes, problem }: NonNullable<NodeStatusDocument['disk']>): string {
  const space = `${bytesText(freeBytes)} of ${bytesText(bytes)} free`;
  return state === 'ok' ? space : `${state}: ${problem ?? ''} (${space})`;
}

/** Lists the network faults that the node simulates. A setting of 0 or an empty list means that the fault is off. */
function faultsText(faults: NodeStatusDocument['faults']): string {
  const active = Object.entries(faults).filter(([, value]) => (Array.isArray(value) ? value.length > 0 : value !== 0));
  return active.length === 0 ? 'none' : active.map(([name, value]) => `${name} ${JSON.stringify(value)}`).join(', ');
}

/** The fault settings that `node faults --clear` sends. */
const noFaults = { loss: 0, lossIncoming: 0, duplicate: 0, delayMs: 0, delayJitterMs: 0, block: [] };

export const nodeCommands = {
  'node:api': buildCommand(nodeApi.api, { oneNode: false }),
  'node:ca': NodeCa,
  'node:start': NodeStart,
  'node:status': NodeStatus,
  ...departureCommands,
  'node:stop': command(GrpCommand, {
    summary: nodeApi.stop.summary,
    description:
      'The node leaves the cluster first. The command waits until the node no longer responds, for up to --timeout (default: 15s).',
    examples: {
      'Stop the node at the default port': 'grp node stop',
      'Stop another node': 'grp node stop --node http://127.0.0.1:7961',
      'Stop without telling the other nodes, as in a crash': 'grp node stop --no-leave',
    },
    flags: {
      leave: Flags.boolean({ description: 'tell the other nodes before stopping', default: true, allowNo: true }),
    },
    oneNode: true,
    shared: { sets: ['leave'] },
    async run({ flags }) {
      const timeoutMs = flags.timeout ?? 15_000;
      const client = await this.client(flags);
      const { name, id } = await nodeStatus(client);
      await client.ask(nodeApi.stop, { leave: flags.leave });
      await waitUntilStopped(client, id, timeoutMs);
      return this.show(
        document('grp.node.stop/1', { name, id, leave: flags.leave, state: 'stopped' }),
        () => `${name} has stopped.`,
      );
    },
  }),
  'node:faults': command(GrpCommand, {
    summary: 'Show, change or clear the network faults that a node simulates',
    description: 'Use this for testing. The faults last until you clear them or the node stops.',
    examples: {
      'Show the current faults': 'grp node faults',
      'Drop a tenth of the outgoing datagrams': 'grp node faults --loss 10%',
      'Clear all faults': 'grp node faults --clear',
    },
    flags: { loss: share('drop this fraction of outgoing datagrams'), clear: toggle('clear all faults') },
    oneNode: ({ flags }) => anyGiven(flags.loss, flags.clear),
    shared: { sets: ['loss', 'clear'] },
    async run({ flags }) {
      const { loss, clear } = flags;
      const client = await this.client(flags);
      const change = { ...(clear && noFaults), ...(loss !== undefined && { loss }) };
      const isRead = Object.keys(change).length === 0;
      const response = await (isRead ? client.ask(nodeApi.faults, {}) : client.ask(nodeApi.changeFaults, change));
      const { schema: _schema, ...faults } = response;
      return this.show(response, () => `faults: ${faultsText(faults)}`);
    },
  }),
  'node:events': command(GrpCommand, {
    summary: 'Show the events of a node until Ctrl-C',
    description:
      'Prints one line per event. With --json, each line is a JSON document. Exits with code 5 if the node stops.',
    examples: {
      'Show all events': 'grp node events',
      'Show only members that fail or leave, as JSON': 'grp node events --kinds down,leave --json',
      'Wait up to a minute for the next event': 'grp node events --count 1 --duration 1m',
    },
    flags: {
      kinds: list('show only events of these roles or types: swim, join, down, leave, update, user-event, …', 'KIND'),
      count: whole('stop after this many events', 1, 1_000_000_000),
      duration: duration('stop after this long'),
    },
    oneNode: false,
    onlyPrints: true,
    shared: { sets: ['count', 'duration'], selects: ['kinds'] },
    async run({ flags }) {
      await this.follow(flags, flags.kinds ?? []);
    },
  }),
};

/**
 * Waits until the node with this `id` no longer responds. A response with a different id also ends the wait, because
 * the node has then stopped and been restarted.
 * @throws GrpError CLI_NODE_TIMEOUT
 */
async function waitUntilStopped(client: NodeClient, id: string, timeoutMs: number): Promise<void> {
  const hasStopped = async (): Promise<boolean> => (await nodeStatus(client).catch(() => undefined))?.id !== id;
  if (!(await waitFor(hasStopped, { timeoutMs, everyMs: 50 }))) {
    throw cliError('CLI_NODE_TIMEOUT', { context: { url: client.url, timeoutMs } });
  }
}
