// The status of a node, which commands of all topics ask for.
import type { nodeApi } from '@grp/node/api';
import type { NodeClient, ResponseOf, WithOptional } from './http-client.ts';

type Status = ResponseOf<typeof nodeApi.status>;

/** The response to `nodeApi.status`. */
export type NodeStatusDocument = WithOptional<Status, 'notReady' | 'disk'>;

/** @throws GrpError as `NodeClient.get` */
export async function nodeStatus(client: NodeClient, signal?: AbortSignal): Promise<NodeStatusDocument> {
  // `nodeApi` would load the tables of all roles. Its entry is that of the host, with the fields that the roles add.
  const { hostApi } = await import('@grp/http-server/api');
  return (await client.ask(hostApi.status, {}, signal && { signal })) as Status;
}
