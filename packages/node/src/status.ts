import type { S3Summary } from '@grp/dfs-server/api';
import type { HostStatus } from '@grp/host';
import type { NotReadyCode, warningCodes } from '@grp/host/api';
import type { RoleName } from './options.ts';

/** The status of a node, as in `/v1/node/status`. Its `extraRoles` appear like those of grp. */
export interface NodeStatus extends Omit<HostStatus, 'roles' | 'ports' | 'notReady' | 'warnings'> {
  readonly roles: readonly RoleName[];
  /** The URL of the HTTP API. */
  readonly http: string;
  /** The ports of the roles and of `http`. */
  readonly ports: Readonly<Partial<Record<RoleName | 'http' | 'web' | 's3', number>>>;
  /** URL of the web page for people, if this node serves it. */
  readonly web?: string;
  /** The server for S3 clients, if this node has one. */
  readonly s3?: S3Summary;
  /** The reasons while `ready` is false. */
  readonly notReady: readonly NodeFinding<NotReadyCode>[];
  /** Problems of a node that still works. Nodes of earlier versions do not report this. */
  readonly warnings?: readonly NodeFinding<(typeof warningCodes)[number]>[];
}

/** A problem of a role, of the data disk (`disk`), or of the process as a whole (`node`). */
interface NodeFinding<Code> {
  readonly role: RoleName | 'disk' | 'node';
  readonly code: Code;
  /** A text for operators, with what to do. */
  readonly reason: string;
  /** Since when, in ISO 8601. */
  readonly since: string;
}
