import type { StopCheckDocument } from '@grp/node/api';
import { durationText } from '../words.ts';

type StopCheck = Pick<StopCheckDocument, 'mayStop' | 'mayDiscardDisk' | 'obstacles'>;

/** Whether a node may be stopped and its disk be given up; if not, why and for how long. */
export function stopText(check: StopCheck | undefined): string {
  if (check === undefined) return 'It is not known whether it may be stopped.';
  if (check.mayDiscardDisk) return 'It may be stopped, and its disk may be given up.';
  const obstacles = check.obstacles.filter(({ against }) => check.mayStop || against === 'stop');
  const why = [...new Set(obstacles.map(({ reason }) => reason))].join('; ');
  const waitMs = Math.max(...obstacles.map((one) => one.waitMs ?? Infinity));
  const wait = Number.isFinite(waitMs) ? ` Wait about ${durationText(Math.max(1_000, waitMs))}.` : '';
  const isUnknown = obstacles.every((one) => one.isUnknown === true);
  const refusal = isUnknown ? 'It is not known whether it may be stopped' : 'Do not stop it now';
  return `${check.mayStop ? 'It may be stopped, but keep its disk' : refusal}: ${why}.${wait}`;
}
