import type { S3Summary } from '@grp/dfs-server/api';
import type { HostStatus } from '@grp/host';
import type { NotReadyCode, warningCodes } from '@grp/host/api';
import type { RoleName } from './options.ts';

/** The status of a node, as in `/v1/node/status`. Its `extraRoles` appear in it just like the built-in roles. */
export interface NodeStatus extends Omit<HostStatus, 'roles' | 'ports' | 'notReady' | 'warnings'> {
  readonly roles: readonly RoleName[];
  /** The URL of the HTTP API. */
  readonly http: string;
  /** The ports of the roles and of `http`. */
  readonly ports: Readonly<Partial<Record<RoleName | 'http' | 'web' | 's3', number>>>;
  /** The URL of the chat's web page, if this node serves it. */
  readonly web?: string;
  /** The server for S3 clients, if this node has one. */
  readonly s3?: S3Summary;
  /** Why `ready` is false. Empty if the node is ready. */
  readonly notReady: readonly NodeFinding<NotReadyCode>[];
  /** Problems that do not keep the node from working. */
  readonly warnings?: readonly NodeFinding<(typeof warningCodes)[number]>[];
}

/** A problem of a role, of the data disk (`disk`), or of the process as a whole (`node`). */
interface NodeFinding<Code> {
  readonly role: RoleName | 'disk' | 'node';
  readonly code: Code;
  /** An explanation for operators, which says what to do. */
  readonly reason: string;
  /** When the problem began, in ISO 8601. */
  readonly since: string;
}
