// Validates the options that a test passes to the simulator. Without these checks, an invalid value could silently
// disable a fault, and the test would pass without having tested anything.
import type { Check } from '@grp/core';
import { is, type OptionChecks } from '@grp/core/internal';
import type { DiskSettings } from './disk.ts';
import type { LinkSettings } from './links.ts';
import type { StreamSettings } from './streams.ts';

/** Accepts a virtual time. Negative values are allowed: `world.at` treats a time in the past as now. */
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
