// The panel of a lesson, which asks a question about a run and then explains the answer. It is next to the diagram, or
// above it on a narrow screen. The playground (Raft servers on which the user injects faults freely) and a recording of
// real nodes use parts of it as their header. The Raft course has a panel of its own (course-panel.tsx).
//
// While `store.isAsking` is set, the cursor can't move past the point of the question, and the panel offers the
// possible answers. A click calls `store.reveal`, which records the guess and shows the rest of the run. The panel then
// says whether the guess was right, and which guarantees, such as total order, the run has broken.
import { listText, plural } from '@grp/core/internal';
import type { JSX } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import { isSeed, playgroundName } from '../../src/lab/catalogue.ts';
import { sayTo } from '../../src/lab/diagram.ts';
import { positionOf } from '../../src/lab/topics.ts';
import type { Shown } from '../../src/lab/shown.ts';
import { linkTo, seedMax } from '../../src/route.ts';
import { Verdict } from '../icons.tsx';
import type { LabStore } from './store.ts';

/** What the panel is about. */
function subjectOf(store: LabStore): 'lesson' | 'playground' | 'recording' {
  if (!store.isSimulated.value) return 'recording';
  return store.isPlayground.value ? 'playground' : 'lesson';
}

/** The panel of a lesson, the playground or a recording: title, question, guess or outcome, links and settings. */
export function Lesson({ store }: { readonly store: LabStore }): JSX.Element {
  const lesson = store.lesson.value;
  const subject = subjectOf(store);
  const position = positionOf(lesson.name);
  const { title, question } = {
    lesson: { title: position.title, question: lesson.question },
    playground: { title: 'The playground', question: lesson.question },
    recording: { title: 'A recording', question: `What nodes recorded: ${store.recordingTitle.value}` },
  }[subject];
  const isLesson = subject === 'lesson';
  const isPlayground = subject === 'playground';
  const isAsking = isLesson && store.isAsking.value;
  const hasRun = subject !== 'recording' && store.shown.value !== undefined;
  const heading = useRef<HTMLHeadingElement>(null);
  // Following a link to another lesson doesn't load a new page, so move the focus to the new title ourselves.
  useEffect(() => heading.current?.focus(), [lesson.name, isPlayground]);
  return (
    <section class="panel lesson" aria-labelledby="lesson-title" data-question={lesson.name} data-asking={isAsking}>
      <header>
        <div>
          {isLesson && <p class="faint">{position.place}</p>}
          <h2 id="lesson-title" ref={heading} tabIndex={-1}>
            {title}
          </h2>
        </div>
      </header>
      <p class="question">{question}</p>
      {isPlayground && <p>Press Play. At any moment, stop a server, cut it off, or send it a write.</p>}
      {hasRun && (isAsking ? <Guess store={store} /> : <Answer store={store} />)}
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

/** The controls that select a different run. */
function Settings({ store }: { readonly store: LabStore }): JSX.Element {
  const { seed } = store.request.value;
  const enterSeed = (input: HTMLInputElement): void => {
    if (isSeed(input.valueAsNumber)) return store.rerun({ seed: input.valueAsNumber });
    input.value = String(seed);
    store.problem.value = `A seed is a whole number from 0 to ${seedMax}. The run still has the seed ${seed}.`;
  };
  const chooseFiles = (input: HTMLInputElement): void => {
    if (input.files?.length) void store.openFiles([...input.files]);
    input.value = ''; // Otherwise, choosing the same file again would not be a change.
  };
  return (
    <div class="choose settings">
      <Levels store={store} />
      <label>
        Seed
        <input type="number" min={0} max={seedMax} value={seed} onChange={(event) => enterSeed(event.currentTarget)} />
      </label>
      <button onClick={() => store.rerun({ seed: seed === seedMax ? 0 : seed + 1 })}>Next seed</button>
      <label class="file">
        <span class="button">Open recordings</span>
        <input
          type="file"
          multiple
          aria-label="Open recordings: a saved run, or what nodes wrote with --record"
          onChange={(event) => chooseFiles(event.currentTarget)}
        />
      </label>
    </div>
  );
}

/**
 * Selects the level, which is the variant of the protocol. A lesson of the kind `group` compares multicast protocols,
 * and once its question is closed, keeps the cursor in place when the level changes. In the other lessons, the levels
 * are called rules, such as FIFO and causal order.
 */
function Levels({ store }: { readonly store: LabStore }): JSX.Element {
  const { level } = store.request.value;
  const { kind, levels } = store.lesson.value;
  const keepsCursor = kind === 'group' && !store.isAsking.value;
  const choose = (one: string): void => store.rerun({ level: one }, keepsCursor ? store.at.value : undefined);
  return (
    <>
      <fieldset class="levels">
        <legend>{kind === 'group' ? 'Level of the protocol' : 'Rule'}</legend>
        <div>
          {Object.keys(levels).map((one) => (
            <label key={one}>
              <input type="radio" name="level" value={one} checked={one === level} onChange={() => choose(one)} />
              <span>{one}</span>
            </label>
          ))}
        </div>
      </fieldset>
      <span class="faint about">{levels[level]}</span>
    </>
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
  const { kind, text } = verdictOf(shown);
  const { unchecked } = shown.result;
  return (
    <span class="verdict" data-verdict={kind === 'broken' ? 'broken' : 'kept'}>
      <Verdict kind={kind} />
      {text}
      {unchecked !== undefined && ` Progress is not checked, because ${unchecked}.`}
    </span>
  );
}

/** Returns the icon and the sentence of a run's verdict. */
function verdictOf({ request: { level }, result }: Shown): {
  readonly kind: 'broken' | 'ahead' | 'well';
  readonly text: string;
} {
  const broken = [...new Set(result.violations.map(({ checker }) => checker))];
  if (broken.length > 0) {
    // The lesson expects no violations once the user has changed the plan (the run's script of faults).
    const isExpected = broken.every((checker) => result.expected?.includes(checker));
    const remark = isExpected ? ', as the lesson says' : '';
    const text = `${level} breaks ${plural(broken.length, 'guarantee')} in this run${remark}: ${listText(broken)}.`;
    return { kind: 'broken', text };
  }
  if (result.unchecked !== undefined) return { kind: 'ahead', text: `${level} breaks no guarantee in this run.` };
  return { kind: 'well', text: `${level} keeps every guarantee in this run.` };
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
