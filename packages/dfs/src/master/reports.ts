// What servers and clients report about replicas. A report only records facts; the rule decides what follows.
import type { Millis } from '@grp/core';
import { failed, type HeldBlob, type MetaReply, type RequestOf } from '../messages.ts';
import type { BlobId, ServerId } from '../model.ts';
import { logBusy, type MasterContext } from './context.ts';
import { suspectsMax } from './drops.ts';
import { lastingMax } from './findings.ts';

const orphansMax = 100_000;
const copiesPerCommand = 1_000;
/** The repair waits this long for the next page of a server that has joined. */
const nextPageMs = 5_000;
const busy = failed('DFS_BUSY', 'the replica cannot be read again at the moment');

/** Anybody may report a replica, so only its server's own read counts. A client may have a faulty network card. */
export function recordRot(context: MasterContext, { node, incarnation, blob }: RequestOf<'rot-report'>): MetaReply {
  if (!context.state.isCurrent(node, incarnation)) return { kind: 'done' };
  return context.suspect(blob, node, suspectsMax) ? { kind: 'done' } : busy;
}

/** A heartbeat names the replicas that its server has found corrupt. */
export function recordCorrupt(context: MasterContext, node: ServerId, blobs: readonly BlobId[]): void {
  const { state, findings } = context;
  for (const blob of blobs) {
    const isNew = state.blobs.groupOf(blob)?.holders.includes(node) === true && !findings.at(state, blob, node);
    if (isNew && findings.record({ blob, node, asOf: state.position, isCorrupt: true })) context.rotReported++;
  }
}

/** Compares the blobs that servers report with those in the log. */
export class Reports {
  /** Blobs without a version, and when they were first reported. Their puts are in progress or abandoned. */
  readonly #orphans = new Map<BlobId, Millis>();

  /** Responds when the log counts the reported replicas. Otherwise, the server reports them again. */
  onHoldReport(context: MasterContext, ticket: number, report: RequestOf<'hold-report'>): void {
    const { state } = context;
    const { node, incarnation, asOf, blobs } = report;
    if (asOf > state.position || incarnation > state.position) return context.reply(ticket, { kind: 'not-leader' });
    if (!state.isCurrent(node, incarnation)) return context.reply(ticket, { kind: 'expelled' });

    const unwanted: BlobId[] = [];
    const found: HeldBlob[] = [];
    for (const held of blobs) {
      if (state.blobs.has(held.blob)) {
        if (recordHeld(context, report, held)) found.push(held);
      }
      // A put opened before the floor can no longer commit.
      else if (state.tombstones.has(held.blob) || held.epoch <= state.tombstoneFloor) unwanted.push(held.blob);
      else this.#onOrphan(context, held.blob, node);
    }

    // Nothing counted for the server when it joined, so nothing can be missing in its first report.
    const isFirst = asOf === incarnation;
    const isRecorded = isFirst || recordMissing(context, report);
    if (isFirst && report.through !== undefined) context.reporting.set(node, context.now + nextPageMs);
    else context.reporting.delete(node);

    const reply: MetaReply = isRecorded ? { kind: 'unwanted', epoch: state.position, blobs: unwanted } : busy;
    let left = Math.ceil(found.length / copiesPerCommand);
    if (left === 0) context.reply(ticket, reply);
    for (let from = 0; from < found.length; from += copiesPerCommand) {
      const page = found.slice(from, from + copiesPerCommand);
      const items = page.map(({ blob, epoch }) => ({ blob, ack: { node, incarnation, epoch } }));
      context.propose(`report ${ticket} ${from}`, { kind: 'add-holders', items }, (result) => {
        if (result === undefined || --left === 0) context.reply(ticket, result === undefined ? logBusy : reply);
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

/** True: the log should count this replica, however many others it has. It may be the only one in its zone, or intact. */
function recordHeld(
  { state, findings }: MasterContext,
  { node, asOf }: RequestOf<'hold-report'>,
  held: HeldBlob,
): boolean {
  const { blob, bytes, sha256, epoch } = held;
  const [copies, server] = [state.blobs.copiesOf(blob), state.servers.get(node)];
  if (copies === undefined || server === undefined || server.deletions.has(blob)) return false;

  const isHolder = copies.holders.includes(node);
  // A late deletion could still remove a replica without a new epoch, so that is of no use either.
  const isYoung = isHolder || epoch > (server.dropped.get(blob) ?? -1);
  const isGood = isYoung && copies.bytes === bytes && state.blobs.sha256Of(blob) === sha256;
  const known = findings.at(state, blob, node);
  if (known === undefined && !isGood) findings.record({ blob, node, asOf, isCorrupt: true }, !isHolder);
  // A report follows each scrub. The disk may work again, or somebody may have put the file back.
  else if (known?.isCorrupt === true && isGood) findings.unread.add(known);
  else if (known?.isCorrupt === false && !findings.unread.has(known)) findings.forget(blob, node);
  return isGood && !isHolder;
}

/** Records the blobs that the server should have, and that are not in its report. False: there is no room for all. */
function recordMissing(context: MasterContext, report: RequestOf<'hold-report'>): boolean {
  const { state, findings } = context;
  const { node, asOf, after = '', through = 'g', blobs } = report;
  const there = new Set(blobs.map(({ blob }) => blob));
  for (const { blob, changedAt } of state.heldBy(node, { after, through })) {
    // The server stores the content of a log entry a moment after it has applied it.
    if (there.has(blob) || changedAt > asOf || !state.inline.isStoredBy(blob, node)) continue;
    const good = context.replicasOf(blob)?.good ?? [];
    // No room ever becomes free for further lost versions, so the report must not wait for it.
    if (!good.includes(node) || (good.length === 1 && findings.byBlob.size >= lastingMax)) continue;
    if (!findings.record({ blob, node, asOf, isCorrupt: true })) return false;
  }
  return true;
}
