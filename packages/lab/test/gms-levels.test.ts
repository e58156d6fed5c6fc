// The lessons of the lab: each scenario under each level does what its table says, and the table says why.
import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import type { LabReport } from '../src/gms/levels/divergence.ts';
import { levels, runLevel } from '../src/gms/levels/index.ts';
import { labScenarios, type LabScenario } from '../src/scenarios.ts';

// The page that teaches with these runs, without its line breaks.
const page = readFileSync(new URL('../../../docs/lab/gms.md', import.meta.url), 'utf8').replaceAll(/\n(> )?/g, ' ');
const names = Object.keys(levels);
const cases = labScenarios.flatMap((scenario) => names.map((level) => [scenario.name, level, scenario] as const));

function scenario(name: string): LabScenario {
  return labScenarios.find((one) => one.name === name) as LabScenario;
}

async function run(name: string, level: string): Promise<LabReport> {
  const { plan, seed } = scenario(name);
  return runLevel(plan, level, seed);
}

function broken({ violations }: LabReport): readonly string[] {
  return [...new Set(violations.map(({ checker }) => checker))];
}

function coloursOf({ workers }: LabReport): readonly string[] {
  return workers.filter(({ state, view }) => state === 'running' && view !== undefined).map(({ colour }) => colour);
}

describe('scenarios', () => {
  test.each(cases)('%s under %s breaks what its table says', async (_name, level, { plan, seed, expect: wanted }) => {
    const report = await runLevel(plan, level, seed);
    expect(broken(report)).toEqual(wanted[level]);
    expect(wanted[level]?.length === 0 && report.divergence !== undefined).toBe(false);
    expect(new Set(coloursOf(report)).size === 1).toBe(report.divergence === undefined);
    const again = await runLevel(plan, level, seed);
    expect(again.traceHash).toBe(report.traceHash);
  });

  test('each has a name, a question, an answer, and a line for every level', () => {
    expect(labScenarios.map(({ name }) => name)).toContain('gms2-crash');
    expect(new Set(labScenarios.map(({ name }) => name)).size).toBe(labScenarios.length);
    for (const { name, level, question, explanation, expect: wanted } of labScenarios) {
      expect(name).toMatch(/^gms[1-4]-[a-z-]+$/);
      expect(name.startsWith(level)).toBe(true);
      expect(question).toMatch(/\?$/);
      expect(explanation.length).toBeGreaterThan(100);
      expect(Object.keys(wanted)).toEqual(['gms1', 'gms2', 'gms3', 'gms4', 'full']);
      expect(wanted['full']).toEqual([]);
    }
  });
});

describe('the first difference, in one sentence', () => {
  test.each([
    [
      'gms2-crash',
      'gms2',
      'At position 3, n2 delivered n1-3, and n3 delivered n2-1: n1 crashed in the middle of this multicast, ' +
        'before it sent n1-3 to n3.',
    ],
    [
      'gms3-loss',
      'gms3',
      'At position 7, n1 delivered n2-2, and n2 delivered nothing more: n2-2 was lost on the way from n1 to n2.',
    ],
    [
      'gms4-takeover',
      'gms4',
      'At position 3, n2 delivered n4-1, and n3 delivered n1-4: n1 gave the number 3 to n1-3; n2 did not ' +
        'know that and gave it to view 2.',
    ],
    [
      'gms4-join',
      'gms4',
      'At position 5, n2 delivered n3-2, and n4 delivered nothing more: n4 received n3-2 but waits for ' +
        'number 5 (view 2), which it rejects, because it comes from a leader that n4 no longer follows.',
    ],
    [
      'gms4-suspicion',
      'gms4',
      'At position 9, n1 delivered n1-3, and n2 delivered n2-3: n1 had numbered n1-3, and n2 had numbered ' +
        'n2-3, because both believed that they were the leader.',
    ],
  ])('%s under %s', async (name, level, sentence) => {
    expect((await run(name, level)).divergence?.sentence).toBe(sentence);
    expect(page).toContain(sentence);
  });
});

test('the page describes every scenario', () => {
  for (const { name } of labScenarios) expect(page).toContain(`### ${name}: `);
});

test('gms2-crash: under gms2 the colours of the survivors differ, from gms3 up they do not', async () => {
  expect(coloursOf(await run('gms2-crash', 'gms2'))).toEqual(['#54a562', '#0a9805', '#0a9805']);
  for (const level of names.filter((name) => name > 'gms2' || name === 'full')) {
    expect(new Set(coloursOf(await run('gms2-crash', level))).size).toBe(1);
  }
});
