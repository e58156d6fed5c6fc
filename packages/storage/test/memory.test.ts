import { expect, test } from 'vitest';
import { hardLimitOf } from '../src/nodejs/memory.ts';

const limitsIn = (folder: string) => ({
  '/proc/self/cgroup': '5:cpu:/\n4:memory:/docker/1f\n',
  [`${folder}/memory.soft_limit_in_bytes`]: '128\n',
  [`${folder}/memory.limit_in_bytes`]: '2048\n',
});

test.each<[string, Record<string, string>, number, number]>([
  ['a soft limit of a service', limitsIn('/sys/fs/cgroup/memory/docker/1f'), 128, 2_048],
  ['a soft limit of a container', limitsIn('/sys/fs/cgroup/memory'), 128, 2_048],
  ['a hard limit', limitsIn('/sys/fs/cgroup/memory'), 2_048, 2_048],
  ['a limit of cgroup v2', { '/proc/self/cgroup': '0::/\n' }, 128, 128],
])('the hard limit is found if Node.js reports %s', (_, files, reported, hard) => {
  expect(hardLimitOf(reported, (file) => files[file] ?? '')).toBe(hard);
});
