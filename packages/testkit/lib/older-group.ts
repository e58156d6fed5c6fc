import { createHash } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { levelMark } from '@grp/storage/internal/node';

/**
 * Rewrites the files of a stopped Raft server so that its group appears to have been founded by release 0.3.0 or
 * earlier. Such a group starts at format level 1, the oldest set of log features, so tests can watch its level rise.
 */
export function asOlderGroup(dataDir: string, group: string): void {
  const folder = join(dataDir, 'raft', group);
  levelMark(folder).write(1);

  // The file has a line of JSON and a line with its checksum. Remove `firstLevel`, which those releases did not write.
  const file = join(folder, 'group.json');
  const [memory = ''] = readFileSync(file, 'utf8').split('\n');
  const text = JSON.stringify({ ...(JSON.parse(memory) as object), firstLevel: undefined });
  writeFileSync(file, `${text}\n${createHash('sha256').update(text).digest('hex')}\n`);
}
