// Detects a slow file server: one that keeps missing the puts that the others store. A put needs only a majority of its
// replicas, so it succeeds without that server. Raft does not notice the problem either, because the content of large
// files bypasses the log, so their log entries are small.
//
// Every 3 s, the master (the metadata's leader) looks at the "late" versions, which already existed at the previous
// check and still lack a replica. If exactly one running server has none of them, that server is the suspect.
//
// | State     | Entered when                                                                         | Health warning |
// | --------- | ------------------------------------------------------------------------------------ | -------------- |
// | none      | the servers change, or more than `clearChecksMax` checks in a row clear the suspect  | no             |
// | suspected | exactly one server has no late version, and it is neither full nor being refilled    | no             |
// | reported  | it has been suspected for `checksMin` checks, and has stored far less than the rest  | `slow-peer`    |
import type { Cancel, Clock, Logger, Millis } from '@grp/core';
import type { DfsMeta, RepairStatus } from '@grp/dfs';
import type { Impaired } from '@grp/host';

/**
 * The time between checks, and therefore the minimum age of a late version. By default, the repair starts to copy a
 * missing replica after a third of this time.
 */
const checkIntervalMs: Millis = 3_000;
/**
 * How many checks a server must be suspected for before it is reported. If all links are saturated, any server can
 * stall for 15 s, so a warning takes three times as long.
 */
const checksMin = 15;
/**
 * A suspicion survives this many consecutive checks that do not confirm it. If the repair can copy to other servers,
 * some checks find no late version even though the suspect is still slow.
 */
const clearChecksMax = 9;
/** How many versions are examined in each group (see `oldestDeficient`). A group can have millions. */
const sampleMax = 10;
/**
 * A suspect is reported only if it has missed more than this share of the bytes that the others have stored on average
 * since the suspicion began. Even if all links are equally slow, one server comes last, but it misses less than this.
 */
const missedShareMin = 0.4;

interface SlowServerParts {
  readonly meta: DfsMeta;
  /** Returns the status of the repair, or undefined if this node is not the master. */
  readonly status: () => Promise<RepairStatus | undefined>;
  /** The free space that each server keeps in reserve. */
  readonly reserveBytes: number;
  readonly clock: Clock;
  readonly logger: Logger;
}

interface Suspect {
  readonly id: string;
  /** How many bytes each running server held when the suspicion began. */
  readonly heldBytes: ReadonlyMap<string, number>;
  /** The number of checks from the start of the suspicion to the last one that confirmed it. */
  checks: number;
  /** The number of checks since then, none of which has confirmed it. */
  clearChecks: number;
  isReported: boolean;
}

export class SlowServer {
  readonly #parts: SlowServerParts;
  /**
   * The log position at the previous check. Version numbers are log positions, so versions up to this one existed then.
   */
  #position = 0;
  #suspect: Suspect | undefined;
  #cancel: Cancel = () => {};

  constructor(parts: SlowServerParts) {
    this.#parts = parts;
  }

  start(): void {
    const { clock } = this.#parts;
    this.#cancel = clock.wakeAt(clock.now() + checkIntervalMs, () => {
      void this.#check();
      this.start();
    });
  }

  stop(): void {
    this.#cancel();
  }

  warning(): Impaired | undefined {
    if (this.#suspect?.isReported !== true) return undefined;
    return { code: 'slow-peer', reason: `the file server ${this.#suspect.id} stores files later than the others` };
  }

  async #check(): Promise<void> {
    const { meta, status, logger } = this.#parts;
    const repair = meta.state.blobs.deficientCount === 0 ? undefined : await status();
    const id = repair && this.#findSuspect(repair);
    if (meta.state.serversChangedAt > this.#position) this.#suspect = undefined;
    this.#position = meta.state.position;

    if (this.#suspect !== undefined && this.#suspect.id !== id) {
      this.#suspect.clearChecks++;
      if (this.#suspect.clearChecks <= clearChecksMax) return;
      this.#suspect = undefined;
    }
    if (id === undefined) return;

    const running = [...meta.state.servers.values()].filter(({ up }) => up);
    const heldBytes = new Map(running.map((server) => [server.id, server.heldBytes]));
    const suspect = (this.#suspect ??= { id, heldBytes, checks: 0, clearChecks: 0, isReported: false });
    suspect.checks += 1 + suspect.clearChecks;
    suspect.clearChecks = 0;
    if (suspect.isReported || suspect.checks < checksMin || !storesLess(suspect, heldBytes)) return;
    suspect.isReported = true;
    const message = `The file server ${id} is slow.`;
    logger.log('warn', 'dfs.slow-server', { server: id, message, hint: 'Check its network and its disk.' });
  }

  /** Returns the only running server that has none of the late versions, unless it has a reason to lack them. */
  #findSuspect({ servers, unrepairable }: RepairStatus): string | undefined {
    const { meta, reserveBytes } = this.#parts;
    const running = servers.filter(({ up }) => up);
    const late = [...oldestDeficient(meta, running.length)].filter(
      ({ blob, version }) => version <= this.#position && unrepairable?.blobs.includes(blob) !== true,
    );
    const [server, other] = running.filter(({ id }) => !late.some(({ holders }) => holders.includes(id)));
    if (late.length === 0 || server === undefined || other !== undefined) return undefined;

    // `incarnation` is the log position at which the server joined. It cannot be blamed for versions from before that.
    const isBeingRefilled = late.some(({ version }) => version <= server.incarnation);
    // This also covers a retiring server, whose free space is given as 0.
    const isFull = late.some(({ bytes }) => bytes + reserveBytes >= server.freeBytes);
    return isBeingRefilled || isFull ? undefined : server.id;
  }
}

/** Whether the suspect's stored bytes have grown far less than the others' average since the suspicion began. */
function storesLess({ id, heldBytes: before }: Suspect, now: Suspect['heldBytes']): boolean {
  const gainOf = (server: string): number => (now.get(server) ?? 0) - (before.get(server) ?? 0);
  const others = [...now.keys()].filter((server) => server !== id);
  const meanGain = others.reduce((sum, server) => sum + gainOf(server), 0) / others.length;
  return meanGain - gainOf(id) > missedShareMin * Math.abs(meanGain);
}

/**
 * Yields the first few versions of each group that lacks a replica. A "group" is the set of versions with the same
 * replication factor and the same servers holding them. Groups that no server holds, or that all running servers hold,
 * are skipped, because the repair cannot add a replica to them.
 */
function* oldestDeficient({ state: { blobs } }: DfsMeta, serverCount: number) {
  for (const group of blobs.groups()) {
    if (group.holders.length === 0 || group.holders.length >= Math.min(group.replicas, serverCount)) continue;
    let count = 0;
    for (const copies of blobs.blobsOf(group)) {
      yield copies;
      if (++count === sampleMax) break;
    }
  }
}
