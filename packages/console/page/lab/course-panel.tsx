// The panel of a step of the guided Raft course (../../src/lab/course.ts). While `store.isAsking` is set, it offers the
// possible answers to the step's question. After a guess, it explains the answer and leads to the next step.
import type { JSX } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import { course, nameOfStep, type CourseStep } from '../../src/lab/course.ts';
import { sayTo } from '../../src/lab/diagram.ts';
import { positionOf } from '../../src/lab/topics.ts';
import { linkTo } from '../../src/route.ts';
import type { LabStore } from './store.ts';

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
 * Focuses the title when it asks the question, and the "Next step" button when it shows the answer, so that the course
 * is easy to follow with only a keyboard.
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
        {store.statusText.value !== '' && <p class="faint">{store.statusText.value}</p>}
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
