// The introduction at the top of the lab's start page (`LessonsPage` in class.tsx): a few sentences about the lab, and
// a simulated run of Raft that plays in a loop.
//
// The run has its own cursor and viewport instead of those in `LabStore`, so playing it changes neither the URL nor the
// state of a lesson.
import { causeText } from '@grp/core/internal';
import { useSignal, useSignalEffect } from '@preact/signals';
import type { JSX } from 'preact';
import { useEffect } from 'preact/hooks';
import { introRequest, playgroundName } from '../../src/lab/catalogue.ts';
import { nameOfStep } from '../../src/lab/course.ts';
import { fitted } from '../../src/lab/viewport.ts';
import type { Shown } from '../../src/lab/shown.ts';
import { linkTo } from '../../src/route.ts';
import type { Theme } from '../browser.ts';
import { mayPlayUnasked, play } from './play.ts';
import { ServerCards } from './servers.tsx';
import { Stage } from './stage.tsx';
import type { LabStore } from './store.ts';
import { PlayButton } from './transport.tsx';

/** The playback speed, in simulated milliseconds per real second. */
const speed = 100;
/** The kinds of messages that the diagram leaves out. */
const hidden: ReadonlySet<string> = new Set(['ack']);

/** Shows the introductory text immediately, and the run as soon as the simulator has computed it. */
export function Intro({ store, theme }: { readonly store: LabStore; readonly theme: Theme }): JSX.Element {
  const shown = useSignal<Shown | undefined>(undefined);
  const problem = useSignal('');
  useEffect(() => {
    store.simulate(introRequest).then(
      (run) => (shown.value = run),
      (cause: unknown) => (problem.value = causeText(cause)),
    );
  }, []);
  return (
    <div class="lab intro">
      <section class="panel lesson" aria-labelledby="intro-title">
        <h2 id="intro-title">Watch a protocol, and break it</h2>
        <p class="question">
          Five servers run Raft in this page. They elect a leader and store a write. Then the leader crashes, and the
          others elect a new one.
        </p>
        <div class="choose way">
          <a class="button primary" href={linkTo(nameOfStep(0))}>
            Learn Raft in ten steps
          </a>
          <a class="button" href={linkTo(playgroundName)}>
            Open the playground
          </a>
        </div>
        <p class="faint">
          Each lesson runs the real protocols and asks what happens next. Your answers are kept in this browser:{' '}
          <a href={linkTo('answers')}>see them, or hand them in</a>.
        </p>
      </section>
      <section class="panel stage" aria-label="A run of Raft">
        {shown.value === undefined ? (
          <p class="empty">{problem.value || 'Running.'}</p>
        ) : (
          <IntroRun shown={shown.value} theme={theme} />
        )}
      </section>
    </div>
  );
}

/** The run's diagram, with a play button and the state of each server at the cursor. */
function IntroRun({ shown, theme }: { readonly shown: Shown; readonly theme: Theme }): JSX.Element {
  const { diagram } = shown;
  const { endsAt } = diagram;
  const isPlaying = useSignal(mayPlayUnasked());
  // If the run doesn't play automatically, put the cursor at the end, so that the whole diagram is visible.
  const at = useSignal(isPlaying.peek() ? 0 : endsAt);
  // The width of 900 pixels is a placeholder until `Stage` has measured its canvas.
  const view = useSignal(fitted(900, 0, endsAt, endsAt));
  useSignalEffect(() =>
    isPlaying.value ? play({ at, speed: () => speed, endsAt: () => endsAt, onEnd: () => (at.value = 0) }) : undefined,
  );
  const toggle = (): void => {
    isPlaying.value = !isPlaying.value;
  };
  return (
    <>
      <Stage
        diagram={diagram}
        view={view}
        endsAt={endsAt}
        at={at.value}
        until={endsAt}
        isPlaying={isPlaying.value}
        hidesFuture={false}
        hidden={hidden}
        alarms={[]}
        breaks={[]}
        cutOff={[]}
        selected={undefined}
        cone={undefined}
        theme={theme}
        onAt={(instant) => (at.value = instant)}
        onSelect={() => {}}
        onKey={(event) => {
          if (event.key !== ' ') return;
          event.preventDefault();
          toggle();
        }}
        isSmall
        label="Space-time diagram of five Raft servers. Space plays and pauses the run."
      />
      <div class="transport">
        <PlayButton isPlaying={isPlaying.value} onClick={toggle} />
        <ServerCards shown={shown} at={at.value} />
      </div>
    </>
  );
}
