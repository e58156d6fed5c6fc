// Builds the `Host` object that `createHost` returns. The object checks the application's arguments, adds timeouts and
// abort signals to the calls that wait, and leaves the rest to `Lifecycle` and `OpenHost`.
import type { Clock, WaitOptions, Report } from '@grp/core';
import {
  Events,
  callbackError,
  checkOptions,
  checkValue,
  is,
  isRecord,
  namingCaller,
  waitChecks,
  within,
} from '@grp/core/internal';
import { nodeError } from '../errors.ts';
import type { Host, HostEvent, StopOptions } from '../host.ts';
import type { Feed, openFeed } from './feed.ts';
import type { Lifecycle } from './lifecycle.ts';

const eventNames: readonly HostEvent['type'][] = ['ready', 'not-ready', 'stopping', 'published'];

/** Creates the emitter behind `host.on` and `host.events`. An error thrown by a listener goes to `report`. */
export function hostEvents(report: Report): Events<HostEvent> {
  return new Events((cause) => report(callbackError('A listener of the host', cause)), eventNames);
}

interface HandleParts extends Pick<Host, 'name' | 'service' | 'status' | 'reload'> {
  readonly [openFeed]: (role: string) => Feed;
  readonly lifecycle: Lifecycle;
  readonly events: Events<HostEvent>;
  readonly clock: Clock;
  /** Rewords the reason why a role is not ready, so that it names options instead of command-line flags. */
  readonly reword: (role: string, reason: string) => string;
}

const isRole = is.such(
  'a role, such as the result of defineRole',
  (value) => typeof (value as { definition?: { name?: unknown } } | null | undefined)?.definition?.name === 'string',
);
const stopChecks = { leave: is.boolean, timeoutMs: is.timeout };

export function hostHandle({ lifecycle, events, clock, reword, service, ...rest }: HandleParts): Host {
  const timedOut = (timeoutMs: number): Error => {
    const reasons = rest.status().notReady.map(({ role, reason }) => `${role}: ${reword(role, reason)}`);
    return nodeError('NODE_NOT_READY', { context: { timeoutMs, reasons: reasons.join('; ') || 'it is starting' } });
  };
  const withWaitOptions = (call: 'start' | 'ready' | 'joined') => {
    const limited = (options: WaitOptions): Promise<void> =>
      namingCaller(options, () =>
        within(checkOptions(`host.${call}`, options, waitChecks), { clock, timedOut }, () => lifecycle[call]()),
      );
    return (options?: WaitOptions): Promise<void> => (options === undefined ? lifecycle[call]() : limited(options));
  };
  void lifecycle.closed.then(() => events.close());
  return {
    ...rest,
    service(role) {
      checkValue('host.service', 'role', role, isRole);
      return service(role);
    },
    start: withWaitOptions('start'),
    ready: withWaitOptions('ready'),
    joined: withWaitOptions('joined'),
    on: events.on.bind(events),
    events: (options) => events.iterate(options),
    // JavaScript lets a caller pass the options of `stop`, and ignoring `leave: false` would do the opposite.
    close: (given?: unknown) =>
      isRecord(given) && given['leave'] === false ? lifecycle.stop({ leave: false }) : lifecycle.stop(),
    closed: lifecycle.closed,
    async stop(given) {
      // A node that is told to stop must stop, so invalid options reject the call only after it has stopped.
      let options: StopOptions = { leave: given?.leave !== false };
      try {
        options = checkOptions('host.stop', given, stopChecks);
      } finally {
        await lifecycle.stop(options);
      }
    },
    [Symbol.asyncDispose]: () => lifecycle.stop(),
  };
}
