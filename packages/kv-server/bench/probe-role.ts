// A role that gives a benchmark the raft group of its store. They talk over a channel, because the server may be on a thread.
import { once } from 'node:events';
import type { Clock } from '@grp/core';
import { defineRole } from '@grp/host';
import type { InternalRoleContext } from '@grp/host/internal';
import type { HostedGroup } from '@grp/host/internal/raft';
import type { Raft } from '@grp/raft';
import type { Status } from './embedding-group.ts';

const channelOf = (deed: string) => new BroadcastChannel(`probe-${deed}`);

export function statusOf(raft: Raft): Status {
  const { id, role, term, commitIndex, appliedIndex, snapshotIndex } = raft.status();
  return { id, leads: role === 'leader', term, commitIndex, appliedIndex, snapshotIndex };
}

/**
 * A server scrubs once an hour, and has no command for it. So this takes over that timer. The returned function fires it,
 * and resolves when the pass has ended, which is when the server sets the timer again.
 */
function scrubbingOnDemand(clock: Clock): () => Promise<void> {
  const wakeAt = clock.wakeAt.bind(clock);
  let begin: (() => void) | undefined;
  let onEnd = (): void => {};
  const ownWakeAt: Clock['wakeAt'] = (at, callback) => {
    const isOfScrub = at - clock.now() > 600_000 && new Error('who asks').stack?.includes('scrubber') === true;
    if (!isOfScrub) return wakeAt(at, callback);
    begin = callback;
    onEnd();
    return () => {};
  };
  Object.assign(clock, { wakeAt: ownWakeAt });
  return () =>
    new Promise((resolve) => {
      if (begin === undefined) throw new Error('the server has set no timer for its scrub');
      onEnd = resolve;
      begin();
    });
}

function deedsOf({ clock, host, clients }: InternalRoleContext) {
  const scrub = scrubbingOnDemand(clock);
  const group = () => host.groups()[0] as HostedGroup;
  return {
    status: async () => statusOf(group().raft),
    tls: async () => ({ tls: clients.keyHolderTls() }),
    async snapshot() {
      group().raft.snapshot();
      return statusOf(group().raft);
    },
    scrub: () => scrub().then(() => statusOf(group().raft)),
    verify: () => group().server.consistency.check.verify(),
    async remove({ id }: { readonly id: string }) {
      await group().server.manager.changeByOperator([{ type: 'remove', id }], {});
      return {};
    },
  };
}

export const probe = defineRole({
  name: 'probe',
  summary: 'Gives the benchmark the raft group of the store',
  module: import.meta.url,
  open(context: InternalRoleContext) {
    for (const [deed, act] of Object.entries(deedsOf(context))) {
      const channel = channelOf(deed);
      // A failure ends the program.
      channel.addEventListener('message', (event) => {
        void act((event as MessageEvent).data as never).then(channel.postMessage.bind(channel));
      });
    }
    return {};
  },
});

/** The function with which the program asks the role for a deed, one at a time. */
export function asking(deed: keyof ReturnType<typeof deedsOf>): (fields: object) => Promise<object> {
  const channel = channelOf(deed);
  return async (fields) => {
    // oxlint-disable-next-line unicorn/require-post-message-target-origin -- a channel has no origin
    channel.postMessage(fields);
    return ((await once(channel, 'message')) as [MessageEvent])[0].data as object;
  };
}
