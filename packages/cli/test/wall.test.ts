import picocolors from 'picocolors';
import { stripVTControlCharacters } from 'node:util';
import { describe, expect, test } from 'vitest';
import { depthOf, swatch } from '../src/commands/gms/wall/terminal.ts';
import { drawWall } from '../src/commands/gms/wall/draw.ts';
import { Wall } from '../src/commands/gms/wall/wall.ts';

const colours = picocolors.createColors(false);
const at = (sequence: number, colour: string, view = 3, founding = 'one') => ({ sequence, colour, view, founding });
const plain = { colours, depth: 1, width: 100, selected: undefined, help: undefined } as const;

describe('the wall', () => {
  test('compares workers at the same message, however far each is', () => {
    const wall = new Wall(['n1', 'n2']);
    expect(wall.state.equal).toBeUndefined();
    wall.show('n1', at(1, '#000001'));
    wall.show('n1', at(2, '#000002'));
    expect(wall.state.equal).toBeUndefined();
    wall.show('n2', at(1, '#000001'));
    expect(wall.state).toMatchObject({ equal: true, divergedAt: undefined });
    expect(drawWall(wall, plain)).toContain('no worker responds');
    wall.update('n1', { status: 'joined' });
    expect(drawWall(wall, plain)).toContain('all equal');
  });

  test('does not end with all equal while a member of the same group is behind', () => {
    const wall = new Wall();
    for (const id of ['n1', 'n2', 'n3', 'apart']) wall.update(id, { status: 'joined' });
    for (const id of ['n1', 'n2', 'n3']) wall.show(id, at(1, '#000001'));
    wall.show('apart', at(9, '#000009', 3, 'other'));
    wall.update('n3', { status: 'gone' });
    wall.show('n1', at(2, '#000002'));
    wall.noteEnd();
    expect(wall.state).toMatchObject({ equal: undefined, behind: [{ id: 'n2' }] });
    expect(drawWall(wall, plain)).toMatch(/the last messages are missing at n2$/);
    wall.show('n1', at(3, '#000003'));
    wall.show('n2', at(2, '#000002'));
    expect(wall.state).toMatchObject({ equal: true, behind: [] });
  });

  test('does not compare a worker with itself', () => {
    const wall = new Wall(['n1', 'n2']);
    wall.show('n1', at(1, '#000001'));
    wall.show('n1', at(1, '#000001'));
    expect(wall.state.equal).toBeUndefined();
  });

  test('shows the names of nodes, and for one that cannot be seen the reason in place of its colours', () => {
    const wall = new Wall(['10.144.100.101:7953', '10.144.100.102:7953']);
    wall.update('10.144.100.101:7953', { name: 'server1', status: 'joined' });
    wall.update('10.144.100.102:7953', { reason: 'no answer in time' });
    const [, first = '', second = ''] = drawWall(wall, plain).split('\n');
    expect(first).toMatch(/^ {2}server1 +joined/);
    expect(second).toBe('  10.144.100.102:7953 unknown   no answer in time');
  });

  test('cuts no host name at 80 columns', () => {
    const names = [1, 2].map((host) => `ip-172-31-112-20${host}.eu-central-1.compute.internal`);
    const wall = new Wall(names);
    for (const name of names) wall.update(name, { status: 'joined' });
    for (const name of names) wall.show(name, at(1, '#000001'));
    const lines = drawWall(wall, { ...plain, width: 80 }).split('\n');
    expect(lines.map((line) => line.trim())).toEqual(expect.arrayContaining(names));
    expect(lines.filter((line) => line.length > 80)).toEqual([]);
  });

  test('keeps the first difference, and never says equal again', () => {
    const wall = new Wall(['n1', 'n2']);
    wall.show('n1', at(7, '#000001'));
    wall.show('n2', at(7, '#000002'));
    wall.show('n1', at(8, '#000003'));
    wall.show('n2', at(8, '#000003'));
    expect(wall.state).toMatchObject({ equal: false, divergedAt: 7 });
    expect(drawWall(wall, plain)).toContain('DIVERGED: different colours after message 7');
  });

  test('does not compare what a crashed worker delivered last with what the others delivered in the next view', () => {
    const wall = new Wall(['n1', 'n2', 'n3']);
    wall.show('n1', at(7, '#000001', 3));
    wall.show('n2', at(7, '#000002', 4));
    expect(wall.state.equal).toBeUndefined();
    wall.show('n3', at(7, '#000002', 4));
    expect(wall.state).toMatchObject({ equal: true, divergedAt: undefined });
  });

  test('does not compare workers of two groups', () => {
    const wall = new Wall(['n1', 'n2']);
    wall.show('n1', at(7, '#000001', 3, 'one'));
    wall.show('n2', at(7, '#000002', 3, 'two'));
    expect(wall.state.equal).toBeUndefined();
  });

  test('draws a line per worker with leader, view, sequence and the last colours under each other', () => {
    const wall = new Wall(['n1', 'n2']);
    for (const id of ['n1', 'n2']) wall.update(id, { status: 'joined', view: 3, leads: id === 'n1' });
    for (const sequence of [1, 2, 3]) wall.show('n1', at(sequence, `#00000${sequence}`));
    wall.show('n2', at(2, '#000002'));
    const [, first = '', second = ''] = drawWall(wall, { ...plain, selected: 'n2' }).split('\n');
    expect(first).toMatch(/^ ★n1 +joined +v3 +3 [A-Z]{6} {2}[A-Z]{2} [A-Z]{2} [A-Z]{2}/);
    expect(second).toMatch(/^› n2 +joined +v3 +2 [A-Z]{6}/);
    expect(second.indexOf(swatch('#000002', 2, 1), 42)).toBe(first.indexOf(swatch('#000002', 2, 1), 42));
  });

  test('fits the terminal', () => {
    const wall = new Wall(['n1']);
    for (let sequence = 1; sequence < 500; sequence++) wall.show('n1', at(sequence, '#123456'));
    for (const depth of [1, 8, 24] as const) {
      const widths = drawWall(wall, { ...plain, width: 80, depth })
        .split('\n')
        .map((line) => stripVTControlCharacters(line).length);
      expect(Math.max(...widths)).toBeLessThanOrEqual(80);
    }
  });

  test('remembers a bounded number of colours', () => {
    const wall = new Wall(['n1', 'n2']);
    for (let sequence = 1; sequence <= 5_000; sequence++) wall.show('n1', at(sequence, '#123456'));
    expect(wall.strip('n1', 1, 5_000).filter((colour) => colour !== undefined)).toHaveLength(4_096);
  });
});

describe('a swatch', () => {
  test('in all depths', () => {
    expect(swatch('#ff8000', 2, 24)).toBe('\u001B[48;2;255;128;0m  \u001B[0m');
    expect(swatch('#ff8000', 2, 8)).toBe('\u001B[48;5;214m  \u001B[0m');
    expect(swatch('#ff8000', 2, 1)).toMatch(/^[A-Z]{2}$/);
    expect(swatch('#ff8001', 2, 1)).not.toBe(swatch('#ff8000', 2, 1));
  });

  test('asks the terminal what it can', () => {
    const terminal = (depth: number) => ({ isTTY: true, getColorDepth: () => depth });
    expect([24, 8, 4, 1].map((depth) => depthOf(terminal(depth), false))).toEqual([24, 8, 1, 1]);
    expect(depthOf(terminal(24), true)).toBe(1);
    expect(depthOf({ isTTY: false, getColorDepth: () => 24 }, false)).toBe(1);
  });
});
