// A member ends in each way, at each step of a join and of a view change. The program then sets a view without it.
import { fromUtf8, utf8 } from '@grp/core/internal';
import { endings, stepMs, type Ending } from '@grp/testkit/endings';
import { isLong } from '@grp/testkit/long';
import { describe, expect, test } from 'vitest';
import type { Ordering } from '../src/index.ts';
import { kinds, linkedGroup, type Kind } from './support/world.ts';

/** A new link takes three steps, and the change of the view four. */
const lastStep = 8;

/** A member leaves by waiting for `settled`. True: that has resolved. */
async function waitToLeave(member: Ordering, way: Ending['way']): Promise<boolean> {
  if (way === 'close' || way === 'cancelled join') return false;
  const aborting = new AbortController();
  const settled = member.settled({
    signal: aborting.signal,
    ...(way === 'short timeout' && { timeoutMs: 2 * stepMs }),
  });
  if (way === 'abort') aborting.abort();
  return settled.then(
    () => true,
    () => false,
  );
}

async function play(kind: Kind, { way, phase, size, who, step }: Ending) {
  const names = ['a', 'b', 'c'].slice(0, size);
  const ender = names[who] as string;
  const staying = names.filter((name) => name !== ender);
  const elders = phase === 'join' || way === 'cancelled join' ? names.slice(0, -1) : names;
  const first = phase === 'join' ? elders : [...elders, 'd'];
  const { world, member, setView, hasView } = linkedGroup(kind, [...names, 'd'], { delay: stepMs }, { first });
  const records = staying.map((name) => {
    const record = {
      name,
      isElder: elders.includes(name),
      wasFresh: false,
      views: [] as number[],
      read: [] as { view: number; text: unknown }[],
    };
    member(name).on('deliver', (all) =>
      record.read.push(...all.map(({ view, payload }) => ({ view, text: fromUtf8(payload) }))),
    );
    member(name).on('view', ({ isFresh, view }) => {
      record.wasFresh ||= isFresh;
      record.views.push(view.number);
    });
    return record;
  });

  for (const name of elders) member(name).send(utf8(`${name} before`));
  await world.run(1);
  setView(names, new Set([...first, ...names]));
  await world.run(step * stepMs);

  for (const name of names) member(name).send(utf8(`${name} during`));
  const ended = waitToLeave(member(ender), way).then((isSettled) => {
    // A joiner that cancels learns of the view without it, and stays open.
    if (way === 'cancelled join') setView(staying, names);
    else {
      member(ender).close();
      void world.node(ender).links.close();
      setView(staying);
    }
    return isSettled;
  });
  await world.run(1_000);
  for (const name of staying) member(name).send(utf8(`${name} after`));
  await world.run(200);

  const unsettled = staying.flatMap((name) => member(name).unsettled());
  return { records, ender, staying, unsettled, isSettled: await ended, hasView: hasView(staying) };
}

// The normal run takes every fourth row, which still covers each way, phase and step.
const rows = endings(lastStep).filter((_, index) => isLong || index % 4 === 0);

describe.each(kinds)('with %s', (_, kind) => {
  test.each(rows)('$way of member $who of $size at step $step of a $phase harms no other', async (row) => {
    const { records, ender, staying, unsettled, isSettled, hasView } = await play(kind, row);
    expect([hasView, unsettled, isSettled || row.way !== 'leave']).toEqual([true, [], true]);

    const wanted = staying.flatMap((name) => [`${name} during`, `${name} after`]);
    if (isSettled) wanted.push(`${ender} during`);
    for (const { name, isElder, wasFresh, read } of records) {
      const texts = read.map(({ text }) => text);
      expect(texts).toEqual(expect.arrayContaining(isElder ? [`${name} before`, ...wanted] : wanted));
      expect([new Set(texts).size, wasFresh]).toEqual([texts.length, !isElder]);
    }

    // Virtual synchrony: all members of a view deliver the same messages in it.
    const since = Math.max(...records.map(({ isElder, views }) => (isElder ? 1 : (views[0] as number))));
    const common = records.map(({ read }) =>
      read.filter(({ view }) => view >= since).map((one) => JSON.stringify(one)),
    );
    expect(new Set(common.map((lines) => String(kind.order === 'total' ? lines : lines.toSorted()))).size).toBe(1);
  });
});
