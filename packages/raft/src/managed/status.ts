import type { RaftStatus } from '../protocol/machine.ts';
import type { Raft } from '../server/api.ts';

/** The status of a server. Returns undefined while it starts or after it has stopped, also if `server` throws for that. */
export function statusOf(server: () => Pick<Raft, 'status'> | undefined): RaftStatus | undefined {
  try {
    return server()?.status();
  } catch {
    return undefined;
  }
}
