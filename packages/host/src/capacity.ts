// What can fill up in a node, and the warning that comes before it does.
import { bytesText } from './api/text.ts';
import type { Impaired } from './ports.ts';

/** Something that can fill up. The host shows it as metrics, and warns from 80 % on. */
export interface Capacity {
  /** Such as `keys`. The code of the warning is this name and `-limit`. */
  readonly name: string;
  readonly used: number;
  readonly max: number;
  /** Default: a count. */
  readonly unit?: 'bytes';
  /** What an operator can do, as the end of a sentence. */
  readonly wayOut: string;
}

/** A capacity of a role, or of the process (`node`). */
export interface RoleCapacity extends Capacity {
  readonly role: string;
}

const nearShare = 0.8;

export function capacityWarning({ name, used, max, unit, wayOut }: Capacity): Impaired | undefined {
  if (used < max * nearShare) return undefined;
  const text = unit === 'bytes' ? bytesText : String;
  const state = used < max ? 'near' : 'at';
  return {
    code: `${name}-limit`,
    reason: `it is ${state} its limit for ${name}, with ${text(used)} of ${text(max)}; ${wayOut}`,
  };
}
