import type { StopCheckDocument } from '@grp/node/api';
import { durationText } from '../words.ts';

type StopCheck = Pick<StopCheckDocument, 'mayStop' | 'mayDiscardDisk' | 'obstacles'>;

/**
 * Tells the operator whether it is safe to stop a node, and whether it is also safe to discard its disk. If not, the
 * text gives the reasons and, if all of them are temporary, how long to wait. For a node whose process `hasEnded`, only
 * the disk is in question.
 */
export function stopText(check: StopCheck | undefined, { hasEnded = false } = {}): string {
  if (check === undefined) return `It is not known whether ${hasEnded ? 'its disk is needed' : 'it may be stopped'}.`;
  if (check.mayDiscardDisk) {
    return `${hasEnded ? 'It does not run' : 'It may be stopped'}, and its disk may be given up.`;
  }
  // If the node must not even be stopped, leave out the obstacles that only concern its disk.
  const obstacles = check.obstacles.filter(({ against }) => check.mayStop || against === 'stop');
  const why = [...new Set(obstacles.map(({ reason }) => reason))].join('; ');
  const waitMs = Math.max(...obstacles.map((one) => one.waitMs ?? Infinity));
  const wait = Number.isFinite(waitMs) ? ` Wait about ${durationText(Math.max(1_000, waitMs))}.` : '';
  if (hasEnded) return `It does not run. Keep its disk: ${why}.${wait}`;
  const isUnknown = obstacles.every((one) => one.isUnknown === true);
  const refusal = isUnknown ? 'It is not known whether it may be stopped' : 'Do not stop it now';
  return `${check.mayStop ? 'It may be stopped, but keep its disk' : refusal}: ${why}.${wait}`;
}
