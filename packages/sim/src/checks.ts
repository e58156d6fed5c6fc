// What a test may pass to the simulator. A wrong value would make a run pass although it has tried nothing.
import { is, type Check, type OptionChecks } from '@grp/core/edge';
import type { DiskSettings } from './disk.ts';
import type { LinkSettings } from './links.ts';
import type { StreamSettings } from './streams.ts';

/** A virtual time, or a length of it. A time in the past means now. */
export const timeCheck: Check = is.number({ min: -Infinity, max: Infinity });

const amount = is.number({ min: 0, max: Infinity });
const delay = is.either(
  amount,
  is.options({ minMs: amount, maxMs: amount, meanMs: amount, medianMs: amount, sigma: amount }),
);

export const linkChecks: OptionChecks<LinkSettings> = {
  delay,
  loss: amount,
  duplication: amount,
  reorder: amount,
  reorderMs: amount,
  corruption: amount,
  bandwidth: amount,
  queueBytesMax: amount,
  mtuBytes: amount,
};

export const streamChecks: OptionChecks<StreamSettings> = {
  windowBytes: amount,
  writeBufferBytes: amount,
  timeoutMs: amount,
  retryMs: amount,
  retryMsMax: amount,
  backlogMax: amount,
};

export const diskChecks: OptionChecks<DiskSettings> = { capacityBytes: amount, operation: delay, sync: delay };
