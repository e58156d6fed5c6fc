// Fetches the status of a node, which many commands need.
import type { nodeApi } from '@grp/node/api';
import type { NodeClient, ResponseOf } from './http-client.ts';

/** The response to `nodeApi.status`. */
export type NodeStatusDocument = ResponseOf<typeof nodeApi.status>;

/** @throws GrpError as `NodeClient.get` */
export async function nodeStatus(client: NodeClient, signal?: AbortSignal): Promise<NodeStatusDocument> {
  // Importing `nodeApi` would load the routes of all roles. `hostApi.status` is the same route, except that its type
  // lacks the fields that the roles add.
  const { hostApi } = await import('@grp/http-server/api');
  return (await client.ask(hostApi.status, {}, signal && { signal })) as NodeStatusDocument;
}
