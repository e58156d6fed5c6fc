// The routes that every node with an HTTP API has, whatever its roles: status, stopping, retiring, forgetting and
// simulated faults. They are declared as a table, so that the server (host-routes.ts) and the command line work from
// the same paths, parameters and help texts. Each `answer` runs on the server, and gets a `NodeHandle`.

// This empty import lets the generated .d.ts file name the type of the verdict that `checkStop` returns.
// oxlint-disable-next-line import/no-empty-named-blocks, unicorn/require-module-specifiers -- see above
import type {} from '@grp/core/internal';
import type { ClusterAuthority, HostStatus, TokenRight } from '@grp/host';
import {
  asDocument,
  get,
  httpError,
  number,
  optional,
  post,
  text,
  texts,
  toggle,
  whole,
  type Registry,
} from '@grp/host/api';
import type { FaultSet } from '@grp/host/internal';
import type { Departure } from '@grp/host/internal/raft';
import type { FastifyRequest } from 'fastify';

const timeoutMs = whole('', 0, 120_000);
const name = optional(text('name of the node (default: the node that receives the request)', 256));
const delay = number(0, 60_000);
const probability = number(0, 1);

/** The routes below `/v1/node/`, and `/v1/swim/leave`, which is here because it stops the whole node. */
export const hostApi = {
  status: get('/v1/node/status', {
    summary: 'Show the state of a node, and why it is not ready',
    right: 'metrics',
    answer: (node: NodeHandle) => asDocument('node.status', node.status()),
  }),
  api: get('/v1/node/api', {
    summary: "List the routes of a node's HTTP API and their parameters",
    right: 'metrics',
    description:
      "A GET takes its parameters in the query string, and a POST takes them in a JSON object. Parameters with a question mark are optional. With --json, the output includes the JSON Schema of each route's parameters.",
    examples: {
      'List the routes of the first local node': 'grp node api',
      'Include the schemas, for a program': 'grp node api --node n2 --json',
    },
    answer: (node: NodeHandle) => asDocument('node.routes', { routes: node.routes() }),
    text: ({ routes }, { table }) =>
      table(routes, [
        { title: 'METHOD', text: ({ method }) => method },
        { title: 'PATH', text: ({ path }) => path },
        { title: 'TAKES', text: ({ takes }) => takenText(takes) },
        { title: 'WHAT IT DOES', text: ({ summary }) => summary ?? '' },
      ]),
  }),
  ca: get('/v1/node/ca', {
    summary: 'Print the certificate authority that clients of the cluster trust',
    right: 'metrics',
    description:
      'The nodes derive this authority from the cluster key, and it signs their certificates. It is not secret. Give it to programs such as curl, etcdctl, S3 clients and Prometheus. During a rotation, there is one authority for each installed key.',
    examples: {
      'Save it, for curl --cacert ca.pem': 'grp node ca > ca.pem',
      'From another host, with the fingerprints': 'grp node ca --node server1 --key-file cluster.key --json',
    },
    answer(node: NodeHandle) {
      const authorities = node.authorities();
      if (authorities.length === 0) throw httpError('NODE_KEY_NONE');
      return asDocument('node.ca', { authorities });
    },
    text: ({ authorities }) => authorities.map(({ certificate }) => certificate.trim()).join('\n'),
  }),
  stop: post('/v1/node/stop', {
    summary: 'Stop a node gracefully',
    logs: ['leave'],
    flags: { leave: toggle(''), timeoutMs },
    status: 202,
    answer: (node: NodeHandle, { leave = true, ...rest }) => {
      node.stop({ leave, ...rest });
      return asDocument('node.stopping', { state: 'stopping', leave });
    },
  }),
  checkStop: get('/v1/node/check-stop', {
    summary: 'Check whether it is safe to stop a node or discard its disk',
    right: 'metrics',
    flags: { name },
    waitMs: 15_000,
    answer: async (node: NodeHandle, input) => (await node.departure()).check(input.name),
  }),
  retire: post('/v1/node/retire', {
    summary: "Move a node's Raft votes and stored files to other nodes",
    logs: ['name', 'cancel'],
    flags: { name, cancel: toggle('cancel the retirement, so that the node can vote and store files again') },
    waitMs: 15_000,
    answer: async (node: NodeHandle, input) => (await node.departure()).retire(input),
  }),
  forget: post('/v1/node/forget', {
    summary: 'Remove a dead node from every list and group',
    logs: ['name', 'declareDead'],
    args: { name: text('name of the node', 256) },
    flags: {
      declareDead: toggle(
        'let a blocked multicast group continue without the node; causes a split brain if the node is still running',
      ),
    },
    waitMs: 30_000,
    answer: async (node: NodeHandle, input) =>
      (await node.departure()).forget(input.name, { isDeclaredDead: input.declareDead }),
  }),
  leave: post('/v1/swim/leave', {
    summary: 'Make a node leave the cluster and stop',
    logs: [],
    flags: { timeoutMs },
    status: 202,
    answer: (node: NodeHandle, input) => {
      node.stop({ ...input, leave: true });
      return asDocument('swim.leave', { state: 'stopping' });
    },
  }),
  faults: get('/v1/node/faults', {
    summary: 'Show the faults that this node simulates in its own network',
    right: 'metrics',
    answer: ({ faults }: NodeHandle) => asDocument('node.faults', faults.get()),
  }),
  changeFaults: post('/v1/node/faults', {
    summary: 'Let this node lose, delay or repeat datagrams, or ignore addresses (changes only the given faults)',
    flags: {
      loss: probability,
      lossIncoming: probability,
      delayMs: delay,
      delayJitterMs: delay,
      duplicate: probability,
      block: texts('', 'H:P', 1_024),
    },
    answer: ({ faults }: NodeHandle, change) => {
      faults.set(change);
      return asDocument('node.faults', faults.get());
    },
  }),
};

/** Lists the parameters of a route, with a question mark after optional ones: `id, group?`. */
function takenText({ properties = {}, required = [] }: RequestSchema = {}): string {
  return Object.keys(properties)
    .map((name) => (required.includes(name) ? name : `${name}?`))
    .join(', ');
}

/** The JSON Schema of a route's parameters. */
export interface RequestSchema {
  readonly properties?: Readonly<Record<string, object>>;
  readonly required?: readonly string[];
}

/** Describes one route of the HTTP API, as `GET /v1` lists it. */
export interface RouteFacts {
  readonly method: string;
  readonly path: string;
  readonly summary: string | undefined;
  readonly takes: RequestSchema | undefined;
  /** The minimum right that a token needs, or null if no token is needed. */
  readonly right?: TokenRight | null;
}

/** The functions of a node that the routes use. */
export interface NodeHandle {
  status(): HostStatus;
  /** Starts to stop the node. The response is sent before the HTTP server closes. */
  stop(options: { readonly leave: boolean; readonly timeoutMs?: number }): void;
  departure(): Promise<Departure>;
  readonly faults: FaultSet;
  readonly registry: Pick<Registry, 'contentType' | 'metrics'>;
  readonly routes: () => readonly RouteFacts[];
  authorities(): readonly ClusterAuthority[];
  /** Whether `/metrics` needs no credentials, although the rest of the API does. */
  readonly hasOpenMetrics?: boolean;
  /** Whether this request may see why the node is not ready, in `/readyz?verbose`. */
  readonly isTrusted: (request: FastifyRequest) => boolean;
}
