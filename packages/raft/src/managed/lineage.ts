// A group that is restored from a backup, recovered from one server, or forked keeps its name, but its log no longer
// matches that of the original. To keep the two apart, the new group gets a "lineage": eight hex digits that are
// appended to its name in messages, as in `kv+1a2b3c4d`. Servers with a different lineage cannot join it.

const separator = '+';

/** Whether a text from another server has the form of a lineage. */
export function isLineage(text: string): boolean {
  return /^[0-9a-f]{8}$/.test(text);
}

/**
 * Returns the group's name as it appears in messages. Directories and the HTTP API use the name without the lineage.
 */
export function wireGroup(group: string, lineage: string | undefined): string {
  return lineage === undefined ? group : `${group}${separator}${lineage}`;
}

/** Strips the lineage from a name that `wireGroup` has made. */
export function groupOfWire(wireName: string): string {
  return wireName.split(separator, 1)[0] as string;
}

/** What a server knows when a leader connects to it with a lineage. */
interface LineageRequest {
  /** The group's name without the lineage. */
  readonly group: string;
  /** This server's lineage, if it has one. */
  readonly lineage: string | undefined;
  /** Whether this server has no log entry, no snapshot and no vote, and is waiting to be added. */
  readonly isEmpty: boolean;
  /** The group's name in the leader's hello. */
  readonly called: string;
}

/**
 * Returns the lineage in a leader's hello if this server should adopt it, and otherwise undefined. The server adopts it
 * if it is empty and has no lineage yet. A server that has a log or has voted already belongs to a group.
 */
export function lineageToAdopt({ group, lineage, isEmpty, called }: LineageRequest): string | undefined {
  if (!isEmpty || lineage !== undefined || !called.startsWith(`${group}${separator}`)) return undefined;
  const offered = called.slice(group.length + separator.length);
  return isLineage(offered) ? offered : undefined;
}
