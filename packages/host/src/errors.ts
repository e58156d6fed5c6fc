// The error codes of a host and its roles. A host is the process that runs one node of a cluster, and a "role" is a
// service that it runs, such as `swim`, `raft` or `kv`. (In the messages, "host" means a machine.)
//
// Each table becomes a function that creates a `GrpError` from a code. A placeholder such as `$role` in a message or
// hint is filled in from the error's `context`. Programs match on the codes, so the codes must stay stable. The `kind`
// determines the exit code of the command line and the HTTP status. `traits` tell a client whether a retry may help,
// and whether the request may have been executed.
import { defineErrors } from '@grp/core';
import { sharedTraits } from '@grp/core/internal';

/** Creates an error of a host or of one of its roles. */
export const nodeError = defineErrors({
  // Roles.
  NODE_ROLES_EMPTY: { kind: 'usage', message: 'A node needs at least one role.', hint: 'Try --role swim.' },
  NODE_ROLE_UNKNOWN: { kind: 'usage', message: 'There is no role $role.', hint: 'Available roles: $available.' },
  NODE_ROLE_UNAVAILABLE: {
    kind: 'usage',
    message: 'The $role is a program for people, and no role of a node.',
    hint: 'Start a tracker with "grp node start --role tracker". Then each person runs "grp messenger".',
  },
  NODE_ROLE_INVALID: {
    kind: 'usage',
    message: 'The role $role cannot be used: $problem.',
    hint: 'The README of @grp/host shows how to write a role.',
  },
  NODE_COMMAND_REFUSED: {
    kind: 'conflict',
    message: 'The role $role has refused the command: $problem.',
  },
  NODE_LIMITS_DIFFER: {
    kind: 'failure',
    message: 'This server has applied entries of the Raft group $group with other limits than the leader: $difference.',
    hint: 'Start it again: it then applies them with the limits of the leader. If it had other limits for a long time, replace it by a server with an empty directory.',
  },
  NODE_LIMITS_INVALID: {
    kind: 'failure',
    message: 'The limits of the replicated state cannot be used: $problem.',
    hint: 'Run the same release as the other servers, and start this one again.',
  },

  // Options, and the files that they name.
  NODE_WEB_PROXY_MISSING: {
    kind: 'usage',
    message: 'The web page at $host would take every host for its proxy.',
    hint: "Name the proxy's address with --web-proxy, or webProxies in a program. For a proxy on this host, let the page listen on 127.0.0.1.",
  },
  NODE_WEB_PLAIN: {
    kind: 'usage',
    message: 'The web page at $host would receive passwords from other hosts without encryption.',
    hint: 'Set --tls-cert and --tls-key, or --web-behind-proxy if a proxy in front of the page uses TLS.',
  },
  NODE_OPTION_INVALID: { kind: 'usage', message: '$option: $problem.' },
  NODE_TOKEN_NEEDED: {
    kind: 'usage',
    message: 'Other hosts can reach the HTTP API on $host, so it needs a cluster key, a token or client certificates.',
    hint: 'Create a key with "grp keygen cluster.key", copy it to every host, and pass --key-file. Or set --token-file or --tls-client-ca, or listen on 127.0.0.1.',
  },
  NODE_FILE_UNREADABLE: { kind: 'not-found', message: 'Cannot read $file: $problem.', hint: 'Check the path.' },
  NODE_FILE_PERMISSIONS: {
    kind: 'denied',
    message: '$file contains a secret, but other users can read or write it (mode $mode).',
    hint: 'Run: chmod 600 $file',
  },
  NODE_KEY_INVALID: {
    kind: 'usage',
    message: 'Line $line of $file is not a key: it needs 16, 24 or 32 bytes in base64 or hex.',
    hint: 'Correct that line. This prints a new key: head -c 32 /dev/urandom | base64',
  },
  NODE_TOKEN_INVALID: {
    kind: 'usage',
    message: 'The token file $file is invalid: $problem.',
    hint: 'Each line is TOKEN [name=NAME] [right=all|write|read|metrics]. A line that starts with # is a comment, so replace a token that starts with #. This prints a new token: head -c 32 /dev/urandom | base64',
  },
  NODE_TLS_INVALID: {
    kind: 'usage',
    message: 'The TLS files are invalid: $problem.',
    hint: 'Use PEM files, and the private key that belongs to the certificate.',
  },

  // Network addresses.
  NODE_PORT_IN_USE: {
    kind: 'conflict',
    message: 'The HTTP address $address is in use.',
    hint: 'Another program may use it. Choose another address for --http, --web or --s3, or port 0 for a free port.',
  },
  NODE_ADDRESS_UNUSABLE: {
    kind: 'usage',
    message: 'HTTP cannot listen on $address: $problem.',
    hint: 'Use an address of this host and a port above 1023.',
  },
  NODE_BIND_NEEDED: {
    kind: 'unreachable',
    message: 'This node listens only on loopback, so it cannot join a node on another host ($seeds).',
    hint: 'Add --bind $everywhere, or --bind with an address of this host. This opens its ports to the network: protect them with --key-file.',
  },
  NODE_ADDRESS_LOOPBACK: {
    kind: 'unreachable',
    message: '$name is a loopback address on this host, which has no address that the other nodes can reach.',
    hint: 'Connect this host to their network, or say which address they reach: --advertise ADDRESS:PORT.',
  },

  // The files that a node writes, and its data directory.
  NODE_LOG_UNWRITABLE: {
    kind: 'failure',
    message: 'The log file $file cannot be written: $problem.',
    hint: 'Use an existing directory in which this process can write.',
  },
  NODE_RECORD_UNWRITABLE: {
    kind: 'failure',
    message: 'The recording $file cannot be written: $problem.',
    hint: 'Use a directory in which this process can write.',
  },
  NODE_DATA_DIR_LOCKED: {
    kind: 'conflict',
    message: 'The data directory $folder is in use by process $pid on $host.',
    hint: 'Stop that process first, or use another directory.',
  },
  // A "fork" is a copy of a cluster's data that was made into a separate cluster. Its "label" keeps the two apart.
  NODE_LABEL_OF_FORK: {
    kind: 'conflict',
    message: 'The data directory $folder was forked for the label $label, which this node does not have.',
    hint: 'Add --label $label, so that the node cannot join the original cluster. To change the label, run "grp raft fork" again on each copy.',
  },
  NODE_RESTORE_INTERRUPTED: {
    kind: 'failure',
    message: 'A restore into $folder was interrupted, so this node does not have the data of the backup.',
    hint: 'Run the same restore command again. To start without the backup instead, delete $drafts.',
  },
  NODE_DATA_DIR_UNUSABLE: {
    kind: 'failure',
    message: 'The data directory $folder cannot be used: $problem.',
    hint: 'This process must be able to write in it.',
  },
  NODE_DATA_FORBIDDEN: {
    kind: 'denied',
    message: 'This node runs as user $user and must not use $file, which belongs to $owner.',
    hint: 'This user must own the data directory.',
  },
  NODE_DATA_DIR_NEEDED: {
    kind: 'usage',
    message: 'The role $group needs a data directory.',
    hint: 'Set --data-dir (in a program: dataDir). Without it, a restarted server could cause data loss.',
  },

  // Managing the nodes of a cluster and its Raft groups.
  RAFT_GROUP_UNKNOWN: {
    kind: 'not-found',
    message: 'This node does not belong to the raft group $group.',
    hint: 'Its Raft groups: $groups.',
  },
  NODE_UNKNOWN: {
    kind: 'not-found',
    message: 'This cluster has no node $name.',
    hint: 'Its nodes are: $nodes.',
  },
  NODE_NOT_THIS_ONE: {
    kind: 'usage',
    message: 'Only $name itself can retire, and this node is $self.',
    hint: 'Run the command on the host of $name, or give its HTTP address with --node and its token with --token-file.',
  },
  NODE_STILL_RUNS: {
    kind: 'conflict',
    message: 'The node $name still runs, or is not known to be down yet.',
    hint: 'To remove a node that runs, use "grp node retire" and then stop it.',
  },
  RAFT_LOG_NONE: {
    kind: 'not-found',
    message: '$folder contains no raft log$group.',
    hint: 'Use the data directory of a node with the role raft, kv, chat or dfs. Raft groups in this directory: $groups.',
  },

  // Starting and stopping.
  NODE_NOT_READY: {
    kind: 'unreachable',
    message: 'The node was not ready within $timeoutMs ms: $reasons.',
    hint: 'Start the other nodes, and check join and expect.',
  },
  NODE_FAILED: {
    kind: 'failure',
    message: 'The node failed: $problem.',
    hint: 'This is a bug in grp. The details are in the log.',
  },
  NODE_STOPPED: {
    kind: 'conflict',
    traits: sharedTraits.NODE_STOPPED,
    message: 'The node is stopping or has stopped.',
    hint: 'Start it again, or ask another node.',
  },
  // The same code as in `@grp/swim`, so that programs have to handle only one code for this problem.
  SWIM_NAME_TAKEN: {
    kind: 'conflict',
    message: 'A running member at $address already has the name $name.',
    hint: 'Give this node another name, or stop the other one first.',
  },
});

/**
 * Creates an error that only the HTTP API returns. Some of these errors get a more specific HTTP status than their kind
 * implies. See `httpStatusOf` in `@grp/http-server`.
 */
export const httpError = defineErrors({
  // Invalid requests.
  NODE_ROUTE_UNKNOWN: {
    kind: 'not-found',
    message: 'The HTTP API has no request $method $path.',
    hint: 'GET /v1 lists all requests.',
  },
  NODE_SEED_INVALID: {
    kind: 'usage',
    message: '$seed is not host:port.',
    hint: 'Examples: 10.0.0.1:7946, node.example:7946, [::1]:7946, srv:_swim._udp.example.',
  },
  NODE_ROLE_ABSENT: {
    kind: 'not-found',
    message: 'This node does not run the role $role.',
    hint: 'Use another node, or also start this one with --role $role.',
  },
  NODE_METHOD_WRONG: {
    kind: 'usage',
    message: '$path takes $allowed, not $method.',
    hint: 'GET reads, and POST changes something. GET /v1 lists all requests.',
  },
  NODE_REQUEST_INVALID: {
    kind: 'usage',
    message: 'The request is invalid: $problem.',
    hint: 'GET /v1 lists all requests and their parameters.',
  },
  NODE_BODY_INVALID: {
    kind: 'usage',
    message: 'The body is invalid: $problem.',
    hint: 'Send one JSON object with only the fields of this request. GET /v1 lists them.',
  },
  NODE_BODY_TOO_LARGE: {
    kind: 'usage',
    message: 'The body has more than $max bytes.',
    hint: 'Split the request, or raise the setting host.bodyBytesMax.',
  },
  NODE_RANGE_INVALID: {
    kind: 'usage',
    message: '$range is not a valid range: the file has $bytes bytes.',
    hint: 'Examples: bytes=0-99, bytes=100-, bytes=-100.',
  },
  NODE_MEDIA_TYPE: {
    kind: 'usage',
    message: 'The body must be JSON.',
    hint: 'Send the header content-type: application/json and at least {} as body.',
  },

  // Access control and web pages.
  NODE_HOST_REFUSED: {
    kind: 'denied',
    message: 'The Host header is not an address of this machine.',
    hint: 'Use 127.0.0.1, [::1] or localhost in the URL, or send a token of the node. This check protects the node from web pages.',
  },
  NODE_WEB_NOT_PROXY: {
    kind: 'denied',
    message: 'This port serves only the proxies of the web page, and $address is not one of them.',
    hint: "Open the page through its proxy. If this is the proxy's address, add it to the node's --web-proxy.",
  },
  NODE_ORIGIN_REFUSED: {
    kind: 'denied',
    message: 'The node refuses requests from web pages of other origins.',
    hint: 'Open the page of this node, or send the request from a program.',
  },
  NODE_PAGE_READ_ONLY: {
    kind: 'denied',
    message: 'Web pages can change something only on nodes with a token.',
    hint: 'Start the node with --token-file, and open the console with: grp console --token-file FILE',
  },
  NODE_BUCKET_DENIED: {
    kind: 'denied',
    message: 'The user $user does not have the right "$right" to the bucket $bucket.',
    hint: 'An operator gives rights with: grp dfs bucket NAME --allow USER=read|write|owner',
  },
  NODE_WEB_NO_CHAT: {
    kind: 'unreachable',
    message: 'This node knows no chat server yet, so nobody can log in.',
    hint: 'Start nodes with the role chat in the same cluster.',
  },
  NODE_CONSOLE_NONE: {
    kind: 'not-found',
    message: 'This node has no web page: the page was not built, or the node was started without it.',
    hint: 'In a clone of the repository, "grp console" builds it. The API is at /v1.',
  },
  NODE_TOKEN_REFUSED: {
    kind: 'denied',
    message: 'A valid bearer token is needed.',
    hint: "Send the header authorization: Bearer TOKEN, with the token from the node's token file.",
  },
  NODE_KEY_NEEDED: {
    kind: 'denied',
    message: 'This node serves only clients that have its cluster key.',
    hint: 'Pass --key-file to the command (in a program, the option keyFile). For other clients, such as curl, start the node with --token-file, and send a token. While you move clients to the key, run the node with GRP_INSECURE=1.',
  },
  NODE_TLS_NEEDED: {
    kind: 'denied',
    message: 'This node serves other hosts only over TLS.',
    hint: 'Pass --key-file to the command (in a program, the option keyFile). Other clients use https, and trust the certificate that "grp node ca" prints. While you move clients to the key, run the node with GRP_INSECURE=1.',
  },
  NODE_KEY_NONE: {
    kind: 'not-found',
    message: 'This node has no cluster key, so it has no certificate authority.',
    hint: 'Create a key with "grp keygen cluster.key", and start the node with --key-file.',
  },
  NODE_RIGHT_MISSING: {
    kind: 'denied',
    message: 'The token $name may not do this: it needs the right $right.',
    hint: "Use another token, or change its right in the node's token file.",
  },

  // Failures of the node.
  NODE_EVENTS_FULL: {
    kind: 'failure',
    message: 'The node already has $max event streams.',
    hint: 'Close one, or raise the setting host.eventClientsMax.',
  },
  NODE_INTERNAL: {
    kind: 'failure',
    message: 'The node failed to respond.',
    hint: 'Its log says why: node.http-failed.',
  },
});
