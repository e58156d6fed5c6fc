// The entry point of the page that `grp lab export --format html` writes: a single file that shows the diagram of one
// trace and opens without a server. The export embeds the trace as JSON in the element `#trace`. This script presents
// it to the lab's components as if it were a recording.
import { plural } from '@grp/core/internal';
import { unpackTrace, type PackedTrace } from '@grp/lab/internal';
import { render, type JSX } from 'preact';
import type { Lesson } from '../../src/lab/catalogue.ts';
import type { LabResult } from '../../src/lab/simulation.ts';
import { Logo } from '../icons.tsx';
import { RunView } from '../lab/lab-page.tsx';
import { LabStore } from '../lab/store.ts';
// oxlint-disable-next-line import/no-unassigned-import -- a style sheet has nothing to assign
import '../style.css';
// oxlint-disable-next-line import/no-unassigned-import -- a style sheet has nothing to assign
import '../lab/lab.css';
import { createTheme } from '../browser.ts';

const packed = document.getElementById('trace')?.textContent ?? '{}';
const { title, origin, lanes, events, omittedCount } = unpackTrace(JSON.parse(packed) as PackedTrace);
const result: LabResult = {
  lanes,
  events,
  omittedCount,
  traceHash: '',
  violations: [],
  checkers: [],
  expected: undefined,
  divergence: undefined,
  facts: [],
  answer: -1,
  toldAt: Infinity,
  tookMs: 0,
};
// `LabStore` needs a lesson and a simulator, but this page has neither. It gets a placeholder lesson and a simulator
// that never replies. `store.showRecording` below supersedes the run that the store requests at startup.
const lesson: Lesson = {
  name: 'trace',
  kind: 'study',
  system: 'log',
  question: '',
  explanation: '',
  seed: 0,
  level: '',
  levels: {},
  expect: {},
  hidden: ['ack'],
  guess: { question: '', options: [] },
};
const store = new LabStore({
  route: { page: 'lab', scenario: lesson.name },
  catalogue: [lesson],
  simulator: () => new Promise(() => {}),
});
const { theme, toggle } = createTheme();

function TracePage(props: { readonly store: LabStore }): JSX.Element {
  const messages = events.filter(({ type }) => type === 'departure').length;
  const missing = omittedCount === 0 ? '' : `; ${plural(omittedCount, 'event')} left out`;
  return (
    <>
      <header class="top">
        <h1>
          <Logo /> {title}
        </h1>
        <span class="spring" />
        <button onClick={toggle} aria-label={`Switch to the ${theme.value === 'dark' ? 'light' : 'dark'} theme`}>
          {theme.value === 'dark' ? 'Light' : 'Dark'}
        </button>
      </header>
      <main id="main">
        <p class="sentence well">
          A {origin} of {plural(lanes.length, 'process', 'processes')} with {plural(messages, 'message')}
          {missing}.
        </p>
        <RunView store={props.store} theme={theme.value} />
      </main>
    </>
  );
}

const root = document.getElementById('app');
if (root !== null) render(<TracePage store={store} />, root);
void store.showRecording(Promise.resolve(result), title);
