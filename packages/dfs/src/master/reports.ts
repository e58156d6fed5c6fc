// Handles what servers and clients say about replicas: a server's inventory (`hold-report`), a client's suspicion (`rot-report`),
// and the corrupt replicas in a heartbeat. This code adds holders, records corruption and abandons orphans. It drops no replica.
import type { Millis } from '@grp/core';
import { failed, type HeldBlob, type MetaReply, type RequestOf } from '../messages.ts';
import type { BlobId, ServerId } from '../model.ts';
import { logBusy, type MasterContext } from './context.ts';
import { reportedAtOnceMax } from './drops.ts';
import { permanentMax } from './corruption.ts';

const orphansMax = 100_000;
const replicasPerCommand = 1_000;
/** The repair waits this long for the next page of a server that has joined. */
const nextPageMs = 5_000;
const busy = failed('DFS_BUSY', 'the replica cannot be read again at the moment');

/** Anybody may report a replica, so only its server's verification counts. A client may have a faulty network card. */
export function recordRot(context: MasterContext, { node, incarnation, blob }: RequestOf<'rot-report'>): MetaReply {
  if (!context.state.isCurrent(node, incarnation)) return { kind: 'done' };
  return context.recordSuspicion(blob, node, reportedAtOnceMax) ? { kind: 'done' } : busy;
}

/** A heartbeat names the replicas that its server has found corrupt. */
export function recordCorrupt(context: MasterContext, node: ServerId, blobs: readonly BlobId[]): void {
  const { state, corruption } = context;
  for (const blob of blobs) {
    const isHolder = state.blobs.groupOf(blob)?.holders.includes(node) === true;
    if (!isHolder || corruption.ofReplica(state, blob, node) !== undefined) continue;
    if (corruption.record({ blob, node, asOf: state.position, isCorrupt: true })) context.rotReported++;
  }
}

/** Compares the blobs that servers report with those in the log. */
export class HoldReports {
  /** Blobs without a version, and when they were first reported. Their puts are in progress or abandoned. */
  readonly #orphans = new Map<BlobId, Millis>();

  /** Responds when the log counts the reported replicas. Otherwise, the server reports them again. */
  onHoldReport(context: MasterContext, ticket: number, report: RequestOf<'hold-report'>): void {
    const { state } = context;
    const { node, incarnation, asOf, blobs } = report;
    if (asOf > state.position || incarnation > state.position) return context.reply(ticket, { kind: 'not-leader' });
    if (!state.isCurrent(node, incarnation)) return context.reply(ticket, { kind: 'expelled' });

    const unwanted: BlobId[] = [];
    const added: HeldBlob[] = [];
    for (const held of blobs) {
      if (state.blobs.has(held.blob)) {
        const isNewHolder = recordHeld(context, report, held);
        if (isNewHolder) added.push(held);
      } else if (state.tombstones.has(held.blob) || held.epoch <= state.tombstoneFloor) {
        unwanted.push(held.blob); // a put that was opened before the floor can no longer commit
      } else this.#onOrphan(context, held.blob, node);
    }

    // Nothing counted for the server when it joined, so nothing can be missing in its first report.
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

/** Updates the replica's corruption report. Returns whether its server should become a holder. */
function recordHeld(
  { state, corruption }: MasterContext,
  { node, asOf }: RequestOf<'hold-report'>,
  held: HeldBlob,
): boolean {
  const { blob, bytes, sha256, epoch } = held;
  const [copies, server] = [state.blobs.copiesOf(blob), state.servers.get(node)];
  if (copies === undefined || server === undefined || server.deletions.has(blob)) return false;

  const isHolder = copies.holders.includes(node);
  // A late deletion could still remove a replica without a new epoch, so that is of no use either.
  const isAfterDrop = isHolder || epoch > (server.dropped.get(blob) ?? -1);
  const isGood = isAfterDrop && copies.bytes === bytes && state.blobs.sha256Of(blob) === sha256;
  const known = corruption.ofReplica(state, blob, node);
  if (known === undefined) {
    if (!isGood) corruption.record({ blob, node, asOf, isCorrupt: true }, { isVerified: !isHolder });
  } else if (known.isCorrupt) {
    // A report follows each scrub. The disk may work again, or somebody may have put the file back.
    if (isGood) corruption.unverified.add(known);
  } else if (!corruption.unverified.has(known)) corruption.forget(blob, node);
  return isGood && !isHolder; // even beyond the factor: it may be the only replica in its zone, or the only intact one
}

/** Records as corrupt the replicas that the server should have, and has not reported. Returns false if the table is full. */
function recordMissing(context: MasterContext, report: RequestOf<'hold-report'>): boolean {
  const { state, corruption } = context;
  const { node, asOf, after = '', through = 'g', blobs } = report;
  const reported = new Set(blobs.map(({ blob }) => blob));
  for (const { blob, changedAt } of state.heldBy(node, { after, through })) {
    // The server stores the content of a log entry a moment after it has applied it.
    if (reported.has(blob) || changedAt > asOf || !state.inline.isStoredBy(blob, node)) continue;
    const good = context.replicasOf(blob)?.good ?? [];
    // The table never gets space for further lost versions, so the report must not wait for that.
    if (!good.includes(node) || (good.length === 1 && corruption.byBlob.size >= permanentMax)) continue;
    if (!corruption.record({ blob, node, asOf, isCorrupt: true })) return false;
  }
  return true;
}
