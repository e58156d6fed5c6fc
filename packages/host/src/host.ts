import type { Cancel, GrpError } from '@grp/core';
import type { CommonOptions } from './options.ts';
import type { Role, ServiceOf } from './role.ts';
import type { HostStatus } from './status.ts';

/** The options of a host. Only `roles` is required. Each role has its own options. */
export interface HostOptions extends CommonOptions {
  /** What this node does. A role that another one needs is added with its default options. */
  readonly roles: readonly Role[];
}

/** How a node stops. */
export interface StopOptions {
  /** Tell the other nodes (default). False: stop like a crash. */
  readonly leave?: boolean | undefined;
  /** Longest time to leave (default `leaveTimeoutMs` of `hostConfig`). Closing takes up to three seconds longer. */
  readonly timeoutMs?: number | undefined;
}

/** One node of a cluster, with its roles. */
export interface Host {
  readonly name: string;
  /** What a role offers to the program, such as `host.service(kv)`; undefined: this host does not have the role. */
  readonly service: ServiceOf;
  status(): HostStatus;
  /**
   * Starts the roles. Resolves after the first attempt to join. If it failed, the node tries again in the background:
   * see `ready`. Further calls return the same promise.
   * @throws GrpError SWIM_NAME_TAKEN, NODE_STOPPED, or another error that has ended the node
   */
  start(): Promise<void>;
  /**
   * Resolves when the roles have started and a seed has answered. Without seeds, the start is enough.
   * @throws GrpError as `start`
   */
  ready(): Promise<void>;
  /**
   * Resolves when another node has answered, at the latest with `ready`. Then this node belongs to its cluster, even if
   * its roles still wait for further nodes. Without seeds, resolves after the start.
   * @throws GrpError as `start`
   */
  joined(): Promise<void>;
  /**
   * Reads the files of `keyFile`, `tokenFile`, `tlsCert`, `tlsKey`, `tlsClientCa` and `tlsCa` again. If one of them is
   * invalid, nothing changes. Keys are replaced only if the key file has changed since it was last read.
   * @throws GrpError as `createHost` for these files
   */
  reload(): Promise<void>;
  /**
   * Leaves the cluster and closes everything within a limited time. Never rejects. Can be called at any time and again.
   * A later call with `leave: false` ends the leave at once.
   */
  stop(options?: StopOptions): Promise<void>;
  /**
   * Calls the listener once when the node has stopped, with the error that ended it or undefined. If it has already
   * stopped, calls it at once.
   */
  onStopped(listener: (cause: GrpError | undefined) => void): Cancel;
  /** `await using host = await createHost(…)` calls `stop()` at the end of the block. */
  [Symbol.asyncDispose](): Promise<void>;
}
