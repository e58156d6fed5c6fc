// The master's garbage collection, which has two parts.
//
// `Deletions` frees disk space. For each file server, the metadata lists the replicas that it must delete. The master
// sends these to the server in batches, one batch at a time, and proposes a `deleted` command for each batch that the
// server confirms. That command takes the batch off the list.
//
// `purgeRemoved` deletes removed files from the metadata, which in turn puts their replicas on those lists.
import type { Millis } from '@grp/core';
import type { Deletion } from '../meta/commands.ts';
import type { VersionRecord } from '../meta/records.ts';
import type { ServerId } from '../model.ts';
import type { Ages } from './ages.ts';
import { cooldownMs, type DeletionOrder, type MasterContext } from './context.ts';

export class Deletions {
  /** The batches that have been sent and not yet confirmed, by id. */
  readonly #orders = new Map<number, DeletionOrder & { readonly deadline: Millis }>();
  /** The earliest time at which each server may be sent its next batch. */
  readonly #retryAt = new Map<ServerId, Millis>();

  step(context: MasterContext): void {
    const { state, config, now } = context;
    for (const [deletion, { deadline }] of this.#orders) {
      if (deadline <= now) this.onFailed(context, deletion);
      else context.wakeAt(deadline);
    }
    if (state.deletionCount === 0) return;
    const busy = new Set([...this.#orders.values()].map(({ at }) => at.id));
    for (const { id, deletions } of state.servers.values()) {
      const server = deletions.size === 0 || busy.has(id) ? undefined : context.server(id);
      if (server === undefined || context.isProposed(`deleted ${id}`)) continue;
      const retryAt = this.#retryAt.get(id) ?? 0;
      if (retryAt > now) {
        context.wakeAt(retryAt);
        continue;
      }
      const items: Deletion[] = [];
      // A slow server can have a very long list, so take one batch without copying the rest.
      for (const [blob, epoch] of deletions) {
        items.push({ blob, epoch });
        if (items.length === config.deletionsPerRequestMax) break;
      }
      const order = { deletion: context.nextId(), at: server, items };
      const deadline = now + config.copyTimeoutMs;
      this.#orders.set(order.deletion, { ...order, deadline });
      context.wakeAt(deadline);
      context.effects.push({ type: 'delete', order });
    }
  }

  onDeleted(context: MasterContext, deletion: number): void {
    const order = this.#orders.get(deletion);
    if (order === undefined) return;
    this.#orders.delete(deletion);
    const { at, items } = order;
    const command = { kind: 'deleted', node: at.id, incarnation: at.incarnation, items } as const;
    context.propose(`deleted ${at.id}`, command, (result) => {
      this.#retryAt.set(at.id, context.now + (result === undefined ? context.config.retryMs : cooldownMs));
    });
  }

  onFailed({ now, config }: MasterContext, deletion: number): void {
    const order = this.#orders.get(deletion);
    if (order === undefined) return;
    this.#orders.delete(deletion);
    this.#retryAt.set(order.at.id, now + config.retryMs);
  }
}

const removedPerPass = 100;
/** This limit is low because purging one overdue file can delete 100 parts or 1,000 versions. */
const overduePerPass = 2;

/**
 * Proposes to purge a limited number of files, and returns whether more may be due. A removed file is due once its
 * deletion marker is old according to `ages`. An "overdue" file is due immediately: it is what remains of a deletion
 * that was too large for one command, or it has more versions than it may keep.
 */
export function purgeRemoved(context: MasterContext, ages: Ages): boolean {
  const { state } = context;
  const purge = (name: string, { version }: VersionRecord): void =>
    context.propose(`purge ${name}`, { kind: 'purge', name, version });

  let overdue = 0;
  for (const name of state.overdue) {
    purge(name, state.newest(name) as VersionRecord);
    if (++overdue === overduePerPass) break;
  }

  let seen = 0;
  for (const name of state.removed) {
    if (++seen > removedPerPass) return true;
    if (state.overdue.has(name)) continue;
    const marker = state.newest(name) as VersionRecord;
    if (!ages.isOld(marker.changedAt ?? marker.version)) break; // the remaining files were removed even later
    purge(name, marker);
  }
  return overdue > 0;
}
