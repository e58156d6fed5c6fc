import { expect, test } from 'vitest';
import { readCgroupLimit, readFreeMemory, hardLimitOf } from '../src/nodejs/memory.ts';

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

function readerOf(own: string, files: Record<string, string>): (file: string) => string {
  return (file) => (file === '/proc/self/cgroup' ? own : (files[file.replace('/sys/fs/cgroup/', '')] ?? ''));
}

const v2 = '0::/apps.slice/grp.service\n';
const v1 = '4:memory:/apps/grp\n0::/\n';
const v1Unlimited = '9223372036854771712\n';

test.each<[string, string, Record<string, string>, number]>([
  ['v2: on the slice', v2, { 'apps.slice/memory.max': '512\n', 'apps.slice/grp.service/memory.max': 'max\n' }, 512],
  ['v2: on both', v2, { 'apps.slice/memory.max': '512\n', 'apps.slice/grp.service/memory.max': '256\n' }, 256],
  ['v2: as memory.high', v2, { 'apps.slice/memory.max': '512\n', 'apps.slice/memory.high': '400\n' }, 400],
  ['v2: on the container around a service', v2, { 'memory.max': '512\n' }, 512],
  ['v2: only on a sibling', v2, { 'apps.slice/other.service/memory.max': '512\n' }, Infinity],
  ['v2: on a root that the process has left', '0::/../other\n', { 'memory.max': '512\n' }, Infinity],
  [
    'v1: on the parent',
    v1,
    { 'memory/apps/memory.limit_in_bytes': '512\n', 'memory/apps/grp/memory.limit_in_bytes': v1Unlimited },
    512,
  ],
  [
    'v1: on a parent that a container cannot see',
    v1,
    { 'memory/memory.limit_in_bytes': v1Unlimited, 'memory/memory.stat': 'rss 1\nhierarchical_memory_limit 512\n' },
    512,
  ],
  ['v1: only as a soft limit', v1, { 'memory/apps/memory.soft_limit_in_bytes': '128\n' }, Infinity],
  ['no cgroups', '', {}, Infinity],
])('the smallest limit of the own cgroup and its parents counts (%s)', (_, own, files, bytes) => {
  expect(readCgroupLimit(readerOf(own, files))).toBe(bytes);
});

const full = { 'memory.max': '512\n', 'memory.current': '512\n' };

test.each<[string, string, Record<string, string>, number]>([
  ['v2: full of cached files', v2, { ...full, 'memory.stat': 'anon 112\ninactive_file 300\nactive_file 100\n' }, 400],
  ['v2: full of files in tmpfs', v2, { ...full, 'memory.stat': 'file 400\nshmem 400\nactive_file 0\n' }, 0],
  ['v2: a sibling uses the slice', v2, { 'apps.slice/memory.max': '512\n', 'apps.slice/memory.current': '500\n' }, 12],
  ['v2: the host has less', v2, { ...full, 'memory.max': '4096\n' }, 1_000],
  [
    'v1: full of cached files',
    v1,
    {
      'memory/memory.limit_in_bytes': '512\n',
      'memory/memory.usage_in_bytes': '512\n',
      'memory/memory.stat': 'active_file 1\ntotal_inactive_file 300\ntotal_active_file 100\n',
    },
    400,
  ],
  ['no cgroups', '', {}, 1_000],
])('free memory includes the file cache, within all limits (%s)', (_, own, files, bytes) => {
  expect(readFreeMemory(readerOf(own, files), 1_000)).toBe(bytes);
});
