// Fetches the state of a whole cluster with one request, for commands such as `grp top`. The node that is asked
// collects the "documents" (JSON responses of the HTTP API) of all nodes.
import { GrpError } from '@grp/core';
import {
  clusterApi,
  type BandwidthDocument,
  type gmsApi,
  type MembersDocument,
  type RaftStatusDocument,
  type ViewDocument,
} from '@grp/node/api';
import type { NodeClient, ResponseOf } from './http-client.ts';
import type { NodeStatusDocument } from './node-status.ts';

/**
 * The documents of one node. A node has only the documents of the roles that it runs, so the route's definition leaves
 * them untyped, and the types are added here.
 */
export interface NodeDocuments {
  readonly 'node.status'?: NodeStatusDocument;
  readonly 'swim.members'?: MembersDocument;
  readonly 'swim.bandwidth'?: BandwidthDocument;
  readonly 'gms.view'?: ViewDocument;
  readonly 'gms.workers'?: ResponseOf<typeof gmsApi.workers>;
  readonly [status: `raft.status ${string}`]: RaftStatusDocument | undefined;
}

type Reported = ResponseOf<typeof clusterApi.nodes>['nodes'][number];

/** The response to `clusterApi.nodes`. It lists all nodes of the cluster, starting with the node that was asked. */
export interface NodesDocument {
  readonly nodes: readonly (Omit<Reported, 'documents'> & { readonly documents: NodeDocuments })[];
}

/** @throws GrpError as `NodeClient.get` */
export async function clusterNodes(client: NodeClient, signal?: AbortSignal): Promise<NodesDocument> {
  try {
    return (await client.ask(clusterApi.nodes, {}, signal && { signal })) as NodesDocument;
  } catch (cause) {
    if (!(cause instanceof GrpError) || cause.code !== 'NODE_ROUTE_UNKNOWN') throw cause;
    const { code, kind, message, context } = cause;
    const hint = 'If your program assembles this node with createHost, add the role webConsole of @grp/console-server.';
    throw new GrpError({ code, kind, message, context, hint, cause });
  }
}
