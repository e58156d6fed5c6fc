// The status of a node, which commands of all topics ask for.
import type { nodeApi } from '@grp/node/api';
import type { NodeClient, ResponseOf } from './http-client.ts';

type Status = ResponseOf<typeof nodeApi.status>;
type NewerFields = 'notReady' | 'disk';

/** The response to `nodeApi.status`. Earlier versions do not send all fields. */
export type NodeStatusDocument = Omit<Status, NewerFields> & Partial<Pick<Status, NewerFields>>;

/** @throws GrpError as `NodeClient.get` */
export async function nodeStatus(client: NodeClient, signal?: AbortSignal): Promise<NodeStatusDocument> {
  // `nodeApi` would load the tables of all roles. Its entry is that of the host, with the fields that the roles add.
  const { hostApi } = await import('@grp/http-server/api');
  return (await client.ask(hostApi.status, {}, signal && { signal })) as Status;
}
