// The documents of all nodes, which one node collects for the commands that look at a whole cluster.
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

/** The documents of one node. It has only those of the roles that it runs, so the table gives them no types. */
export interface NodeDocuments {
  readonly 'node.status'?: NodeStatusDocument;
  readonly 'swim.members'?: MembersDocument;
  readonly 'swim.bandwidth'?: BandwidthDocument;
  readonly 'gms.view'?: ViewDocument;
  readonly 'gms.workers'?: ResponseOf<typeof gmsApi.workers>;
  readonly [status: `raft.status ${string}`]: RaftStatusDocument | undefined;
}

type Reported = ResponseOf<typeof clusterApi.nodes>['nodes'][number];

/** The response to `clusterApi.nodes`: the whole cluster, starting with the asked node. */
export interface NodesDocument {
  readonly nodes: readonly (Omit<Reported, 'documents'> & { readonly documents: NodeDocuments })[];
}

/** @throws GrpError as `NodeClient.get` */
export function clusterNodes(client: NodeClient, signal?: AbortSignal): Promise<NodesDocument> {
  return client.ask(clusterApi.nodes, {}, signal && { signal }) as Promise<NodesDocument>;
}
