/**
 * Returns the value of the tag `ports`, which tells other nodes where a member serves its roles, such as
 * `gms:7947,raft:7950`. The port of swim is left out, because it is part of the member's address. Returns undefined if
 * no other role has a port.
 */
export function portsTag(ports: Readonly<Record<string, number>>): string | undefined {
  const others = Object.entries(ports).filter(([role]) => role !== 'swim');
  return others.length === 0 ? undefined : others.map(([role, port]) => `${role}:${port}`).join(',');
}
