// Declares the flags of `grp node start`. `grp cluster up` uses the subset `nodeFlags` too. The flags of the built-in
// roles come from roles/flags.ts, and index.ts converts the values to the options of a node.
//
// A new flag may also belong in one of the lists of names below. docs/ARCHITECTURE.md has the steps for adding a flag.
import type { FlagName } from '../../frame/base.ts';
import { choice, duration, inGroup, list, share, text, toggle, verbatim, whole } from '../../frame/flags.ts';
import { builtInRoleFlags } from '../../roles/flags.ts';

/** The flags that `node start` and `cluster up` have in common, apart from those of the individual roles. */
export const nodeFlags = {
  role: list(
    'services to run, separated by commas: swim (default), gms, tracker, raft, chat, dfs, kv, or a custom role (./FILE.js or a package)',
    'ROLE',
  ),
  preset: choice('kind of network, which sets the timeouts for membership and elections (default: lan)', [
    'local',
    'lan',
    'wan',
  ]),
  label: text('label of the cluster; nodes with different labels ignore each other', 'LABEL'),
  expect: whole(
    'how many nodes must be running before they create a new Raft or multicast group (default: 1)',
    1,
    1_000,
  ),
  'log-format': choice('format of the log (default: pretty)', ['pretty', 'json']),
  ...inGroup('security', {
    'key-file': verbatim(
      'file with the cluster key, from "grp keygen"; encrypts the traffic and keeps strangers out; required beyond loopback',
      'FILE',
    ),
  }),
  ...inGroup('fault injection', {
    loss: share('for tests: drop this fraction of outgoing datagrams'),
    delay: duration('for tests: delay outgoing datagrams'),
    dup: share('for tests: send this fraction of datagrams twice'),
    seed: whole(
      'for tests: random seed that decides which datagrams are dropped, delayed or duplicated',
      0,
      Number.MAX_SAFE_INTEGER,
    ),
  }),
};

/**
 * The flags, from `nodeFlags` and from the roles, that both commands also take from a `GRP_*` environment variable or
 * from the file that `GRP_CONFIG` names (see `Traits.shared`). index.ts lists further such flags for `node start`.
 */
export const sharedNodeFlags = [
  'role',
  'preset',
  'label',
  'expect',
  'log-format',
  'key-file',
  'loss',
  'delay',
  'dup',
  'seed',
  'tag',
  'group',
  'delivery',
  'quorum',
  'chat-invited-only',
  'chat-open-registration',
  'dfs-replicas',
  'dfs-voters',
  'dfs-reads',
  'kv-clock-revisions',
] as const;

/** All flags of `node start`. */
export const startFlags = {
  ...nodeFlags,
  name: text(
    'unique node name, made of letters, digits, dots and hyphens (default: host and port of its first role); alias: --id',
    'NAME',
    {
      aliases: ['id'],
    },
  ),
  bind: text('address and base port to listen on; port 0 picks free ports (default: 127.0.0.1:7946)', 'H:P'),
  port: whole(
    'base port, as in --bind (chat uses this port + 5). If --cluster-config lists this server, give its chat port from that file instead',
    0,
    65_535,
  ),
  advertise: text(
    'address at which others reach this node, if it differs from --bind; its port is the advertised base port',
    'H:P',
  ),
  join: list('addresses or DNS names of existing members (seeds), separated by commas', 'H:P'),
  http: text('address of the HTTP API (default: 127.0.0.1, base port + 7)', 'H:P'),
  'data-dir': verbatim('directory for the data of the node (default: none, so nothing is stored on disk)', 'DIR'),
  'cluster-config': verbatim(
    'file that lists the initial servers; --name says which one this is. The alias --config-file also makes chat the default role',
    'FILE',
    { aliases: ['config-file'] },
  ),
  priority: whole('in Raft groups, the server with the highest priority becomes the leader', 0, 1_000_000),
  'never-vote': toggle('in Raft groups, keep a replica of the data, but never vote'),
  'start-command': text(
    'command to suggest when a node is down, with {name} for its name (default: the systemd or Kubernetes command)',
    'COMMAND',
  ),
  'log-file': verbatim(
    'append the log to this file (mode 600) instead of stderr; add --log-format json to include dates',
    'FILE',
  ),
  'log-level': choice('lowest level that is logged (default: info)', ['debug', 'info', 'warn', 'error']),
  'ready-file': verbatim('write {pid,name,http,ports} to this file once the node has started and joined', 'FILE'),
  record: verbatim('record what the node does in this file, for "lab replay" and "lab export"', 'FILE'),
  ...inGroup('security', {
    insecure: toggle('let other hosts connect without a key or TLS; only for trusted networks, and during an upgrade'),
    'token-file': verbatim('file with the tokens that clients without the cluster key may use (mode 600)', 'FILE'),
    'tls-name': list('further DNS names or addresses for the certificate that the node derives from its key', 'NAME'),
    allow: list(
      'networks that may reach the node-to-node and tracker ports; does not affect client ports (default: all)',
      'CIDR',
    ),
    'allow-clients': list(
      'networks that may reach the client ports; loopback is always allowed (default: all)',
      'CIDR',
    ),
    'tls-cert': verbatim(
      'TLS certificate for all client ports, in PEM, instead of the one derived from the key; browsers need this',
      'FILE',
    ),
    'tls-key': verbatim('private key of --tls-cert, in PEM (mode 600)', 'FILE'),
    'tls-client-ca': verbatim('require client certificates signed by this CA (mTLS), in PEM', 'FILE'),
    'tls-trust': verbatim('CA that this node trusts when it connects to other nodes, in PEM', 'FILE'),
  }),
  ...builtInRoleFlags(),
  ...inGroup('role kv', {
    jobs: verbatim('file of scheduled jobs, each of which runs on one node at a time (adds the role kv)', 'FILE'),
    'shutdown-wait': duration('with --jobs: how long running jobs may continue after SIGTERM (default: 0s)'),
  }),
};

type StartFlag = FlagName<typeof startFlags>;

/**
 * The flags that should have the same value on all nodes of a cluster. The first screen (first-screen.ts) copies them
 * into the command that it suggests for starting another node.
 */
export const clusterWideFlags: readonly StartFlag[] = [
  'role',
  'expect',
  'label',
  'preset',
  'key-file',
  'group',
  'delivery',
  'quorum',
  'chat-invited-only',
  'chat-open-registration',
  'dfs-replicas',
  'dfs-voters',
  'dfs-reads',
  'kv-clock-revisions',
  'jobs',
];

/**
 * The security flags, which the suggested command repeats as well. Any node can serve all the data, so a single node
 * that is started without them would expose the whole cluster.
 */
export const securityFlags: readonly StartFlag[] = [
  'insecure',
  'allow',
  'allow-clients',
  'token-file',
  'tls-cert',
  'tls-key',
  'tls-client-ca',
  'tls-trust',
  'tls-name',
];
