// A group that was restored, recovered or forked has a lineage. Servers with another lineage cannot join it.

const separator = '+';

/** Whether a text from another server has the form of a lineage. */
export function isLineage(text: string): boolean {
  return /^[0-9a-f]{8}$/.test(text);
}

/** The group's name in messages. Directories and the HTTP API use the name without the lineage. */
export function wireGroup(group: string, lineage: string | undefined): string {
  return lineage === undefined ? group : `${group}${separator}${lineage}`;
}

/** The name without the lineage. */
export function groupOfWire(wireName: string): string {
  return wireName.split(separator, 1)[0] as string;
}

/** The data that decide whether a server uses the lineage of a leader that has connected. */
interface LineageRequest {
  /** The group's name without the lineage. */
  readonly group: string;
  /** The lineage of this server; undefined: it has none. */
  readonly lineage: string | undefined;
  /** Whether it has no log entry, no snapshot and no vote, and waits to be added. */
  readonly isEmpty: boolean;
  /** The group's name in the leader's hello. */
  readonly called: string;
}

/**
 * Returns the lineage that this server should use. Undefined: it keeps its own, and the leader belongs to another
 * group. Only a server without a log or vote can change its group.
 */
export function lineageToAdopt({ group, lineage, isEmpty, called }: LineageRequest): string | undefined {
  if (!isEmpty || lineage !== undefined || !called.startsWith(`${group}${separator}`)) return undefined;
  const offered = called.slice(group.length + separator.length);
  return isLineage(offered) ? offered : undefined;
}
