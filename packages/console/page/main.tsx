import { effect, signal } from '@preact/signals';
import { type JSX, render } from 'preact';
import { clockText } from '../src/words.ts';
import { parseRoute, takeToken } from '../src/route.ts';
// oxlint-disable-next-line import/no-unassigned-import -- a style sheet has nothing to assign
import './style.css';
import { createTheme } from './browser.ts';
import { Logo, StateSign } from './icons.tsx';
import type { Lab } from './lab/index.tsx';
import { NotLoaded } from './lab/not-loaded.tsx';
import { LivePage } from './live/live-page.tsx';
import { type Connection, LiveStore } from './live/store.ts';

const connectionWords: Readonly<Record<Connection, readonly [state: string, words: string]>> = {
  connecting: ['unknown', 'connecting'],
  live: ['alive', 'live'],
  lost: ['down', 'cut off'],
  denied: ['suspect', 'token needed'],
  none: ['left', 'no node'],
};

/** The frame around both uses of the page. */
function App(): JSX.Element {
  const { page } = route.value;
  const [state, words] = connectionWords[live.connection.value];
  return (
    <>
      <a class="skip" href="#main">
        To the content
      </a>
      <header class="top">
        <h1>
          <Logo /> grp
        </h1>
        <nav aria-label="Pages">
          <a href="#/" aria-current={page === 'live' ? 'page' : undefined}>
            Cluster
          </a>
          <a href="#/lab" aria-current={page === 'lab' ? 'page' : undefined}>
            Lab
          </a>
        </nav>
        <span class="spring" />
        {page === 'live' && live.self !== undefined && <span class="pill wide">seen from {live.self}</span>}
        {page === 'live' && (
          <span class="pill" role="status" data-connection={live.connection.value}>
            <StateSign state={state} /> {words}
            {live.cutOffSince.value !== undefined && ` since ${clockText(live.cutOffSince.value)}`}
          </span>
        )}
        <button onClick={toggle} aria-label={`Switch to the ${theme.value === 'dark' ? 'light' : 'dark'} theme`}>
          {theme.value === 'dark' ? 'Light' : 'Dark'}
        </button>
      </header>
      <main id="main" tabIndex={-1}>
        {route.value.page === 'live' ? (
          <LivePage store={live} theme={theme.value} job={route.value.job} />
        ) : (
          (lab.value?.(theme.value) ?? <NotLoaded hasFailed={hasLabFailed.value} />)
        )}
      </main>
    </>
  );
}

// The token is removed from the URL at once, so that it does not get into the history or into copied URLs.
const { hash, token } = takeToken(location.hash);
if (token !== undefined) history.replaceState(null, '', hash);

const route = signal(parseRoute(location.hash));
const live = new LiveStore(token);
const { theme, toggle } = createTheme();
/** The lab, as soon as it is loaded. */
const lab = signal<Lab['show'] | undefined>(undefined);
const hasLabFailed = signal(false);
let made: Promise<Lab> | undefined;

// The lab is loaded on demand, because it is ten times as large as the live console.
async function openLab(): Promise<void> {
  const wanted = route.value;
  if (wanted.page !== 'lab') return;
  made ??= import('./lab/index.tsx').then(async ({ createLab }) =>
    createLab(wanted, (stretch) => live.recordings(stretch)),
  );
  const { show, open } = await made;
  lab.value = show;
  open(wanted);
}

addEventListener('hashchange', () => {
  if (location.hash === '#main') return;
  route.value = parseRoute(location.hash);
});
effect(() => void openLab().catch(() => (hasLabFailed.value = true)));
effect(() => {
  // `grp lab open` has no cluster to show at its bare address.
  if (live.connection.value === 'none' && location.hash === '') location.replace('#/lab');
});
effect(() => {
  document.title =
    route.value.page === 'live'
      ? `grp · ${route.value.job ?? 'cluster'}`
      : `grp · lab · ${route.value.scenario || 'lessons'}`;
});

live.start();
const root = document.getElementById('app');
if (root !== null) {
  root.replaceChildren();
  render(<App />, root);
}
