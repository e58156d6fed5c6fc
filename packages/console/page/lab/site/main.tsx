// The entry point of the lab as a static site, which `npm run build:lab` builds. It has no live console and never
// contacts a node, so any web server can publish it.
import { signal } from '@preact/signals';
import { render, type JSX } from 'preact';
import { formatRoute, parseRoute, type Route } from '../../../src/route.ts';
import { Logo } from '../../icons.tsx';
// oxlint-disable-next-line import/no-unassigned-import -- a style sheet has nothing to assign
import '../../style.css';
import { createTheme } from '../../browser.ts';
import { SkipLink } from '../../skip-link.tsx';
import { createLab, type Lab } from '../index.tsx';
import { NotLoaded } from '../not-loaded.tsx';

function Site(): JSX.Element {
  return (
    <>
      <SkipLink />
      <header class="top">
        <h1>
          <Logo /> grp lab
        </h1>
        <span class="spring" />
        <button onClick={toggle} aria-label={`Switch to the ${theme.value === 'dark' ? 'light' : 'dark'} theme`}>
          {theme.value === 'dark' ? 'Light' : 'Dark'}
        </button>
      </header>
      <main id="main" tabIndex={-1}>
        {lab.value?.show(theme.value) ?? <NotLoaded hasFailed={hasFailed.value} />}
      </main>
    </>
  );
}

/** Returns the route in the page's URL. If that is not a route of the lab, redirects to the list of lessons. */
function currentRoute(): Route & { readonly page: 'lab' } {
  const route = parseRoute(location.hash);
  if (route.page === 'lab') return route;
  const first = { page: 'lab', scenario: '' } as const;
  history.replaceState(null, '', formatRoute(first));
  return first;
}

const { theme, toggle } = createTheme();
const lab = signal<Lab | undefined>(undefined);
const hasFailed = signal(false);
addEventListener('hashchange', () => lab.value?.open(currentRoute()));

const root = document.getElementById('app');
if (root !== null) {
  root.replaceChildren();
  render(<Site />, root);
}

try {
  lab.value = await createLab(currentRoute());
  lab.value.open(currentRoute()); // The URL may have changed while the lab was loading.
} catch {
  hasFailed.value = true;
}
