// The public interface of a host, which is the part of a node that runs its roles. lifecycle/create-host.ts creates a
// host, and lifecycle/host-handle.ts implements this interface.
import type { Closable, GrpError, Listenable, WaitOptions } from '@grp/core';
import type { NodeEventBody } from './http/events.ts';
import type { CommonOptions } from './options/options.ts';
import type { Role, ServiceOf } from './roles/role.ts';
import type { HostStatus } from './health/status.ts';

/** The options of a host. Only `roles` is required. Each role has its own options. */
export interface HostOptions extends CommonOptions {
  /** The roles that this node runs. A role that is missing but needed by another is added with its default options. */
  readonly roles: readonly Role[];
}

/** How a node stops. */
export interface StopOptions {
  /** Whether to tell the other nodes that this node leaves (default true). If false, they see the stop as a crash. */
  readonly leave?: boolean | undefined;
  /**
   * How long leaving the cluster may take (default: `leaveTimeoutMs` of `hostConfig`). Closing ports and files
   * afterwards takes additional time, up to two seconds for each step that hangs.
   */
  readonly timeoutMs?: number | undefined;
}

/** The events that a host emits. */
export type HostEvent =
  /** All roles are ready. */
  | { readonly type: 'ready' }
  /** The set of roles that are not ready has changed. */
  | {
      readonly type: 'not-ready';
      readonly reasons: readonly { readonly role: string; readonly code: string; readonly reason: string }[];
    }
  | { readonly type: 'stopping' }
  /** A role or a Raft group has published an event. `grp node events` shows the same events. */
  | { readonly type: 'published'; readonly event: NodeEventBody };

/** One node of a cluster, with its roles. */
export interface Host extends Listenable<HostEvent>, Closable {
  readonly name: string;
  /**
   * Returns the API that a role offers to the program, as in `host.service(kv)`. Returns undefined if this host does
   * not run the role.
   */
  readonly service: ServiceOf;
  status(): HostStatus;
  /**
   * Starts the roles, and resolves after the first attempt to join the cluster. If that attempt fails, the node keeps
   * trying in the background, and `ready` waits for the outcome. Further calls wait for the same start. A timeout or an
   * aborted signal ends only the wait, and the node keeps running.
   * @throws GrpError NODE_NOT_READY after `timeoutMs`; SWIM_NAME_TAKEN, NODE_STOPPED, or any other error that has
   * stopped the node
   */
  start(options?: WaitOptions): Promise<void>;
  /**
   * Resolves when the roles have started and a seed (an address in `join`) has responded. A node without seeds waits
   * only for its roles.
   * @throws GrpError the same errors as `start`
   */
  ready(options?: WaitOptions): Promise<void>;
  /**
   * Resolves when another node has responded, and no later than `ready`. This node then belongs to the cluster, even if
   * its roles are still waiting for more nodes. On a node without seeds, it resolves after the start.
   * @throws GrpError the same errors as `start`
   */
  joined(options?: WaitOptions): Promise<void>;
  /**
   * Reads the files named by `keyFile`, `tokenFile`, `tlsCert`, `tlsKey`, `tlsClientCa` and `tlsCa` again. If any of
   * them is invalid, the keys and certificates stay as they are, but a valid token file still takes effect. The cluster
   * keys are replaced only if the key file has changed since it was last read.
   * @throws GrpError the errors that `createHost` throws for these files
   */
  reload(): Promise<void>;
  /**
   * Leaves the cluster and closes everything, within a bounded time. It never rejects, and may be called at any time
   * and more than once.
   */
  close(): Promise<void>;
  /** Resolves when the node has stopped, with the error that stopped it or with undefined. Never rejects. */
  readonly closed: Promise<GrpError | undefined>;
  /**
   * Like `close`, but with options. A later call with `leave: false` cuts short a leave that is in progress. If the
   * options are invalid, the node still stops, and the call then rejects.
   */
  stop(options?: StopOptions): Promise<void>;
  /** `await using host = await createHost(…)` calls `close()` at the end of the block. */
  [Symbol.asyncDispose](): Promise<void>;
}
