import { spawn } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { bringDown, clusterDocument, restartNode } from '../src/commands/cluster/control.ts';
import {
  nodeFiles,
  readState,
  requireNode,
  requireState,
  resolveNode,
  updateNode,
  updateState,
  type ClusterNode,
} from '../src/client/cluster-state.ts';
import { isAlive, lookUp, parseStat, sendSignal } from '../src/client/processes.ts';
import { lastLines } from '../src/commands/cluster/index.ts';

const folder = (): string => mkdtempSync(join(tmpdir(), 'grp-cli-'));
// No process has this number: Linux stops at 4,194,304.
const nobody = 999_999_999;

function node(id: string, change: Partial<ClusterNode> = {}): ClusterNode {
  const ports = { swim: 1, http: 8 };
  return {
    id,
    pid: nobody,
    startTicks: 1,
    intended: 'up',
    roles: ['swim'],
    bind: '127.0.0.1:1',
    http: 'http://127.0.0.1:8',
    ports,
    ...change,
  };
}

describe('processes', () => {
  test('a stat line is read behind a name that holds anything', () => {
    const rest = ['S', ...Array.from({ length: 18 }, () => '0'), '4711', '0'];
    const line = `12 (a) b (c) S 1) ${rest.join(' ')}`;
    expect(parseStat(line)).toEqual({ startTicks: 4_711, paused: false });
    expect(parseStat(line.replace(' S 0', ' T 0'))).toEqual({ startTicks: 4_711, paused: true });
    expect(parseStat(line.replace(' S 0', ' Z 0'))).toBeUndefined();
    expect(parseStat('')).toBeUndefined();
  });

  test('this process is alive under its own mark only', () => {
    const startTicks = lookUp(process.pid)?.startTicks ?? null;
    expect(isAlive({ pid: process.pid, startTicks })).toBe(true);
    expect(isAlive({ pid: nobody, startTicks: null })).toBe(false);
  });

  test.runIf(process.platform === 'linux')('a number that was given to another process is not the same process', () => {
    expect(isAlive({ pid: process.pid, startTicks: (lookUp(process.pid)?.startTicks ?? 0) + 1 })).toBe(false);
  });

  test('without a start time, "cluster down" ends a node, but not another program with the id of a node', async () => {
    const [other, own] = ['editor', 'grp node n2'].map((argv0) => spawn('sleep', ['100'], { argv0 }));
    onTestFinished(() => void [other, own].map((child) => child?.kill()));
    const marks = [other, own].map((child) => ({ pid: child?.pid ?? 0, startTicks: null }));
    await expect.poll(() => marks.map((mark) => isAlive(mark))).toEqual([false, true]);
    const dir = folder();
    await updateState(dir, () => marks.map((mark, index) => node(`n${index + 1}`, mark)));
    await bringDown({ dir, timeoutMs: 10_000 });
    expect(marks.map(({ pid }) => lookUp(pid) !== undefined)).toEqual([true, false]);
  });

  test('a signal never goes to a group or another process', () => {
    for (const pid of [0, -1, nobody]) expect(sendSignal({ pid, startTicks: null }, 'SIGCONT')).toBe(false);
  });
});

describe('the state of a cluster', () => {
  test('is undefined before there is one, and named when it is needed', async () => {
    const dir = folder();
    expect(await readState(dir)).toBeUndefined();
    await expect(requireState(dir)).rejects.toMatchObject({ code: 'CLUSTER_NONE', kind: 'not-found' });
  });

  test('survives concurrent changes: none is lost, no file is left', async () => {
    const dir = folder();
    await updateState(dir, () => ['n1', 'n2', 'n3', 'n4'].map((id) => node(id)));
    await Promise.all(['n1', 'n2', 'n3', 'n4'].map((id) => updateNode(dir, id, { intended: 'killed' })));
    const state = await requireState(dir);
    expect(state.nodes.map(({ intended }) => intended)).toEqual(['killed', 'killed', 'killed', 'killed']);
    expect(readdirSync(dir)).toEqual(['state.json']);
  });

  test.each([
    ['has died', nobody],
    ['had the id of this process', process.pid],
  ])('a lock whose owner %s is removed', async (_, pid) => {
    const dir = folder();
    writeFileSync(join(dir, `state.lock.${pid}`), '');
    await updateState(dir, () => [node('n1')]);
    expect(readdirSync(dir)).toEqual(['state.json']);
  });

  test('a lock whose owner runs is left alone, and the change waits for it', async () => {
    const dir = folder();
    const [held, stale] = [process.ppid, nobody].map((pid) => join(dir, `state.lock.${pid}`)) as [string, string];
    for (const file of [held, stale]) writeFileSync(file, '');
    const changed = updateState(dir, () => [node(existsSync(held) ? 'too-early' : 'n1')]);
    await expect.poll(() => existsSync(stale), { timeout: 4_000 }).toBe(false);
    rmSync(held);
    expect((await changed).nodes).toMatchObject([{ id: 'n1' }]);
  });

  test.each([
    ['not JSON', '{'],
    ['another schema', '{"schema":"grp.cluster.state/9","nodes":[]}'],
    ['nodes that are none', '{"schema":"grp.cluster.state/1","nodes":[1]}'],
  ])('a file that is %s is refused', async (_, text) => {
    const dir = folder();
    writeFileSync(join(dir, 'state.json'), text);
    await expect(readState(dir)).rejects.toMatchObject({ code: 'CLUSTER_STATE_INVALID' });
  });

  test('does not hide the nodes of this host and of others once the cluster is stopped', async () => {
    const dir = folder();
    expect(await resolveNode(undefined, dir)).toEqual({ url: 'http://127.0.0.1:7953', isInstead: false });
    await updateState(dir, () => [node('n1')]);
    expect(await resolveNode(undefined, dir)).toEqual({ url: 'http://127.0.0.1:7953', isInstead: true });
    expect(await resolveNode('server2', dir)).toMatchObject({ url: 'http://server2:7953' });
    await expect(resolveNode('n1', dir)).rejects.toMatchObject({
      code: 'CLI_NODE_UNREACHABLE',
      hint: expect.stringContaining('cluster restart n1'),
    });

    await updateState(dir, () => [{ ...node('n1'), intended: 'stopped' }]);
    expect(await resolveNode(undefined, dir)).toEqual({ url: 'http://127.0.0.1:7953', isInstead: false });
  });

  test.runIf(process.platform === 'linux')(
    'leads commands to its first running node, or to the node that is named',
    async () => {
      const dir = folder();
      await expect(resolveNode('n1', dir)).rejects.toMatchObject({ code: 'CLUSTER_NONE' });
      const running = { pid: process.pid, startTicks: lookUp(process.pid)?.startTicks ?? null };
      const at = (port: number) => ({ ...running, http: `http://127.0.0.1:${port}` });
      await updateState(dir, () => [node('n1'), node('n2', at(2)), node('n3', at(3))]);
      expect(await resolveNode(undefined, dir)).toEqual({ url: 'http://127.0.0.1:2', isInstead: false });
      expect(await resolveNode('n3', dir)).toEqual({ url: 'http://127.0.0.1:3', isInstead: false });
      await expect(resolveNode('n4', dir)).rejects.toMatchObject({ code: 'CLUSTER_NODE_UNKNOWN' });
    },
  );

  test('keeps commands away from the default port while all its nodes are killed', async () => {
    const dir = folder();
    await updateState(dir, () => ['n1', 'n2'].map((id) => node(id, { intended: 'killed' })));
    await expect(resolveNode(undefined, dir)).rejects.toMatchObject({
      code: 'CLI_NODE_UNREACHABLE',
      hint: expect.stringContaining('cluster restart n1'),
    });
  });

  test('an unknown id is answered with the known ones', async () => {
    const dir = folder();
    const state = await updateState(dir, () => [node('n1'), node('n2')]);
    expect(requireNode(state, 'n2').id).toBe('n2');
    expect(() => requireNode(state, 'n9')).toThrow(
      expect.objectContaining({ code: 'CLUSTER_NODE_UNKNOWN', hint: 'The nodes are: n1, n2.' }),
    );
  });

  test('the restart of a node of an earlier, larger cluster names the size that brings it back', async () => {
    const dir = folder();
    await updateState(dir, () => [node('n1'), node('n2')]);
    mkdirSync(nodeFiles(dir, 'n3').data, { recursive: true });
    await expect(restartNode(dir, 'n3', { empty: false, timeoutMs: 1_000 })).rejects.toMatchObject({
      hint: expect.stringContaining('--nodes 3'),
    });
  });

  test('a new cluster has a new beginning, a change to the old one does not', async () => {
    const dir = folder();
    const old = { schema: 'grp.cluster.state/1', startedAt: '2020-01-01T00:00:00.000Z', nodes: [node('n1')] };
    writeFileSync(join(dir, 'state.json'), JSON.stringify(old));
    expect((await updateNode(dir, 'n1', { intended: 'killed' })).startedAt).toBe(old.startedAt);
    expect((await updateState(dir, () => [node('n1', { pid: 0 })])).startedAt).not.toBe(old.startedAt);
  });
});

describe('what a node that has ended is called', () => {
  test.each([
    ['killed', { intended: 'killed' }, undefined, { state: 'killed' }],
    ['stopped when asked', { intended: 'stopped' }, undefined, { state: 'stopped' }],
    ['stopped when it left by itself', {}, { pid: nobody, code: 0 }, { state: 'stopped' }],
    ['exited with its code', {}, { pid: nobody, code: 5 }, { state: 'exited', exitCode: 5 }],
    ['exited without a word', {}, undefined, { state: 'exited', exitCode: null }],
    ['exited, whatever an earlier life said', {}, { pid: 1, code: 0 }, { state: 'exited', exitCode: null }],
  ] as const)('%s', async (_, change, exit, expected) => {
    const dir = folder();
    const state = await updateState(dir, () => [node('n1', change)]);
    const files = nodeFiles(dir, 'n1');
    mkdirSync(files.folder, { recursive: true });
    if (exit !== undefined) writeFileSync(files.exit, JSON.stringify(exit));
    const { nodes, schema } = await clusterDocument(dir, state);
    expect(schema).toBe('grp.cluster.status/1');
    expect(nodes[0]).toMatchObject({
      id: 'n1',
      roles: ['swim'],
      http: 'http://127.0.0.1:8',
      ports: { swim: 1 },
      ...expected,
    });
  });

  test.runIf(process.platform === 'linux')('a number that now belongs to another process is not the node', async () => {
    const dir = folder();
    const startTicks = (lookUp(process.pid)?.startTicks ?? 0) + 1;
    const state = await updateState(dir, () => [node('n1', { pid: process.pid, startTicks })]);
    expect((await clusterDocument(dir, state)).nodes[0]?.state).toBe('exited');
  });
});

test('the last lines of a log, and where what is new begins', async () => {
  const file = join(folder(), 'n1.log');
  writeFileSync(file, 'one\ntwo\nthree\nhalf');
  expect(await lastLines(file, 2)).toEqual({ lines: ['two', 'three'], end: 14 });
  expect((await lastLines(file, 0)).lines).toEqual([]);
  expect(readFileSync(file).subarray(14).toString()).toBe('half');
  await expect(lastLines(join(folder(), 'none'), 1)).rejects.toMatchObject({ code: 'CLI_FILE_UNREADABLE' });
});

test('a log that ends within a character is followed from the start of that line', async () => {
  const file = join(folder(), 'n1.log');
  writeFileSync(file, Buffer.from('one\ncafé').subarray(0, -1));
  expect(await lastLines(file, 5)).toEqual({ lines: ['one'], end: 4 });
});
