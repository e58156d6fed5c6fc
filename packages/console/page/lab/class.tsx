// The two pages of the lab that are made for use in a class:
// - `LessonsPage` is the start page. It lists all lessons, and can print a chapter's questions as a worksheet.
// - `AnswersPage` lets a student hand in answers, and lets a teacher collect and compare them.
//
// The answers of one student are called a "sheet" (see ../../src/lab/sheet.ts). No server stores them. The student
// sends the sheet to the teacher as a link or a file, and the teacher opens it on the same page. `LabStore` keeps both
// the user's own sheet (`store.sheet`) and the collected sheets (`store.class`) in the browser's storage.
//
// A lesson simulates a protocol and asks a multiple-choice question about that "run". An `Answer` has these fields:
// - `question` is the name of the lesson, or of the step of the Raft course.
// - `chosen` and `right` are the indexes of the student's option and of the correct one.
// - `level` (the variant of the protocol) and `seed` identify the run that the question was about.
// - `words` is the student's own explanation, and `run` is a link to a run that the student has attached.
import { defined, plural } from '@grp/core/internal';
import { signal, useSignal } from '@preact/signals';
import type { JSX } from 'preact';
import { chapters } from '@grp/lab/internal';
import {
  type Answer,
  classMax,
  type Sheet,
  packSheet,
  scoreText,
  sheetFrom,
  sheetText,
  withAnswer,
  withSheets,
} from '../../src/lab/sheet.ts';
import { playgroundName, type Catalogue } from '../../src/lab/catalogue.ts';
import { allTopics, questionFor, questionsOf, type Question } from '../../src/lab/topics.ts';
import { formatRoute, linkTo } from '../../src/route.ts';
import type { Theme } from '../browser.ts';
import { Panel } from '../panel.tsx';
import { copyText } from './copy.ts';
import { Intro } from './intro.tsx';
import type { LabStore } from './store.ts';

interface PageProps {
  readonly store: LabStore;
}

/** The content of the worksheet. It is rendered in the section `.paper`, which is visible only in print. */
const printed = signal<{ readonly title: string; readonly questions: readonly Question[] }>({
  title: '',
  questions: [],
});

/** The lab's start page: an animated introduction, followed by the lessons of each chapter. */
export function LessonsPage({ store, theme }: PageProps & { readonly theme: Theme }): JSX.Element {
  const answered = new Set(
    store.sheet.value.answers.filter(({ chosen }) => chosen !== undefined).map(({ question }) => question),
  );
  const printQuestions = (title: string, questions: readonly Question[]): void => {
    printed.value = { title, questions };
    // Defer the print dialog until Preact has rendered the questions.
    setTimeout(() => globalThis.print());
  };
  return (
    <div class="lessons">
      <Intro store={store} theme={theme} />
      {chapters.map(({ title, about, topics }, index) => (
        <Panel
          key={title}
          id={`chapter-${index + 1}`}
          title={title}
          end={
            <button class="end" onClick={() => printQuestions(title, questionsOf(topics, store.catalogue))}>
              Print the questions
            </button>
          }
        >
          <p class="faint">{about}</p>
          <ol class="topics">
            {topics.map((topic) => (
              <li key={topic.name}>
                <a href={linkTo(topic.name)}>{topic.title}</a>
                <span>{topic.teaches}</span>
                <span class="faint">
                  {answered.has(topic.name) && '✓ answered · '}
                  {topic.minutes} min
                </span>
              </li>
            ))}
          </ol>
        </Panel>
      ))}
      <section class="paper">
        <h2>{printed.value.title}</h2>
        <p>Name: ______________________________</p>
        <ol>
          {printed.value.questions.map(({ name, title, text, options }) => (
            <li key={name}>
              <b>{title.endsWith('?') ? title : `${title}.`}</b> {text}
              <ul>
                {options.map((option) => (
                  <li key={option}>☐ {option}</li>
                ))}
              </ul>
              <p>Why?</p>
            </li>
          ))}
        </ol>
      </section>
    </div>
  );
}

/** Shows the user's own answers, and the sheets of students that the user has opened as a teacher. */
export function AnswersPage({ store }: PageProps): JSX.Element {
  const { class: sheets, catalogue } = store;
  // Each text is the content of a file or a pasted link. Returns whether all of them had answers.
  const open = async (texts: readonly Promise<string>[]): Promise<boolean> => {
    const parsed = await Promise.all(texts.map(async (text) => sheetFrom(await text)));
    const valid = parsed.filter((sheet) => sheet !== undefined);
    sheets.value = withSheets(sheets.value, valid);
    const invalidCount = parsed.length - valid.length;
    store.problem.value = invalidCount === 0 ? '' : `${invalidCount} of ${parsed.length} had no answers in them.`;
    return invalidCount === 0;
  };
  // The box keeps its text until every link in it is complete, so that the user can type a link or correct it.
  const openLinks = async (box: HTMLTextAreaElement): Promise<void> => {
    const text = box.value;
    const links = text.split(/\s+/).filter((link) => link !== '');
    if ((await open(links.map((link) => Promise.resolve(link)))) && box.value === text) box.value = '';
  };
  const close = (): void => {
    sheets.value = [];
    // If the page was opened from a student's link, the URL still contains that sheet, and a reload would add it again.
    location.hash = linkTo('answers');
  };
  return (
    <div class="lessons">
      {store.problem.value !== '' && (
        <p class="sentence" role="alert">
          {store.problem.value}
        </p>
      )}
      {sheets.value.length > 0 && <ClassTable sheets={sheets.value} catalogue={catalogue} />}
      {(sheets.value.length === 0 || store.sheet.value.answers.length > 0) && <OwnAnswers store={store} />}
      <Panel id="collect" title="For teachers" class="collect">
        <p class="faint">
          Open the answers of your students here, up to {classMax}. This browser keeps them until you close them.
        </p>
        <div class="choose">
          <label class="file">
            <span class="button">Open files</span>
            <input
              type="file"
              multiple
              aria-label="Open files with answers"
              onChange={({ currentTarget: { files } }) => void open([...(files ?? [])].map((file) => file.text()))}
            />
          </label>
          <label>
            or paste their links, one in a line
            <textarea rows={2} onInput={({ currentTarget }) => void openLinks(currentTarget)} />
          </label>
          {sheets.value.length > 0 && <button onClick={close}>Close them</button>}
        </div>
      </Panel>
      {sheets.value.map(({ student, answers }, index) => (
        <Panel
          key={index}
          id={`student-${index + 1}`}
          title={student || 'No name'}
          note={`${scoreText(answers)} right`}
        >
          <AnswerList answers={answers} catalogue={catalogue} />
        </Panel>
      ))}
    </div>
  );
}

interface AnswersProps {
  /** All lessons, with their questions and default settings. */
  readonly catalogue: Catalogue;
}

/** The user's own sheet, with buttons that export it as a link or a file. */
function OwnAnswers({ store }: PageProps): JSX.Element {
  const { sheet } = store;
  const { student, answers } = sheet.value;
  const save = (): void => {
    const link = document.createElement('a');
    link.href = URL.createObjectURL(new Blob([sheetText(sheet.value)], { type: 'application/json' }));
    link.download = `answers ${student}.json`.replaceAll(/[^\p{L}\p{N}. -]/gu, '_');
    link.click();
    URL.revokeObjectURL(link.href);
  };
  const copy = async (): Promise<void> => {
    const hash = formatRoute({ page: 'lab', scenario: 'answers', sheet: await packSheet(sheet.value) });
    const url = new URL(hash, location.href).href;
    store.statusText.value = (await copyText(url))
      ? 'The link is copied. Send it to your teacher.'
      : `Copy this link: ${url}`;
  };
  if (answers.length === 0) {
    return (
      <p class="question">
        You have answered no question yet. <a href={linkTo('')}>Choose a lesson.</a>
      </p>
    );
  }
  return (
    <Panel id="answers" title="Your answers" note={`${scoreText(answers)} right`}>
      <div class="choose">
        <label>
          Your name
          <input
            value={student}
            maxLength={80}
            onInput={({ currentTarget: { value } }) => (sheet.value = { ...sheet.value, student: value })}
          />
        </label>
        <button class="primary" onClick={() => void copy()}>
          Copy as a link
        </button>
        <button onClick={save}>Save as a file</button>
        <BeginAgain count={answers.length} onErase={() => (sheet.value = { student, answers: [] })} />
        <span role="status" class="faint words">
          {store.statusText.value}
        </span>
      </div>
      <AnswerList
        answers={answers}
        catalogue={store.catalogue}
        onWords={(question, words) => (sheet.value = withAnswer(sheet.value, { question, words }))}
      />
    </Panel>
  );
}

/** A button that erases the user's answers, after asking. This browser may hold their only copy. */
function BeginAgain({ count, onErase }: { readonly count: number; readonly onErase: () => void }): JSX.Element {
  const isAsking = useSignal(false);
  // The first button stays in its place and cancels, so that a double click erases nothing.
  return (
    <>
      <button aria-expanded={isAsking.value} onClick={() => (isAsking.value = !isAsking.value)}>
        {isAsking.value ? 'Keep my answers' : 'Begin again'}
      </button>
      {isAsking.value && (
        <p class="sentence erase" role="alert">
          Erase your {plural(count, 'answer')} and what you wrote? This cannot be undone.{' '}
          <button onClick={onErase}>Erase</button>
        </p>
      )}
    </>
  );
}

interface ListProps extends AnswersProps {
  readonly answers: readonly Answer[];
  /** Called when the user edits the reason given for an answer. Without this callback, the list is read-only. */
  readonly onWords?: (question: string, words: string) => void;
}

function AnswerList({ answers, catalogue, onWords }: ListProps): JSX.Element {
  return (
    <ol class="answers">
      {answers.map((answer) => {
        const { question, chosen, right, words, run, level, seed } = answer;
        // A sheet from another release may name a question that we don't know. Show just its name in that case.
        const { title, text, options } = questionFor(answer, catalogue) ?? {
          title: question === playgroundName ? 'The playground' : question,
        };
        return (
          <li key={question}>
            <a href={formatRoute({ page: 'lab', scenario: question, ...defined({ level, seed }) })}>{title}</a>
            <p class="faint">{text}</p>
            {chosen !== undefined && right !== undefined && (
              <p class={chosen === right ? 'tone-good' : 'tone-bad'}>
                {chosen === right ? '✓' : '✗'} {options?.[chosen]}
                {chosen !== right && `; right is: ${options?.[right]}`}
              </p>
            )}
            {onWords === undefined ? (
              <p class="words">{words}</p>
            ) : (
              <textarea
                rows={2}
                maxLength={1_000}
                aria-label={`Why? ${title}`}
                placeholder="Why?"
                value={words}
                onInput={({ currentTarget: { value } }) => onWords(question, value)}
              />
            )}
            {run !== undefined && <a href={run}>The run of this answer</a>}
          </li>
        );
      })}
    </ol>
  );
}

/** A table with a row for each student, a column for each question that anyone answered, and totals for both. */
function ClassTable({ sheets, catalogue }: AnswersProps & { readonly sheets: readonly Sheet[] }): JSX.Element {
  const all = sheets.flatMap(({ answers }) => answers);
  const questions = questionsOf(allTopics, catalogue).filter(({ name }) =>
    all.some(({ question }) => question === name),
  );
  return (
    <Panel id="class" title="Answers of the class" note={plural(sheets.length, 'student')}>
      <div class="wide-table" tabIndex={0} role="group" aria-label="Table of the answers">
        <table class="class-table">
          <thead>
            <tr>
              <th scope="col">Student</th>
              {questions.map(({ name, title }) => (
                <th key={name} scope="col">
                  {title}
                </th>
              ))}
              <th scope="col">Right</th>
            </tr>
          </thead>
          <tbody>
            {sheets.map(({ student, answers }, row) => (
              <tr key={row}>
                <th scope="row">{student || 'no name'}</th>
                {questions.map(({ name }) => (
                  <AnswerCell
                    key={name}
                    catalogue={catalogue}
                    answer={answers.find(({ question }) => question === name)}
                  />
                ))}
                <td>{scoreText(answers)}</td>
              </tr>
            ))}
          </tbody>
          <tfoot>
            <tr>
              <th scope="row">Right</th>
              {questions.map(({ name }) => (
                <td key={name}>{scoreText(all.filter(({ question }) => question === name))}</td>
              ))}
              <td>{scoreText(all)}</td>
            </tr>
          </tfoot>
        </table>
      </div>
    </Panel>
  );
}

/**
 * A tick or a cross for one answer. The right answer depends on the level, so the cell also names the level if the
 * student didn't use the lesson's default.
 */
function AnswerCell({ answer, catalogue }: AnswersProps & { readonly answer: Answer | undefined }): JSX.Element {
  if (answer?.chosen === undefined) return <td class="faint">–</td>;
  const { question, chosen, right, level } = answer;
  const isOtherLevel = level !== undefined && level !== catalogue.find(({ name }) => name === question)?.level;
  return (
    <td class={chosen === right ? 'tone-good' : 'tone-bad'}>
      {chosen === right ? '✓' : '✗'}
      {isOtherLevel && <span class="faint"> {level}</span>}
    </td>
  );
}
