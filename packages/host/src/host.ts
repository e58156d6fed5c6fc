import type { Cancel, Closable, GrpError, Listenable, WaitOptions } from '@grp/core';
import type { NodeEventBody } from './http/events.ts';
import type { CommonOptions } from './options/options.ts';
import type { Role, ServiceOf } from './roles/role.ts';
import type { HostStatus } from './health/status.ts';

/** The options of a host. Only `roles` is required. Each role has its own options. */
export interface HostOptions extends CommonOptions {
  /** What this node does. A role that another one needs is added with its default options. */
  readonly roles: readonly Role[];
}

/** How a node stops. */
export interface StopOptions {
  /** Notify the other nodes (default). False: stop like a crash. */
  readonly leave?: boolean | undefined;
  /** Longest time to leave (default `leaveTimeoutMs` of `hostConfig`). Closing takes up to three seconds longer. */
  readonly timeoutMs?: number | undefined;
}

/** What a program can listen to on a host. */
export type HostEvent =
  /** All roles can work. */
  | { readonly type: 'ready' }
  /** The set of roles that cannot work has changed. */
  | {
      readonly type: 'not-ready';
      readonly reasons: readonly { readonly role: string; readonly code: string; readonly reason: string }[];
    }
  | { readonly type: 'stopping' }
  /** A role or a raft group has published an event, as `grp node events` shows it. */
  | { readonly type: 'published'; readonly event: NodeEventBody };

/** One node of a cluster, with its roles. */
export interface Host extends Listenable<HostEvent>, Closable {
  readonly name: string;
  /** What a role offers to the program, such as `host.service(kv)`; undefined: this host does not have the role. */
  readonly service: ServiceOf;
  status(): HostStatus;
  /**
   * Starts the roles. Resolves after the first attempt to join. If it failed, the node tries again in the background:
   * see `ready`. Further calls wait for the same start. If the wait is ended, the node continues.
   * @throws GrpError NODE_NOT_READY after `timeoutMs`; SWIM_NAME_TAKEN, NODE_STOPPED, or another error that has ended the node
   */
  start(options?: WaitOptions): Promise<void>;
  /**
   * Resolves when the roles have started and a seed has responded. Without seeds, the start is enough.
   * @throws GrpError as `start`
   */
  ready(options?: WaitOptions): Promise<void>;
  /**
   * Resolves when another node has responded, at the latest with `ready`. Then this node belongs to its cluster, even
   * if its roles still wait for further nodes. Without seeds, resolves after the start.
   * @throws GrpError as `start`
   */
  joined(options?: WaitOptions): Promise<void>;
  /**
   * Reads the files of `keyFile`, `tokenFile`, `tlsCert`, `tlsKey`, `tlsClientCa` and `tlsCa` again. If one of them is
   * invalid, nothing changes. Keys are replaced only if the key file has changed since it was last read.
   * @throws GrpError as `createHost` for these files
   */
  reload(): Promise<void>;
  /** Leaves the cluster and closes everything within a limited time. Never rejects. Can be called at any time and again. */
  close(): Promise<void>;
  /** Resolves when the node has stopped: with the error that has ended it, or with undefined. Never rejects. */
  readonly closed: Promise<GrpError | undefined>;
  /** Like `close`, with a choice of how. A later call with `leave: false` ends the leave at once. */
  stop(options?: StopOptions): Promise<void>;
  /** @deprecated Use `closed`. */
  onStopped(listener: (cause: GrpError | undefined) => void): Cancel;
  /** `await using host = await createHost(…)` calls `close()` at the end of the block. */
  [Symbol.asyncDispose](): Promise<void>;
}
