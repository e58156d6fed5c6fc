// Garbage collection. The log lists for each server the replicas that it must delete. The master sends them in batches, one at
// a time for each server, and confirms each batch to the log. It also purges removed files from the metadata.
import type { Millis } from '@grp/core';
import type { Deletion } from '../meta/commands.ts';
import type { VersionRecord } from '../meta/records.ts';
import type { ServerId } from '../model.ts';
import type { Ages } from './ages.ts';
import { cooldownMs, type DeletionOrder, type MasterContext } from './context.ts';

export class Deletions {
  readonly #orders = new Map<number, DeletionOrder & { readonly deadline: Millis }>();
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
      // A server that is slow can have very many.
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
/** Each of them can have 100 parts or 1,000 versions. */
const overduePerPass = 2;

/** Purges overdue files, and removed ones that were kept long enough. Returns whether more may be due. */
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
    if (!ages.isOld(marker.changedAt ?? marker.version)) break; // the others were removed later
    purge(name, marker);
  }
  return overdue > 0;
}
