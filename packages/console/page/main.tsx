// The entry point of the console's web page. It renders the header, and below it one of two views:
// - The live console (`#/`, in live/) shows the cluster of the node that serves the page.
// - The lab (`#/lab`, in lab/) runs lessons about the protocols in a simulator, inside the browser.
//
// The URL's fragment selects the view (see ../src/route.ts). The state is held in signals, so the page renders again
// when the fragment, the connection or the theme changes.
import { computed, effect, signal } from '@preact/signals';
import { type JSX, render } from 'preact';
import { clockText } from '../src/words.ts';
import { parseRoute, takeToken } from '../src/route.ts';
// oxlint-disable-next-line import/no-unassigned-import -- a style sheet has nothing to assign
import './style.css';
import { createTheme } from './browser.ts';
import { Logo, StateSign } from './icons.tsx';
import type { Lab } from './lab/index.tsx';
import { NotLoaded } from './lab/not-loaded.tsx';
import { dataViews } from './live/data.tsx';
import { LivePage } from './live/live-page.tsx';
import { type Connection, LiveStore } from './live/store.ts';
import { TokenForm } from './live/token-form.tsx';
import { SkipLink } from './skip-link.tsx';

/** How the header shows the connection to the node: the member state whose icon it borrows, and the text. */
const connectionWords: Readonly<Record<Connection, readonly [state: string, words: string]>> = {
  connecting: ['unknown', 'connecting'],
  live: ['alive', 'live'],
  lost: ['down', 'cut off'],
  denied: ['suspect', 'token needed'],
  none: ['left', 'no node'],
};

/** The header, and the view that the route selects. */
function App(): JSX.Element {
  const { page } = route.value;
  const data = route.value.page === 'live' ? route.value.data : undefined;
  const roles = live.state.value?.nodes.flatMap((node) => node.roles) ?? [];
  const [state, words] = connectionWords[live.connection.value];
  return (
    <>
      <SkipLink />
      <header class="top">
        <h1>
          <Logo /> grp
        </h1>
        <nav aria-label="Pages">
          <a href="#/" aria-current={page === 'live' && data === undefined ? 'page' : undefined}>
            Cluster
          </a>
          {Object.entries(dataViews)
            .filter(([, { role }]) => roles.includes(role))
            .map(([of, { title }]) => (
              <a key={of} href={`#/${of}`} aria-current={data?.of === of ? 'page' : undefined}>
                {title}
              </a>
            ))}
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
          <LivePage store={live} theme={theme.value} job={route.value.job} data={data} />
        ) : isRecordingDenied.value ? (
          <TokenForm store={live} />
        ) : (
          (lab.value?.(theme.value) ?? <NotLoaded hasFailed={hasLabFailed.value} />)
        )}
      </main>
    </>
  );
}

/**
 * Returns the access token in the URL, if there is one. Removes it immediately, so that it doesn't stay in the browser's
 * history or end up in a copied link.
 */
function takeTokenOfUrl(): string | undefined {
  const { hash, token } = takeToken(location.hash);
  if (token !== undefined) history.replaceState(null, '', hash);
  return token;
}

const live = new LiveStore(takeTokenOfUrl());
const route = signal(parseRoute(location.hash));
/** The lab needs no token, except to replay what the nodes have recorded. */
const isRecordingDenied = computed(
  () => route.value.page === 'lab' && route.value.recorded !== undefined && live.connection.value === 'denied',
);
const { theme, toggle } = createTheme();
/** The function that renders the lab. Undefined until the lab has loaded. */
const lab = signal<Lab['show'] | undefined>(undefined);
const hasLabFailed = signal(false);
let labPromise: Promise<Lab> | undefined;

/**
 * Opens the current route if it belongs to the lab. The lab is loaded on first use, because it includes the simulator
 * and is many times as large as the live console.
 */
async function openLab(): Promise<void> {
  // Read the route before the first `await`, so that the effect that calls this function subscribes to it.
  // Leaving a denied recording makes the lab fetch it again once a token is accepted.
  const wanted = isRecordingDenied.value ? parseRoute('#/lab') : route.value;
  if (wanted.page !== 'lab') return;
  labPromise ??= import('./lab/index.tsx').then(async ({ createLab }) =>
    createLab(wanted, (stretch) => live.recordings(stretch)),
  );
  const { show, open } = await labPromise;
  lab.value = show;
  open(wanted);
}

addEventListener('hashchange', () => {
  // A browser does not load the page again if the new URL differs only in its fragment.
  const token = takeTokenOfUrl();
  if (token !== undefined) live.setToken(token);
  route.value = parseRoute(location.hash);
});
effect(() => void openLab().catch(() => (hasLabFailed.value = true)));
effect(() => {
  // If the page is not served by a node, as with `grp lab open`, there is no cluster to show. Go to the lab instead,
  // unless the URL asks for a particular view.
  if (live.connection.value === 'none' && location.hash === '') location.replace('#/lab');
});
effect(() => {
  document.title =
    route.value.page === 'live'
      ? `grp · ${route.value.job ?? route.value.data?.of ?? 'cluster'}`
      : `grp · lab · ${route.value.scenario || 'lessons'}`;
});

live.start();
const root = document.getElementById('app');
if (root !== null) {
  root.replaceChildren();
  render(<App />, root);
}
