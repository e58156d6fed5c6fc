import type { ChatView } from '@grp/chat';
import { causeText, type Cancel } from '@grp/core';
import type { RoleContext } from '@grp/host';

const checkIntervalMs = 1_000;

/** Ends the keys that other roles of this node have given to accounts, when these are closed on any server. */
export class ClosedAccounts {
  readonly #context: Pick<RoleContext, 'host' | 'clock' | 'logger'>;
  /** Undefined: this server's replica cannot be read. */
  readonly #view: () => ChatView | undefined;
  /** The number of closed accounts whose keys have ended. */
  #endedCount = 0;
  #hasFailed = false;
  #cancel: Cancel | undefined;

  constructor(context: Pick<RoleContext, 'host' | 'clock' | 'logger'>, view: () => ChatView | undefined) {
    this.#context = context;
    this.#view = view;
  }

  /** False: no role of this node has keys. */
  get hasKeys(): boolean {
    return [...this.#context.host.roles.values()].some((role) => role.endKeys !== undefined);
  }

  /** Ends the keys of all closed accounts now. */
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

  /** Looks for newly closed accounts until `stop`. */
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
      if (!this.#hasFailed && this.#cancel !== undefined) {
        this.#context.logger.log('warn', 'chat.keys-not-ended', { problem: causeText(cause), hint });
      }
      this.#hasFailed = true;
    });
  }
}
