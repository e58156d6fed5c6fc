import { readFileSync } from 'node:fs';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import type { LabStudy, StudyReport } from '../src/engine/study.ts';
import { labStudies } from '../src/studies/index.ts';

const page = readFileSync(new URL('../../../docs/lab/studies.md', import.meta.url), 'utf8').replaceAll(/\s+/g, ' ');

function study(name: string): LabStudy {
  const found = labStudies.find((known) => known.name === name);
  if (found === undefined) throw new Error(`no study ${name}`);
  return found;
}

/** Runs a study. A fact is found by its whole label, and a missing fact or a wrong unit fails the test. */
async function run(name: string, variant: string, seed = study(name).seed) {
  const { facts } = await study(name).run(variant, seed);
  const fact = (label: string): string => {
    const found = facts.find(({ what }) => what === label);
    if (found === undefined) throw new Error(`no fact "${label}" among ${JSON.stringify(facts)}`);
    return found.value;
  };
  const durationMs = (label: string): number => {
    const [, amount, unit] = /^([\d.]+) (ms|s)$/.exec(fact(label)) ?? [];
    if (amount === undefined) throw new Error(`"${label}" is no duration: ${fact(label)}`);
    return Number(amount) * (unit === 's' ? 1_000 : 1);
  };
  return { fact, durationMs };
}

const broken = ({ violations }: StudyReport): readonly string[] =>
  [...new Set(violations.map(({ checker }) => checker))].toSorted();

describe.each(labStudies)('$name', ({ name, question, explanation, variants, expect: wanted, variant, seed }) => {
  test('asks, answers, and is on the page', () => {
    expect(question).toMatch(/\?$/);
    expect(explanation.length).toBeGreaterThan(100);
    expect(Object.keys(wanted)).toEqual(Object.keys(variants));
    expect(Object.keys(variants)).toContain(variant);
    expect(page).toContain(`## ${name}: `);
  });

  test.each(Object.keys(variants))('%s breaks what the study says, and nothing else', async (chosen) => {
    const warn = vi.spyOn(process, 'emitWarning');
    onTestFinished(() => warn.mockRestore());
    const report = await study(name).run(chosen, seed);
    expect(warn).not.toHaveBeenCalled();
    expect(broken(report)).toEqual((wanted[chosen] ?? []).toSorted());
    expect(report.trace.events.length).toBeGreaterThan(50);
    expect(report.trace.lanes.length).toBeGreaterThan(2);
  });

  test('comes out the same from the same seed', async () => {
    const one = await study(name).run(variant, seed);
    const other = await study(name).run(variant, seed);
    expect(other).toEqual(one);
  });
});

describe('order', () => {
  test('fifo: cat sees the answer before the question', async () => {
    const { fact } = await run('order', 'fifo');
    expect(fact('cat sees')).toBe('dan-1 bob-1 dan-2 ann-1');
    expect(page).toContain('`dan-1 bob-1 dan-2 ann-1`');
  });

  test('causal: the question comes first everywhere, and the rows still differ', async () => {
    const { fact } = await run('order', 'causal');
    for (const name of ['ann', 'bob', 'cat', 'dan']) {
      expect(fact(`${name} sees`).indexOf('ann-1')).toBeLessThan(fact(`${name} sees`).indexOf('bob-1'));
    }
    expect(Number(fact('different rows (1: all are equal)'))).toBeGreaterThan(1);
  });

  test.each([1, 2, 3, 4, 5])('total, seed %i: one row for all, and the longest wait is longer', async (seed) => {
    const [total, fifo] = [await run('order', 'total', seed), await run('order', 'fifo', seed)];
    expect(total.fact('different rows (1: all are equal)')).toBe('1');
    const wait = 'longest wait from saying to seeing';
    expect(total.durationMs(wait)).toBeGreaterThan(fifo.durationMs(wait));
  });
});

describe('suspicion', () => {
  test.each([1, 4, 5])(
    'seed %i: only without suspicion is the living declared down, and the crash noticed sooner',
    async (seed) => {
      const slow = await run('suspicion', 'suspicion', seed);
      const quick = await run('suspicion', 'none', seed);
      expect([slow.fact('lists that suspected n3'), slow.fact('lists that declared n3 down')]).toEqual(['4', '0']);
      expect(quick.fact('lists that declared n3 down')).toBe('4');
      const lateMs = slow.durationMs('all lists without n5') - quick.durationMs('all lists without n5');
      expect(lateMs).toBeGreaterThan(500);
      expect(lateMs).toBeLessThan(2_500);
    },
  );
});

describe('quorum', () => {
  const seen = async (variant: string, seed: number) => {
    const { fact } = await run('quorum', variant, seed);
    return ['ann reads, 50', 'ben reads, 150', 'ben reads, 650'].map((read) =>
      fact(`${read} ms after the write began`),
    );
  };

  test.each([1, 2, 3])('seed %i: who reads what, under each rule', async (seed) => {
    expect(await seen('w1r1', seed)).toEqual(['new', 'old', 'old']);
    expect(await seen('w2r1', seed)).toEqual(['new', 'old', 'old']);
    expect(await seen('w2r2', seed)).toEqual(['new', 'old', 'new']);
    expect(await seen('write-back', seed)).toEqual(['new', 'new', 'new']);
  });

  test('a confirmation costs what the W-th nearest copy costs', async () => {
    const cost = async (variant: string) => (await run('quorum', variant)).durationMs('confirmed to the writer after');
    expect(await cost('w1r1')).toBeLessThan(10);
    expect(await cost('w2r2')).toBeGreaterThan(300);
    expect(await cost('w2r2')).toBeLessThan(320);
  });
});

describe('priority', () => {
  test.each([3, 4, 6])('seed %i: the greatest leads, and leads again when it is back', async (seed) => {
    const { fact, durationMs } = await run('priority', 'priorities', seed);
    const seen = ['leads at first', 'after the crash of n5', 'after the crash of n4', 'when both are back'].map(fact);
    expect(seen).toEqual(['n5', 'n4', 'n3', 'n5']);
    expect(durationMs('longest time without a leader')).toBeLessThan(500);
  });

  test('without priorities who comes back follows', async () => {
    const { fact } = await run('priority', 'none');
    expect(fact('changes of leader after they came back')).toBe('0');
    expect(fact('leads at first')).toBe('n3');
  });
});

describe('partition', () => {
  test('swim: both sides continue with lists of their own, and find each other again', async () => {
    const { fact, durationMs } = await run('partition', 'swim');
    expect([fact('living in the list of n1, while cut'), fact('living in the list of n3, while cut')]).toEqual([
      'n1 n2',
      'n3 n4 n5',
    ]);
    expect(fact('living in the list of n1, at the end')).toBe('n1 n2 n3 n4 n5');
    expect(durationMs('one list again after')).toBeLessThan(10_000);
  });

  test.each([1, 2])('gms, seed %i: the two deliver nothing, the three continue, and all end alike', async (seed) => {
    const { fact } = await run('partition', 'gms', seed);
    expect([fact('delivered by n1 while cut'), fact('delivered by n3 while cut')]).toEqual(['0', '3']);
    expect(fact('members of the last view').split(' ').toSorted().join()).toBe('n1,n2,n3,n4,n5');
    expect(new Set(fact('colours of n1 and n3 at the end').split(' ')).size).toBe(1);
    expect(fact('own messages of n1 never delivered')).toBe('0');
  });

  test.each([1, 2])('raft, seed %i: the two confirm nothing and end with what the three wrote', async (seed) => {
    const { fact } = await run('partition', 'raft', seed);
    expect([fact('writes confirmed by n1 and n2 while cut'), fact('writes confirmed by n3, the new leader')]).toEqual([
      '0',
      '1',
    ]);
    expect(fact('leaders among n1 and n2 at the end of the cut')).toBe('0');
    expect(fact('colour at n1 and at n3 at the end')).toBe('blue blue');
  });
});
