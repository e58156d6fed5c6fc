// The texts of the page about the HTTP API that the routes themselves do not have.

export const introduction = `Every node has an HTTP API (REST with JSON), by default at \`http://127.0.0.1:7953\`. The commands of \`grp\` are its clients.
A node has the routes of its own roles, and \`GET /v1\` lists them. [Security](../security.md) says who may use the API.

- A \`GET\` takes its parameters in the query. A \`POST\` takes them as a JSON object, at least \`{}\`, and needs the header
  \`content-type: application/json\`. The node refuses unknown parameters. In the tables, \`?\` marks an optional one.
- Responses are JSON documents. Their field \`schema\` names the format, such as \`grp.swim.members/1\`. Later releases add
  fields, but change none.
- An error is \`{"error":{"code","message","hint"}}\`, and its [kind](errors.md#kinds-of-errors) decides the status. 401,
  405, 413, 415 and 429 have their usual meaning.`;

/** The sections of the page, by the word after `/v1/`. */
export const groups: Readonly<Record<string, { readonly heading: string; readonly text?: string }>> = {
  node: { heading: 'Node and health checks' },
  cluster: { heading: 'Cluster', text: 'The console uses these routes. Any node responds for the whole cluster.' },
  swim: { heading: 'Membership' },
  gms: { heading: 'Groups' },
  raft: {
    heading: 'Raft',
    text: '`group` is `raft`, `kv`, `chat` or `dfs-meta`. Only the leader changes a group; other servers respond with 409.',
  },
  kv: {
    heading: 'Key-value store',
    text: `Every server accepts all requests. They take and return the JSON form of the messages in \`kv.proto\`; bytes are base64.
In Node.js, use \`connectKv\` of [\`@grp/kv\`](../../packages/kv/README.md) instead.`,
  },
  jobs: { heading: 'Jobs' },
  dfs: {
    heading: 'Files',
    text: `\`If-Match\`, \`If-None-Match\`, \`If-Modified-Since\`, \`If-Unmodified-Since\`, \`If-Range\` and \`Range\` work as in RFC 9110. The
\`ETag\` is the SHA-256. If the condition of a change is not met, the status is 412. If another client has changed the file
during the upload, the status is 409; then send the file again.

A \`PUT\` must have the whole content as it is: \`Content-Range\`, \`Content-Encoding\` and forms are refused with status 400.
An upload that is slower than 500 bytes per second fails with status 408. The node compares the content of a \`GET\` with its
SHA-256, unless the client does this itself and sends \`grp-verify: frames\`. With the header \`grp-timeout-ms\`, a client says
how long it waits without progress. The node then answers with an error before this time is over.`,
  },
  chat: {
    heading: 'Chat',
    text: 'The `GET` routes need a session in the header `grp-chat-token`. Clients write over gRPC.',
  },
  tracker: { heading: 'Tracker' },
};

interface RouteNote {
  readonly summary?: string;
  /** Those that the route has no schema for. */
  readonly parameters?: readonly string[];
  /** The document of the response, if its name does not follow from the path. */
  readonly document?: string;
}

export const routeNotes: Readonly<Record<string, RouteNote>> = {
  'GET /v1': { summary: 'List the routes of this node.', document: 'node.routes' },
  'GET /livez': { summary: 'Liveness probe: 200 while the process responds. Needs no token.', document: 'node.livez' },
  'GET /readyz': {
    summary: 'Readiness probe: 200 or 503. Needs no token. With the token, `verbose` adds the reasons.',
    parameters: ['verbose?'],
    document: 'node.readyz',
  },
  'GET /metrics': { summary: 'The [metrics](metrics.md) in the text format of Prometheus.' },
  'GET /v1/events': {
    summary:
      'Follow the events of this node as server-sent events: `{at,noun,type,…}`. `kinds` selects them by `noun` or `type`. A slow client gets the event `dropped` with the number of lost events. `stopping` is the last event.',
  },
  'GET /v1/node/api': { document: 'node.routes' },
  'GET /v1/cluster/overview': { summary: 'Show the problems, nodes and services of the cluster.' },
  'GET /v1/cluster/nodes': { summary: 'Show the documents of all nodes.' },
  'GET /v1/cluster/events': { summary: 'Follow the events of all nodes as server-sent events.' },
  'GET /v1/cluster/history': { summary: 'Show the events, figures or log lines of the last hours.' },
  'GET /v1/cluster/recordings': { summary: 'Collect a part of the recordings of all nodes that run with `--record`.' },
  'GET /v1/cluster/self': { summary: 'For other nodes: the documents of this node.' },
  'GET /v1/cluster/self/events': { summary: 'For other nodes: the events of this node.' },
  'GET /v1/cluster/self/history': { summary: 'For other nodes: the history of this node.' },
  'GET /v1/cluster/self/recording': { summary: 'For other nodes: a part of the recording of this node.' },
  'GET /v1/gms/tail': { summary: 'Follow the delivered messages, one line of JSON for each.', document: '' },
  'GET /v1/raft/backup': {
    summary: 'Download a backup of a group. The response is the content of the file.',
    document: '',
  },
  'POST /v1/raft/map': { summary: 'Role `raft`: change the map at the leader, or read it at any server.' },
  'POST /v1/raft/add': { document: 'raft.status' },
  'POST /v1/raft/promote': { document: 'raft.status' },
  'POST /v1/raft/demote': { document: 'raft.status' },
  'POST /v1/raft/remove': { document: 'raft.status' },
  'POST /v1/raft/snapshot': { document: 'raft.status' },
  'GET /v1/kv/status': { summary: 'Show the revision, the size and the servers of the store.' },
  'POST /v1/kv/range': { summary: 'Read a key or a range of keys.', document: '' },
  'POST /v1/kv/put': { summary: 'Write a key.', document: '' },
  'POST /v1/kv/delete': { summary: 'Delete a key or a range of keys.', document: '' },
  'POST /v1/kv/txn': { summary: 'Run a transaction.', document: '' },
  'POST /v1/kv/compact': { summary: 'Discard the history before a revision.', document: '' },
  'POST /v1/kv/lease-grant': { summary: 'Create a lease.', document: '' },
  'POST /v1/kv/lease-revoke': { summary: 'End a lease, and delete its keys.', document: '' },
  'POST /v1/kv/lease-keep-alive': { summary: 'Renew a lease.', document: '' },
  'POST /v1/kv/lease-time-to-live': { summary: 'Show the remaining time of a lease.', document: '' },
  'POST /v1/kv/leases': { summary: 'List the leases.', document: '' },
  'POST /v1/kv/batch': { summary: 'For `connectKv`: several encoded commands at once.', document: '' },
  'POST /v1/kv/watch': {
    summary: 'Follow changes: one JSON document on each line, and `{}` when nothing has changed for a while.',
    document: '',
  },
  'GET /v1/jobs': { summary: 'List the scheduled jobs.', document: 'job.ls' },
  'GET /v1/jobs/NAME': { summary: 'Show the last runs of a job.', document: 'job.runs' },
  'POST /v1/jobs/NAME/run': { summary: 'Run a job now.', document: 'job.change' },
  'POST /v1/jobs/NAME/pause': { summary: 'Pause a job on all hosts.', document: 'job.change' },
  'POST /v1/jobs/NAME/resume': { summary: 'Resume a paused job.', document: 'job.change' },
  'GET /v1/dfs/files/NAME': { summary: 'Download a file. `HEAD` returns only its headers.' },
  'PUT /v1/dfs/files/NAME': { summary: 'Upload a new version of a file.', document: 'dfs.put' },
  'DELETE /v1/dfs/files/NAME': { summary: 'Delete a file.', document: 'dfs.rm' },
  'GET /v1/dfs/inventory': { summary: 'List all versions of all files.' },
  'GET /v1/dfs/backup': { summary: 'Download a backup of all files at one instant.', document: '' },
  'POST /v1/dfs/restore-lookup': { summary: 'For `grp dfs restore`: list the versions of up to 1,000 files.' },
  'POST /v1/dfs/restore-position': { summary: "For `grp dfs restore`: move the store's position beyond a backup's." },
  'PUT /v1/dfs/restore-batch': { summary: 'For `grp dfs restore`: store versions with their old numbers.' },
  'POST /v1/dfs/restore-verify': {
    summary: 'For `grp dfs restore`: find the unreadable ones of up to 1,000 versions.',
  },
  'PUT /v1/dfs/restore-replicas': { summary: 'For `grp dfs restore`: store replicas of existing versions.' },
  'GET /v1/chat/history': {
    summary: 'Read the messages of a room.',
    parameters: ['room', 'from?', 'limit?', 'local?'],
  },
  'GET /v1/chat/rooms': { summary: 'List rooms. To get more, pass `next` as `from`.', parameters: ['limit?', 'from?'] },
  'GET /v1/chat/unread': { summary: 'List the rooms with unread messages.', parameters: ['limit?', 'from?'] },
  'GET /v1/chat/users': { summary: 'List accounts.', parameters: ['pattern?', 'after?'] },
  'POST /v1/chat/password': { summary: 'For operators: set the password of an account.' },
  'POST /v1/chat/create-account': { summary: 'For operators: create an account without an invitation.' },
  'POST /v1/chat/close-account': { summary: 'For operators: close an account.' },
  'POST /v1/chat/close-room': { summary: 'For operators: delete a room with its messages.' },
  'GET /v1/chat/retention': { summary: 'For operators: after how many days messages are forgotten; 0: never.' },
  'POST /v1/chat/retention': { summary: 'For operators: set the retention of a room, or of all rooms.' },
};
