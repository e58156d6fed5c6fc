// The hand-written parts of docs/reference/routes.md. routes.ts combines them with what a node reports about its
// routes.

export const introduction = `Every node has an HTTP API (REST with JSON), by default at \`http://127.0.0.1:7953\`. The commands of \`grp\` are its clients.
A node has the routes of its own roles, and \`GET /v1\` lists them. [Security](../security.md) says who may use the API.

- A \`GET\` takes its parameters in the query. A \`POST\` takes them as a JSON object, at least \`{}\`, and needs the header
  \`content-type: application/json\`. The node refuses unknown parameters. In the tables, \`?\` marks an optional one.
- Responses are JSON documents. Their field \`schema\` names the format, such as \`grp.swim.members/1\`. Later releases add
  fields, but change none.
- An error is \`{"error":{"code","message","hint"}}\`, and its [kind](errors.md#kinds-of-errors) decides the status. 401,
  405, 413, 415 and 429 have their usual meaning.`;

/** The page's sections, in order, keyed by the path segment after `/v1/`. */
export const groups: Readonly<Record<string, { readonly heading: string; readonly text?: string }>> = {
  node: {
    heading: 'Node and health checks',
    text: `[Metrics](metrics.md) have their own page. An event is \`{at,noun,type,…}\`, and \`kinds\` selects by \`noun\` or \`type\`. A slow
client gets the event \`dropped\` with the number of lost events. \`stopping\` is the last event.

A node with a cluster key also has \`GET /v1/node/key-file\`, with which the \`grp\` command finds the key. It answers only on
loopback, and needs no credential.`,
  },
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
  /** Parameters that are missing from the route's schema. A trailing `?` marks an optional parameter. */
  readonly parameters?: readonly string[];
  /**
   * The name of the JSON document that the route returns, such as `raft.status` for the schema `grp.raft.status/1`. By
   * default, the name is derived from the path. An empty string means that the route returns no such document.
   */
  readonly document?: string;
}

/**
 * Corrections for the routes whose parameters or response cannot be derived, keyed by the request as the page shows it.
 */
export const routeNotes: Readonly<Record<string, RouteNote>> = {
  'GET /v1': { document: 'node.routes' },
  'GET /livez': { document: 'node.livez' },
  'GET /readyz': { parameters: ['verbose?'], document: 'node.readyz' },
  'GET /v1/node/api': { document: 'node.routes' },
  'GET /v1/gms/tail': { document: '' },
  'GET /v1/raft/backup': { document: '' },
  'POST /v1/raft/add': { document: 'raft.status' },
  'POST /v1/raft/promote': { document: 'raft.status' },
  'POST /v1/raft/demote': { document: 'raft.status' },
  'POST /v1/raft/remove': { document: 'raft.status' },
  'POST /v1/raft/snapshot': { document: 'raft.status' },
  'GET /v1/jobs': { document: 'job.ls' },
  'GET /v1/jobs/NAME': { document: 'job.runs' },
  'POST /v1/jobs/NAME/run': { document: 'job.change' },
  'POST /v1/jobs/NAME/pause': { document: 'job.change' },
  'POST /v1/jobs/NAME/resume': { document: 'job.change' },
  'PUT /v1/dfs/files/NAME': { document: 'dfs.put' },
  'DELETE /v1/dfs/files/NAME': { document: 'dfs.rm' },
  'GET /v1/dfs/backup': { document: '' },
};
