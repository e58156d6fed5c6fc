// Detects a slow file server: one that keeps missing the puts that the others store. Raft does not notice it, because the log
// entries of these puts are small. The master checks every 3 s which server has none of the late versions.
//
// | State     | It begins when                                                                    | Health warning |
// | --------- | --------------------------------------------------------------------------------- | -------------- |
// | none      | the servers change, or over `clearChecksMax` checks in a row clear the suspect    | no             |
// | suspected | exactly one server has no late version, and it is neither full nor being refilled | no             |
// | reported  | it is suspected for `checksMin` checks, and has stored much less than the others  | `slow-peer`    |
import type { Cancel, Clock, Logger, Millis } from '@grp/core';
import type { DfsMeta, RepairStatus } from '@grp/dfs';
import type { Impaired } from '@grp/host';

/** A version is late if it lacks a replica for this time. The repair begins after a third of it. */
const checkIntervalMs: Millis = 3_000;
/** If all links are saturated, any server can stand still for 15 s. A warning needs three times as long. */
const checksMin = 15;
/** If the repair can use other servers, some checks find no late version. So many in a row change nothing. */
const clearChecksMax = 9;
/** Versions that are read of a group, which can have millions. */
const sampleMax = 10;
/** If all links are slow, one server is the last, too. But it misses less than this share of what the others store. */
const missedShareMin = 0.4;

interface SlowServerParts {
  readonly meta: DfsMeta;
  /** Undefined: this node is not the master. */
  readonly status: () => Promise<RepairStatus | undefined>;
  readonly reserveBytes: number;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** The only server that has none of the late versions. */
interface Suspect {
  readonly id: string;
  /** What each server held when the suspicion began. */
  readonly heldBytes: ReadonlyMap<string, number>;
  checks: number;
  clearChecks: number;
  isReported: boolean;
}

export class SlowServer {
  readonly #parts: SlowServerParts;
  /** The position of the log at the last check. */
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

  #findSuspect({ servers, unrepairable }: RepairStatus): string | undefined {
    const { meta, reserveBytes } = this.#parts;
    const running = servers.filter(({ up }) => up);
    const late = [...oldestDeficient(meta, running.length)].filter(
      ({ blob, version }) => version <= this.#position && unrepairable?.blobs.includes(blob) !== true,
    );
    const [server, other] = running.filter(({ id }) => !late.some(({ holders }) => holders.includes(id)));
    if (late.length === 0 || server === undefined || other !== undefined) return undefined;

    const isBeingRefilled = late.some(({ version }) => version <= server.incarnation);
    // A server that retires has no free space.
    const isFull = late.some(({ bytes }) => bytes + reserveBytes >= server.freeBytes);
    return isBeingRefilled || isFull ? undefined : server.id;
  }
}

function storesLess({ id, heldBytes: before }: Suspect, now: Suspect['heldBytes']): boolean {
  const gainOf = (server: string): number => (now.get(server) ?? 0) - (before.get(server) ?? 0);
  const others = [...now.keys()].filter((server) => server !== id);
  const meanGain = others.reduce((sum, server) => sum + gainOf(server), 0) / others.length;
  return meanGain - gainOf(id) > missedShareMin * Math.abs(meanGain);
}

/** The first versions of each group that lacks a replica, if there is a source and a further server. */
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
