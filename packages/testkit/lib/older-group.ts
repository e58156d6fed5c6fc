import { createHash } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { levelMark } from '@grp/storage/node';

/** Makes the directory of a node's stopped Raft server look as if a release up to 0.3.0 had founded its group. */
export function asOlderGroup(dataDir: string, group: string): void {
  const folder = join(dataDir, 'raft', group);
  levelMark(folder).remove();

  const file = join(folder, 'group.json');
  const [memory = ''] = readFileSync(file, 'utf8').split('\n');
  const text = JSON.stringify({ ...(JSON.parse(memory) as object), firstLevel: undefined });
  writeFileSync(file, `${text}\n${createHash('sha256').update(text).digest('hex')}\n`);
}
