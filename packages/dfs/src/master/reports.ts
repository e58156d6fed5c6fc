// Handles what file servers and clients tell the master about replicas. machine.ts passes on three kinds of reports:
// - `hold-report`: one page of a server's inventory, which lists the blobs (contents of file versions) on its disk. A
//   server sends its inventory after it joins, and then periodically.
// - `rot-report`: a client or a server suspects that a replica is corrupt.
// - The list of corrupt replicas in a server's heartbeat.
//
// In response, this code adds servers to a blob's holders in the log, records corrupt and missing replicas (see
// corruption.ts), and gets rid of blobs that belong to no version. It never drops a replica of a version. That is left
// to drops.ts, which verifies another replica first.
import type { Millis } from '@grp/core';
import { failed, type HeldBlob, type MetaReply, type RequestOf } from '../messages.ts';
import type { BlobId, ServerId } from '../model.ts';
import { logBusy, type MasterContext } from './context.ts';
import { reportedAtOnceMax } from './drops.ts';
import { permanentMax } from './corruption.ts';

const orphansMax = 100_000;
const replicasPerCommand = 1_000;
/** How long the repair waits for a newly joined server's next inventory page before it copies replicas to it. */
const nextPageMs = 5_000;
const busy = failed('DFS_BUSY', 'the replica cannot be read again at the moment');

/**
 * Handles a `rot-report`. Anybody may send one, and the fault may lie with the sender's own network card. So the
 * replica is only marked as suspected, until its server has verified it.
 */
export function recordRot(context: MasterContext, { node, incarnation, blob }: RequestOf<'rot-report'>): MetaReply {
  if (!context.state.isCurrent(node, incarnation)) return { kind: 'done' };
  return context.recordSuspicion(blob, node, reportedAtOnceMax) ? { kind: 'done' } : busy;
}

/** Records the replicas that a server's heartbeat names as corrupt, unless there is a report about them already. */
export function recordCorrupt(context: MasterContext, node: ServerId, blobs: readonly BlobId[]): void {
  const { state, corruption } = context;
  for (const blob of blobs) {
    const isHolder = state.blobs.groupOf(blob)?.holders.includes(node) === true;
    if (!isHolder || corruption.ofReplica(state, blob, node) !== undefined) continue;
    if (corruption.record({ blob, node, asOf: state.position, isCorrupt: true })) context.rotReported++;
  }
}

/** Compares the servers' inventories with the metadata. */
export class HoldReports {
  /**
   * The "orphans", reported blobs that belong to no version, with the time when each was first reported. An orphan's
   * put is either still in progress or has been abandoned.
   */
  readonly #orphans = new Map<BlobId, Millis>();

  /**
   * Handles one page of an inventory. The reply lists the blobs that the server may delete, and is sent once the log
   * has recorded the new replicas. If the reply is an error, the server sends the page again.
   */
  onHoldReport(context: MasterContext, ticket: number, report: RequestOf<'hold-report'>): void {
    const { state } = context;
    const { node, incarnation, asOf, blobs } = report;
    // The server has seen a later log position than this node, which may therefore no longer be the leader.
    if (asOf > state.position || incarnation > state.position) return context.reply(ticket, { kind: 'not-leader' });
    if (!state.isCurrent(node, incarnation)) return context.reply(ticket, { kind: 'expelled' });

    const unwanted: BlobId[] = [];
    const added: HeldBlob[] = [];
    for (const held of blobs) {
      if (state.blobs.has(held.blob)) {
        const isNewHolder = recordHeld(context, report, held);
        if (isNewHolder) added.push(held);
      } else if (state.tombstones.has(held.blob) || held.epoch <= state.tombstoneFloor) {
        // The blob can never get a version. The log refuses to commit a blob that has a tombstone, or whose put is so
        // old that its tombstone may have been forgotten.
        unwanted.push(held.blob);
      } else this.#onOrphan(context, held.blob, node);
    }

    // A server's incarnation is the log position of its join. The log forgets its replicas at that point, so nothing
    // can be missing from its first inventory. `through` is undefined on the last page.
    const isFirst = asOf === incarnation;
    const isRecorded = isFirst || recordMissing(context, report);
    if (isFirst && report.through !== undefined) context.reporting.set(node, context.now + nextPageMs);
    else context.reporting.delete(node);

    const reply: MetaReply = isRecorded ? { kind: 'unwanted', epoch: state.position, blobs: unwanted } : busy;
    let pendingCount = Math.ceil(added.length / replicasPerCommand);
    if (pendingCount === 0) context.reply(ticket, reply);
    for (let from = 0; from < added.length; from += replicasPerCommand) {
      const page = added.slice(from, from + replicasPerCommand);
      const items = page.map(({ blob, epoch }) => ({ blob, ack: { node, incarnation, epoch } }));
      context.propose(`report ${ticket} ${from}`, { kind: 'add-holders', items }, (result) => {
        if (result === undefined) return context.reply(ticket, logBusy);
        pendingCount--;
        if (pendingCount === 0) context.reply(ticket, reply);
      });
    }
  }

  /**
   * Proposes a tombstone for a blob that is still an orphan after `orphanGraceMs`. The log then has the blob deleted.
   */
  #onOrphan(context: MasterContext, blob: BlobId, node: string): void {
    const since = this.#orphans.get(blob);
    if (since === undefined) {
      if (this.#orphans.size >= orphansMax) this.#orphans.delete(this.#orphans.keys().next().value as BlobId);
      this.#orphans.set(blob, context.now);
    } else if (context.now - since >= context.config.orphanGraceMs) {
      context.propose(`tombstone ${blob}`, { kind: 'tombstone', blob, holders: [node] }, () =>
        this.#orphans.delete(blob),
      );
    }
  }
}

/**
 * Checks one reported replica against the metadata, and updates its corruption report. Returns whether the server
 * should be added to the blob's holders.
 */
function recordHeld(
  { state, corruption }: MasterContext,
  { node, asOf }: RequestOf<'hold-report'>,
  held: HeldBlob,
): boolean {
  const { blob, bytes, sha256, epoch } = held;
  const [copies, server] = [state.blobs.copiesOf(blob), state.servers.get(node)];
  if (copies === undefined || server === undefined || server.deletions.has(blob)) return false;

  const isHolder = copies.holders.includes(node);
  // If the server was told to delete this blob, a delayed deletion could still remove any replica that was ordered
  // before then. Such a replica is treated as bad, even if its content is correct.
  const isAfterDrop = isHolder || epoch > (server.dropped.get(blob) ?? -1);
  const isGood = isAfterDrop && copies.bytes === bytes && state.blobs.sha256Of(blob) === sha256;
  const known = corruption.ofReplica(state, blob, node);
  if (known === undefined) {
    if (!isGood) corruption.record({ blob, node, asOf, isCorrupt: true }, { isVerified: !isHolder });
  } else if (known.isCorrupt) {
    // The server reports after each scrub of its disk. If the replica now looks good, verify it again: the disk may
    // have recovered, or somebody may have restored the file.
    if (isGood) corruption.unverified.add(known);
  } else if (!corruption.unverified.has(known)) corruption.forget(blob, node);
  // Add the holder even if the blob has enough, because this replica may be the only one in its zone, or the only
  // intact one.
  return isGood && !isHolder;
}

/**
 * Records as corrupt the replicas that the server should have in this page's range of ids, but has not listed. Returns
 * false if the table of corruption reports is full.
 */
function recordMissing(context: MasterContext, report: RequestOf<'hold-report'>): boolean {
  const { state, corruption } = context;
  // Blob ids are hexadecimal, so 'g' sorts after all of them.
  const { node, asOf, after = '', through = 'g', blobs } = report;
  const reported = new Set(blobs.map(({ blob }) => blob));
  for (const { blob, changedAt } of state.heldBy(node, { after, through })) {
    // Skip a blob whose holders have changed since the inventory began, because the server may have received it since.
    // Also skip a small file that came inside a log entry and that the server has yet to write to disk.
    if (reported.has(blob) || changedAt > asOf || !state.inline.isStoredBy(blob, node)) continue;
    const good = context.replicasOf(blob)?.good ?? [];
    // Skip the last good replica of a blob once the table has reached `permanentMax`. Room for more lost blobs never
    // frees up, so waiting for it would make the server resend this page forever.
    if (!good.includes(node) || (good.length === 1 && corruption.byBlob.size >= permanentMax)) continue;
    if (!corruption.record({ blob, node, asOf, isCorrupt: true })) return false;
  }
  return true;
}
