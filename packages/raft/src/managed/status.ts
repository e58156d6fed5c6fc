import type { RaftStatus } from '../protocol/machine.ts';
import type { Raft } from '../server/api.ts';

/** Returns a server's status, or undefined if it is starting or has stopped. Unlike `status()`, this never throws. */
export function statusOf(server: () => Pick<Raft, 'status'> | undefined): RaftStatus | undefined {
  try {
    return server()?.status();
  } catch {
    return undefined;
  }
}
