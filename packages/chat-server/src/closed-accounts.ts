// Other roles of a node can issue credentials ("keys") to chat accounts, such as keys for S3. This file revokes them
// when the account is closed. Any server may have closed it, so each node polls its own replica of the chat.
import type { ChatView } from '@grp/chat';
import type { Cancel } from '@grp/core';
import { causeText } from '@grp/core/internal';
import type { InternalRoleContext } from '@grp/host/internal';

const checkIntervalMs = 1_000;

/** Revokes the keys that the roles of this node have issued to closed accounts. */
export class ClosedAccounts {
  readonly #context: Pick<InternalRoleContext, 'host' | 'clock' | 'logger'>;
  /** Returns this server's replica, or undefined while it cannot be read. */
  readonly #view: () => ChatView | undefined;
  /** The number of closed accounts when `endKeys` last succeeded. A higher count means that there is new work. */
  #endedCount = 0;
  #hasFailed = false;
  #cancel: Cancel | undefined;

  constructor(context: Pick<InternalRoleContext, 'host' | 'clock' | 'logger'>, view: () => ChatView | undefined) {
    this.#context = context;
    this.#view = view;
  }

  /** Whether any role of this node issues keys. */
  get hasKeys(): boolean {
    return [...this.#context.host.roles.values()].some((role) => role.endKeys !== undefined);
  }

  /** Revokes the keys of all closed accounts. Does nothing while the replica cannot be read. */
  async endKeys(): Promise<void> {
    const { host, logger } = this.#context;
    const view = this.#view();
    if (view === undefined) return;
    const count = view.deletedAccountCount;
    for (const role of host.roles.values()) {
      const ids = (await role.endKeys?.((name) => view.isReserved(name))) ?? [];
      if (ids.length > 0) logger.log('info', 'chat.keys-ended', { keys: ids.join(',') });
    }
    this.#endedCount = count;
    this.#hasFailed = false;
  }

  /** Checks for newly closed accounts once a second, until `stop` is called. */
  watch(): void {
    if (!this.hasKeys) return;
    const { clock } = this.#context;
    const cancel = clock.wakeAt(clock.now() + checkIntervalMs, () => {
      void this.#check().then(() => this.#cancel === cancel && this.watch());
    });
    this.#cancel = cancel;
  }

  stop(): void {
    this.#cancel?.();
    this.#cancel = undefined;
  }

  async #check(): Promise<void> {
    if ((this.#view()?.deletedAccountCount ?? 0) <= this.#endedCount) return;
    await this.endKeys().catch((cause: unknown) => {
      const hint = 'The S3 keys of closed accounts still work. The node tries again each second.';
      // Warn only about the first of a series of failures, and not at all after `stop`.
      if (!this.#hasFailed && this.#cancel !== undefined) {
        this.#context.logger.log('warn', 'chat.keys-not-ended', { problem: causeText(cause), hint });
      }
      this.#hasFailed = true;
    });
  }
}
