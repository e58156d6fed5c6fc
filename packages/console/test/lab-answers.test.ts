// Checks the right answer of each lesson against what the page shows of the same run, for every rule and ten seeds.
// Each option is restated here as a claim about the wall, the tables or the diagram, and only the right one may hold.
import { expect, test } from 'vitest';
import { requestOf } from '../src/lab/catalogue.ts';
import { momentAt } from '../src/lab/moment.ts';
import type { Shown } from '../src/lab/shown.ts';
import { ordersVerdict, wallVerdict } from '../src/lab/verdicts.ts';
import { catalogue, show } from './support/fault-buttons.ts';

const living = ({ timeline, until }: Shown) =>
  momentAt(timeline, until).workers.filter(({ state }) => state !== 'crashed');
const fact = ({ result }: Shown, start: string) => result.facts.find(({ what }) => what.startsWith(start))?.value ?? '';
const rowOf = ({ orders }: Shown, name: string) =>
  orders.rows.find(({ node }) => node === name)?.deliveries.map(({ label }) => label) ?? [];
const rowsOf = (run: Shown) => living(run).map(({ node }) => rowOf(run, node));
const marksOf = ({ result }: Shown, kind: string) =>
  result.events.flatMap((event) => (event.type === 'mark' && event.mark === kind ? [event] : []));
const lacks = (row: readonly string[], other: readonly string[]) => other.some((label) => !row.includes(label));

/** The messages that were sent after the first crash, which of them were delivered, and by whom. */
function afterCrash(run: Shown) {
  const crashAt = marksOf(run, 'crash')[0]?.at ?? Infinity;
  const sent = marksOf(run, 'send').flatMap(({ at, label }) => (at > crashAt ? [label] : []));
  const deliverers = living(run).filter(({ node }) => rowOf(run, node).some((label) => sent.includes(label)));
  return { sent, delivered: sent.filter((label) => rowsOf(run).flat().includes(label)), deliverers };
}

/** For each lesson, whether each of its options is true of a run. */
const claims: Readonly<Record<string, (run: Shown) => Readonly<Record<string, boolean>>>> = {
  'gms1-calm'(run) {
    const { size } = new Set(living(run).map(({ colour }) => colour));
    return { one: size === 1, two: size === 2, 'three or four': size > 2 };
  },
  'gms1-crash'(run) {
    const { sent, delivered } = afterCrash(run);
    return {
      'all of them': delivered.length === sent.length,
      'some of them': delivered.length > 0 && delivered.length < sent.length,
      'none of them': delivered.length === 0,
    };
  },
  'gms2-crash'(run) {
    const { text } = wallVerdict(run, run.until);
    const isKept = run.result.violations.length === 0;
    return {
      'every guarantee is kept': isKept,
      'the colours differ': text.startsWith('they differ'),
      'the colours are the same, but a guarantee is broken': text === 'all the same' && !isKept,
    };
  },
  'gms3-request'(run) {
    const isLost = !rowsOf(run).flat().includes('n3-2');
    const continues = afterCrash(run).delivered.length > 0;
    return {
      'it is delivered later': !isLost,
      'it is lost, and the group continues': isLost && continues,
      'it is lost, and the group stands still': isLost && !continues,
    };
  },
  'gms3-loss'(run) {
    const { text } = wallVerdict(run, run.until);
    return {
      'the same messages': text === 'all the same',
      'at least one has skipped a message and continued': text === 'they differ',
      'at least one has stopped before a message': text.startsWith('they differ, and end'),
    };
  },
  'gms4-takeover'(run) {
    const rows = rowsOf(run);
    const oneLacks = rows.some((row) => rows.some((other) => lacks(row, other)));
    const bothLack = rows.some((row) => rows.some((other) => lacks(row, other) && lacks(other, row)));
    return {
      'no difference': !oneLacks,
      'one has only a part of what another has': oneLacks && !bothLack,
      'of two, each has a message that the other lacks': bothLack,
    };
  },
  'gms4-join'(run) {
    // Under `full`, n5 may join so late that it gets these changes with the group's state.
    const { deliverers } = afterCrash(run);
    const { length } = living(run).filter(({ colour }) => deliverers.some((one) => one.colour === colour));
    return {
      'n2, n3, n4 and the new n5': length === 4,
      'only some of these four': length > 0 && length < 4,
      nobody: length === 0,
    };
  },
  'gms4-second-crash'(run) {
    const { length } = ['n3', 'n4', 'n5'].filter((node) => rowOf(run, node).length > 0);
    return { none: length === 0, one: length === 1, two: length === 2, 'all three': length === 3 };
  },
  'gms4-suspicion'(run) {
    const { length } = living(run).filter(({ leads }) => leads);
    return { none: length === 0, one: length === 1, 'two or more': length > 1 };
  },
  'gms4-last-words'(run) {
    const isLost = lacks(rowsOf(run).flat(), [...rowOf(run, 'n1'), ...rowOf(run, 'n2')]);
    return {
      'no, the survivors deliver all that it has delivered': !isLost,
      'yes, the message is lost with it': isLost,
    };
  },
  raft({ diagram: { lanes, bands } }) {
    const [first] = bands.filter(({ leads }) => leads).toSorted((a, b) => a.from - b.from);
    return Object.fromEntries(lanes.map((name, lane) => [name, lane === first?.lane]));
  },
  order(run) {
    const isAnswerFirst = rowOf(run, 'cat').indexOf('bob-1') < rowOf(run, 'cat').indexOf('ann-1');
    const differ = new Set(rowsOf(run).map(String)).size > 1;
    return {
      'the answer before the question, and rows differ': isAnswerFirst && differ,
      'the question before the answer, and rows differ': !isAnswerFirst && differ,
      'the question before the answer, and one row for all': !isAnswerFirst && !differ,
    };
  },
  suspicion(run) {
    const count = Number(fact(run, 'lists that declared n3 down'));
    return { nobody: count === 0, 'one to three': count > 0 && count < 4, 'all four': count === 4 };
  },
  quorum(run) {
    const reads = `${fact(run, 'ben reads, 150')} ${fact(run, 'ben reads, 650')}`;
    return {
      'old, and still old': reads === 'old old',
      'old, then new': reads === 'old new',
      'new, and still new': reads === 'new new',
    };
  },
  priority(run) {
    const last = fact(run, 'when both are back');
    return {
      'the one that led at first, again': last === fact(run, 'leads at first'),
      'the one that leads already': last === run.result.facts[2]?.value,
    };
  },
  disk(run) {
    const slow = ['w1', 'w2', 'w3', 'w4', 'w5', 'w6'].filter((write) => !/after \d\.\d ms/.test(fact(run, write)));
    const isLost = fact(run, 'confirmed and lost') !== 'none';
    return {
      'from the first slow disk on all wait; none is lost': slow.join() === 'w3,w4,w5,w6' && !isLost,
      'with two slow disks they wait; none is lost': slow.join() === 'w5,w6' && !isLost,
      'none waits; at least one is lost': slow.length === 0 && isLost,
      'none waits; none is lost': slow.length === 0 && !isLost,
    };
  },
  partition(run) {
    const achieved = (start: string): boolean => Number(fact(run, start)) > 0;
    const [few, many] = {
      swim: [fact(run, 'living in the list of n1') === 'n1 n2', fact(run, 'living in the list of n3') === 'n3 n4 n5'],
      gms: [achieved('delivered by n1'), achieved('delivered by n3')],
      raft: [achieved('writes confirmed by n1'), achieved('writes confirmed by n3')],
    }[run.request.level as 'swim' | 'gms' | 'raft'];
    return { both: few === true && many === true, 'the greater one': !few && many === true, neither: !few && !many };
  },
};

const seeds = Array.from({ length: 10 }, (_, index) => index + 1);

test.each(
  catalogue.flatMap(({ name, levels, guess }) => Object.keys(levels).map((one) => [name, one, guess] as const)),
)(
  '%s under %s: only the right option is true, and a correct run is not shown as faulty',
  async (scenario, level, { options }) => {
    for (const seed of seeds) {
      const run = await show(requestOf(catalogue, { scenario, level, seed }));
      const expected = Object.fromEntries(options.map((option, index) => [option, index === run.result.answer]));
      expect([seed, claims[scenario]?.(run)]).toEqual([seed, expected]);

      const { isWell, text } = ordersVerdict(run);
      const isAccused = run.result.violations.length === 0 && (!isWell || /less than|which died/.test(text));
      expect(isAccused ? `seed ${seed}: ${text}` : undefined).toBeUndefined();
    }
  },
  120_000,
);
