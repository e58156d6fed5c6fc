// What `openDfs` and `openNode` give to a program: the methods of a `DfsClient`, without those that belong to its node.
import { setImmediate } from 'node:timers/promises';
import { systemClock } from '@grp/core';
import { RunningCalls } from '@grp/core/internal';
import type { DfsClient } from '@grp/dfs/node';

/** The files of a store. The methods work on the whole store, including files on other servers. */
export type Files = Pick<DfsClient, 'put' | 'get' | 'read' | 'list' | 'versions' | 'stat' | 'remove' | 'on' | 'events'>;

/** Wraps a client. Call `finish` before closing it, to give the calls in flight up to 3 seconds. */
export function trackFiles(client: DfsClient): { readonly files: Files; readonly finish: () => Promise<void> } {
  const calls = new RunningCalls();
  let isClosing = false;
  // While closing, each new call yields to the event loop before it settles. Otherwise, a retry loop around a call that
  // fails without I/O could run 100 times per turn of the event loop, and starve the calls in flight.
  const counted = <Call extends (...args: never[]) => Promise<unknown>>(call: Call): Call =>
    ((...args) => calls.run(() => (isClosing ? call(...args).finally(setImmediate) : call(...args)))) as Call;
  return {
    files: {
      put: counted(client.put.bind(client)),
      get: client.get.bind(client),
      read: counted(client.read.bind(client)),
      list: counted(client.list.bind(client)),
      versions: counted(client.versions.bind(client)),
      stat: counted(client.stat.bind(client)),
      remove: counted(client.remove.bind(client)),
      on: client.on.bind(client),
      events: client.events.bind(client),
    },
    async finish() {
      isClosing = true;
      await calls.finished(systemClock());
    },
  };
}
