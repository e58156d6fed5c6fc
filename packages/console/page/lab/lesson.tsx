// The panel that asks a question about a run and then explains the answer. It is next to the diagram, or above it on a
// narrow screen. lab-page.tsx shows one of two variants:
// - `Lesson` is for a single lesson, and has settings with which the user can vary the run. It also serves as the
//   header of the playground (Raft servers on which the user injects faults freely) and of a recording of real nodes.
// - `CoursePanel` is for a step of the guided Raft course (../../src/lab/course.ts).
//
// A "run" is one finished simulation (`store.shown`), through which the user moves a time cursor (`store.at`). Its
// settings are in `store.request`, and `store.rerun` changes them and simulates again. One setting is the "level", the
// variant of the protocol. Each guarantee, such as total order, has a "checker" that reports the run's violations.
//
// Both panels have two phases. While `store.isAsking` is set, the cursor can't move past the point of the question, and
// the panel offers the possible answers. A click calls `store.reveal`, which records the guess and shows the rest of
// the run. The panel then says whether the guess was right, and why.
import { listText, plural } from '@grp/core/internal';
import type { JSX } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import { isSeed, playgroundName } from '../../src/lab/catalogue.ts';
import { course, nameOfStep, type CourseStep } from '../../src/lab/course.ts';
import { sayTo } from '../../src/lab/diagram.ts';
import { positionOf } from '../../src/lab/topics.ts';
import type { Shown } from '../../src/lab/shown.ts';
import { linkTo, seedMax } from '../../src/route.ts';
import { Verdict } from '../icons.tsx';
import type { LabStore } from './store.ts';

/** The panel of a lesson, the playground or a recording: title, question, guess or outcome, links and settings. */
export function Lesson({ store }: { readonly store: LabStore }): JSX.Element {
  const lesson = store.lesson.value;
  // The title of the recording, or an empty string for a simulated run.
  const recording = store.recordingTitle.value ?? '';
  // `place` is a text that names the chapter, and the lesson's number in it.
  const { title, place } = positionOf(lesson.name);
  const isPlayground = recording === '' && store.isPlayground.value;
  const isLesson = recording === '' && !isPlayground;
  const isAsking = isLesson && store.isAsking.value;
  const heading = useRef<HTMLHeadingElement>(null);
  // Following a link to another lesson doesn't load a new page, so move the focus to the new title ourselves.
  useEffect(() => heading.current?.focus(), [lesson.name, isPlayground]);
  return (
    <section class="panel lesson" aria-labelledby="lesson-title" data-question={lesson.name} data-asking={isAsking}>
      <header>
        <div>
          {isLesson && <p class="faint">{place}</p>}
          <h2 id="lesson-title" ref={heading} tabIndex={-1}>
            {isLesson ? title : isPlayground ? 'The playground' : 'A recording'}
          </h2>
        </div>
      </header>
      <p class="question">{recording === '' ? lesson.question : `What nodes recorded: ${recording}`}</p>
      {isPlayground && <p>Press Play. At any moment, stop a server, cut it off, or send it a write.</p>}
      {recording === '' &&
        store.shown.value !== undefined &&
        (isAsking ? <Guess store={store} /> : <Answer store={store} />)}
      <Links name={isLesson ? lesson.name : undefined} isAsking={isAsking} />
      <Settings store={store} />
      {isLesson && lesson.name === 'raft' && <a href={linkTo(playgroundName)}>Open the playground</a>}
    </section>
  );
}

/** Links to the previous lesson, the list of lessons and the next lesson. Without `name`, links only to the list. */
function Links({ name, isAsking }: { readonly name: string | undefined; readonly isAsking: boolean }): JSX.Element {
  const { previous, next } = positionOf(name ?? '');
  return (
    <nav class="choose way" aria-label="Lessons">
      {previous !== undefined && (
        <a class="button" href={linkTo(previous.name)} title={previous.title}>
          Previous
        </a>
      )}
      <a class="button" href={linkTo('')}>
        All lessons
      </a>
      {name !== undefined && (
        <a class={isAsking ? 'button' : 'button primary'} href={linkTo(next?.name ?? 'answers')} title={next?.title}>
          {next === undefined ? 'Your answers' : 'Next lesson'}
        </a>
      )}
    </nav>
  );
}

/**
 * The controls that select a different run: the level, the random seed, or files with recordings. A lesson of the
 * kind `group` compares multicast protocols, and keeps the cursor in place when the level changes. In the other
 * lessons, the levels are called rules, such as FIFO and causal order.
 */
function Settings({ store }: { readonly store: LabStore }): JSX.Element {
  const { level, seed } = store.request.value;
  const { kind, levels } = store.lesson.value;
  return (
    <div class="choose settings">
      <fieldset class="levels">
        <legend>{kind === 'group' ? 'Level of the protocol' : 'Rule'}</legend>
        <div>
          {Object.keys(levels).map((one) => (
            <label key={one}>
              <input
                type="radio"
                name="level"
                value={one}
                checked={one === level}
                onChange={() => store.rerun({ level: one }, kind === 'group' ? store.at.value : undefined)}
              />
              <span>{one}</span>
            </label>
          ))}
        </div>
      </fieldset>
      <span class="faint about">{levels[level]}</span>
      <label>
        Seed
        <input
          type="number"
          min={0}
          max={seedMax}
          value={seed}
          onChange={({ currentTarget }) => {
            if (isSeed(currentTarget.valueAsNumber)) return store.rerun({ seed: currentTarget.valueAsNumber });
            currentTarget.value = String(seed);
            store.problem.value = `A seed is a whole number from 0 to ${seedMax}. The run still has the seed ${seed}.`;
          }}
        />
      </label>
      <button onClick={() => store.rerun({ seed: seed === seedMax ? 0 : seed + 1 })}>Next seed</button>
      <label class="file">
        <span class="button">Open recordings</span>
        <input
          type="file"
          multiple
          aria-label="Open recordings: a saved run, or what nodes wrote with --record"
          onChange={({ currentTarget }) => {
            if (currentTarget.files?.length) void store.openFiles([...currentTarget.files]);
            currentTarget.value = ''; // Otherwise, choosing the same file again would not be a change.
          }}
        />
      </label>
    </div>
  );
}

/** The outcome of the run: which guarantees it broke, followed by the lesson's explanation. */
function Answer({ store }: { readonly store: LabStore }): JSX.Element {
  const answer = useRef<HTMLDivElement>(null);
  // The button that the user pressed to guess has just been removed, which dropped the focus to the body. Move it here,
  // so that a keyboard user doesn't have to start again from the top of the page.
  useEffect(() => {
    if (document.activeElement === document.body) answer.current?.focus({ preventScroll: true });
  }, []);
  return (
    <div class="choose outcome" ref={answer} tabIndex={-1} role="group" aria-label="The outcome">
      {store.shown.value !== undefined && <RunVerdict shown={store.shown.value} />}
      <Explanation store={store} />
      <label class="check">
        <input
          type="checkbox"
          checked={store.asksFirst.value}
          onChange={({ currentTarget: { checked } }) => store.setAsksFirst(checked)}
        />
        ask me first
      </label>
      <button class="plain" onClick={() => store.addRunToAnswer()}>
        Add this run to my answers
      </button>
      <span role="status" class="faint">
        {store.statusText.value}
      </span>
    </div>
  );
}

/** Says which guarantees a run has broken. It reads only the run, because the store's request may be newer. */
function RunVerdict({ shown }: { readonly shown: Shown }): JSX.Element {
  const { level } = shown.request;
  const { violations, unchecked } = shown.result;
  const broken = [...new Set(violations.map(({ checker }) => checker))];
  const kept = unchecked === undefined ? 'keeps every guarantee in this run' : 'breaks no guarantee in this run';
  return (
    <span class="verdict" data-verdict={broken.length === 0 ? 'kept' : 'broken'}>
      <Verdict kind={broken.length === 0 ? (unchecked === undefined ? 'well' : 'ahead') : 'broken'} />
      {broken.length === 0
        ? `${level} ${kept}.`
        : `${level} breaks ${plural(broken.length, 'guarantee')} in this run${isExpected(shown, broken) ? ', as the lesson says' : ''}: ${listText(broken)}.`}
      {unchecked !== undefined && ` Progress is not checked, because ${unchecked}.`}
    </span>
  );
}

/** Says whether the guess was right, and explains the answer. The explanation is collapsed if there was no guess. */
function Explanation({ store }: { readonly store: LabStore }): JSX.Element {
  const { explanation, guess } = store.lesson.value;
  const guessed = store.guessed.value;
  // `guessed` and `answer` are indexes into `guess.options`. -1 matches no option.
  const answer = store.shown.value?.result.answer ?? -1;
  const isRight = guessed === answer;
  return (
    <>
      {guessed !== undefined && (
        <p class={`sentence ${isRight ? 'well' : ''}`} role="status" data-guess={isRight ? 'right' : 'wrong'}>
          {sayTo(guess.options, guessed, answer)}
        </p>
      )}
      <details open={guessed !== undefined}>
        <summary>{store.isChanged.value ? 'The answer for the original plan' : 'The answer'}</summary>
        <p>{explanation}</p>
      </details>
    </>
  );
}

/** Offers the possible answers to the lesson's question, and a button that skips the guess. */
function Guess({ store }: { readonly store: LabStore }): JSX.Element {
  const { guess } = store.lesson.value;
  return (
    <fieldset class="guess">
      <legend>{guess.question}</legend>
      {guess.options.map((option, index) => (
        <button key={option} onClick={() => store.reveal(index)}>
          {option}
        </button>
      ))}
      <button class="plain" onClick={() => store.reveal(undefined)}>
        just show me
      </button>
      <span class="faint">The run stops at {store.endsAt.value.toFixed(1)} ms. What do you expect?</span>
    </fieldset>
  );
}

/**
 * Returns whether the lesson expects this level to violate all the guarantees in `broken`. It expects no violations
 * once the user has changed the plan (the run's script of faults).
 */
function isExpected(shown: Shown, broken: readonly string[]): boolean {
  const expected = shown.result.expected ?? [];
  return broken.every((checker) => expected.includes(checker));
}

/** Opens a page of the lab as a link would, so that the browser's Back button returns from it. */
function goTo(name: string): void {
  location.hash = linkTo(name);
}

interface CourseProps {
  readonly store: LabStore;
  /** The index of the step in `course`. */
  readonly step: number;
}

/**
 * The panel of a step of the Raft course. It focuses the title when it asks the question, and the "Next step" button
 * when it shows the answer, so that the course is easy to follow with only a keyboard.
 */
export function CoursePanel({ store, step }: CourseProps): JSX.Element {
  const { title, question } = course[step] as CourseStep;
  const isAsking = store.isAsking.value;
  const heading = useRef<HTMLHeadingElement>(null);
  useEffect(() => {
    if (isAsking) heading.current?.focus();
  }, [step, isAsking]);
  return (
    <section class="panel lesson" aria-labelledby="course-title" data-step={step + 1} data-question={nameOfStep(step)}>
      <header>
        <h2 id="course-title" ref={heading} tabIndex={-1}>
          Step {step + 1} of {course.length}: {title}
        </h2>
      </header>
      <p class="question">{question}</p>
      {isAsking ? <Options store={store} step={step} /> : <CourseAnswer store={store} step={step} />}
      <div class="choose way">
        {step > 0 && <button onClick={() => goTo(nameOfStep(step - 1))}>Previous step</button>}
        <a class="button" href={linkTo('')}>
          All lessons
        </a>
        {step === course.length - 1 && (
          <a class="button" href={linkTo(positionOf(nameOfStep(0)).next?.name ?? '')}>
            Next lesson
          </a>
        )}
      </div>
    </section>
  );
}

/** The possible answers to a step's question. They are disabled while the simulator computes the run. */
function Options({ store, step }: CourseProps): JSX.Element {
  const { options } = course[step] as CourseStep;
  return (
    <fieldset class="guess" disabled={store.isBusy.value}>
      <legend>What do you expect?</legend>
      {options.map((option, index) => (
        <button key={option} onClick={() => store.reveal(index)}>
          {option}
        </button>
      ))}
    </fieldset>
  );
}

/** Says whether the guess was right, explains the step's answer, and offers the next step. */
function CourseAnswer({ store, step }: CourseProps): JSX.Element {
  const { options, answer, explanation } = course[step] as CourseStep;
  const guessed = store.guessed.value;
  const isLast = step === course.length - 1;
  const next = useRef<HTMLButtonElement>(null);
  useEffect(() => next.current?.focus(), []);
  return (
    <>
      <div role="status">
        {guessed !== undefined && (
          <p class={`sentence ${guessed === answer ? 'well' : ''}`} data-guess={guessed === answer ? 'right' : 'wrong'}>
            {sayTo(options, guessed, answer)}
          </p>
        )}
        {store.isChanged.value && <p class="faint">You have changed this run. In the original one:</p>}
        <p class="explanation">{explanation}</p>
      </div>
      <div class="choose">
        <button ref={next} class="primary" onClick={() => goTo(isLast ? 'answers' : nameOfStep(step + 1))}>
          {isLast ? 'See your answers' : 'Next step'}
        </button>
      </div>
    </>
  );
}
