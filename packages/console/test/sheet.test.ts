import { chapters, labLessons } from '@grp/lab/internal';
import { expect, test } from 'vitest';
import { course } from '../src/lab/course.ts';
import {
  type Answer,
  classMax,
  classText,
  edition,
  emptySheet,
  packSheet,
  parseClass,
  parseSheet,
  sheetFrom,
  sheetText,
  withAnswer,
  withSheets,
} from '../src/lab/sheet.ts';
import { makeCatalogue } from '../src/lab/simulation.ts';
import { questionFor, questionsOf } from '../src/lab/topics.ts';

test('the first page has each lesson once, and each has its questions', () => {
  const topics = chapters.flatMap((chapter) => chapter.topics);
  const names = topics.map(({ name }) => name);
  expect(names.filter((name) => name !== 'course-1').toSorted()).toEqual(labLessons.map(({ name }) => name).toSorted());
  const catalogue = labLessons.map((lesson) => ({ ...lesson, level: lesson.variant, levels: {}, system: 'raft' }));
  expect(questionsOf(topics, catalogue as never)).toHaveLength(labLessons.length + course.length);
});

test('a printed question names the level for which it is asked', () => {
  const topics = chapters.flatMap((chapter) => chapter.topics);
  const printed = questionsOf(topics, makeCatalogue());
  for (const { name, variant } of labLessons) {
    expect(printed.find((question) => question.name === name)?.text).toContain(` ${variant}. `);
  }
});

test('the first choice stays, and words and a run are added to it', () => {
  const first = withAnswer(emptySheet, { question: 'order', chosen: 1, right: 2 });
  const again = withAnswer(first, { question: 'order', chosen: 2, right: 2 });
  const { answers } = withAnswer(again, { question: 'order', words: 'Because.' });
  expect(answers).toEqual([{ question: 'order', chosen: 1, right: 2, words: 'Because.' }]);
});

test('a sheet comes back from a link and from a file', async () => {
  const sheet = withAnswer({ student: 'Zoë 🦊', answers: [] }, { question: 'raft', run: '#/lab/raft?seed=3' });
  expect(await sheetFrom(`https://example.org/x/#/lab/answers?sheet=${await packSheet(sheet)}`)).toEqual(sheet);
  expect(await sheetFrom(sheetText(sheet))).toEqual(sheet);
});

test('what is no sheet is refused, and a run leads only into the lab', async () => {
  for (const text of ['', '{}', 'null', '[1]', 'https://example.org/?sheet=AAAA', '{"schema":"grp.lab.answers/1"}']) {
    expect(await sheetFrom(text)).toBeUndefined();
  }
  const answers = [{ question: 'raft', run: 'javascript:alert(1)', chosen: -1, right: 0 }, 7];
  expect(parseSheet(JSON.stringify({ schema: 'grp.lab.answers/1', answers }))).toEqual({
    student: '',
    answers: [{ question: 'raft' }],
  });
  // A short link can hold a long text.
  const long = { student: 'x'.repeat(10_000_000), answers: [] };
  expect(await sheetFrom(`#/lab/answers?sheet=${await packSheet(long)}`)).toBeUndefined();
});

test('each lesson about a group has its own question, which is answered from its run', async () => {
  const lessons = labLessons.filter(({ kind }) => kind === 'group');
  expect(new Set(lessons.map(({ guess }) => guess.options.join())).size).toBe(lessons.length);
  const answers = await Promise.all(
    lessons.map(async (lesson) => {
      const { name, guess, variant, seed } = lesson;
      const under = async (level: string) => guess.options[guess.answer(await lesson.run(level, seed))];
      return `${name}: ${await under(variant)} / ${await under('full')}`;
    }),
  );
  expect(answers).toEqual([
    'gms1-calm: one / one',
    'gms1-crash: none of them / all of them',
    'gms2-crash: the colours differ / every guarantee is kept',
    'gms3-request: it is lost, and the group continues / it is delivered later',
    'gms3-loss: at least one has stopped before a message / the same messages',
    'gms4-takeover: of two, each has a message that the other lacks / no difference',
    'gms4-join: only some of these four / n2, n3, n4 and the new n5',
    'gms4-second-crash: one / all three',
    'gms4-suspicion: two or more / one',
    'gms4-last-words: yes, the message is lost with it / no, the survivors deliver all that it has delivered',
  ]);
});

test('an answer from an older release is shown with the options that it was chosen from', () => {
  const old = { question: 'gms4-join', chosen: 1, right: 1 };
  const options = (given: typeof old): readonly (string | undefined)[] =>
    (parseSheet(sheetText({ student: '', answers: [given] }))?.answers ?? []).map(
      (answer) => questionFor(answer, makeCatalogue())?.options[1],
    );
  const today = { ...old, edition };
  expect([...options(old), ...options(today)]).toEqual(['the colours differ', 'only some of these four']);
  expect(withAnswer({ student: '', answers: [old] }, today).answers).toEqual([old]);
});

test('a sheet names the rule and the seed of the first choice, and no rule if it has none', () => {
  const textOf = (...given: readonly Answer[]): string | undefined => {
    const [answer] = parseSheet(sheetText(given.reduce(withAnswer, emptySheet)))?.answers ?? [];
    return questionFor(answer as Answer, makeCatalogue())?.text;
  };
  const choice = { question: 'order', chosen: 2, right: 2, edition };
  expect(textOf({ ...choice, level: 'total', seed: 4 }, { ...choice, level: 'fifo', seed: 9 })).toMatch(
    /^Rule: total\. ann/,
  );
  expect(textOf({ ...choice, level: 'total', seed: 9 })).toMatch(/^Rule: total, seed 9\. ann/);
  expect(textOf(choice)).toMatch(/^ann asks/);
});

test('a student who hands in twice counts once, and two students with one name count twice', () => {
  const first = { student: 'Ann', answers: [{ question: 'order', chosen: 1, right: 2 }] };
  const fuller = withAnswer(first, { question: 'disk', chosen: 0, right: 1 });
  const explained = withAnswer(fuller, { question: 'disk', words: 'Because.' });
  expect(withSheets([first], [fuller, explained, first])).toEqual([explained]);
  const namesake = { student: 'Ann', answers: [{ question: 'order', chosen: 2, right: 2 }] };
  const nameless = [first, fuller].map((sheet) => ({ ...sheet, student: '' }));
  expect(withSheets([first], [namesake, ...nameless])).toEqual([first, namesake, ...nameless]);
});

test('a class has each sheet once, and no more than its limit', () => {
  const sheets = Array.from({ length: classMax + 1 }, (_, index) => ({ student: `a\n${index}`, answers: [] }));
  expect(parseClass(classText(withSheets(sheets.slice(0, 2), sheets)))).toEqual(sheets.slice(0, classMax));
});
