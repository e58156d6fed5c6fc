// What a node tells its operator about replicas that differ.
import { shellWord } from '@grp/core';
import { differenceText, type Overseer } from '@grp/raft/protocol';
import type { Impaired, Unready } from '../ports.ts';

/** The reason for a server whose state differs from that of the majority. */
export function asideReason({ check: { difference } }: Overseer, group: string, dataDir: string): Unready {
  const what = difference === undefined ? 'it differs' : differenceText(difference);
  return {
    code: 'differs',
    reason: `in the group ${group}, ${what}; if the majority is right, stop this node and run: grp raft refill --data-dir ${shellWord(dataDir)} --group ${group}`,
  };
}

/** The finding of the servers that go on. */
export function differenceWarning({ check: { difference, isAside } }: Overseer): Impaired | undefined {
  return difference === undefined || isAside ? undefined : { code: 'replicas', reason: differenceText(difference) };
}
