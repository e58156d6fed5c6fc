// The live console's main page, which tells an operator what is wrong with a cluster, what to do about it, and what has
// happened in the last hours. It renders the cluster overview that `LiveStore` polls from the node that served the
// page. The node does the diagnosis, and reports each problem as a "finding". It also merges related findings
// into "headlines", which are what the page lists.
//
// This file lays out the panels, shows the findings, and covers the cases in which there is no current overview: the
// node requires a token, the node has stopped responding, or the page was not served by a node at all. If the
// node stays unreachable, the store "fails over": it sends the browser to the console of another node.
import { plural } from '@grp/core/internal';
import type { ClusterOverview, Headline } from '@grp/node/api';
import type { JSX } from 'preact';
import type { Theme } from '../browser.ts';
// oxlint-disable-next-line import/no-unassigned-import -- a style sheet has nothing to assign
import './live.css';
import { Command } from './command.tsx';
import { DataPage } from './data.tsx';
import { JobPage, Jobs } from './jobs.tsx';
import { Nodes } from './nodes.tsx';
import { Past } from './past.tsx';
import { Services } from './services.tsx';
import type { LiveStore } from './store.ts';
import { TokenForm } from './token-form.tsx';
import type { DataView } from '../../src/route.ts';
import { ChartsPanel } from './charts-panel.tsx';
import { withoutPresent } from '../../src/live/last-state.ts';
import { Verdict } from '../icons.tsx';
import { stretchOf } from '../../src/live/timeline.ts';
import { clockText, whenText } from '../../src/words.ts';

interface LiveProps {
  readonly store: LiveStore;
  readonly theme: Theme;
}

interface PageProps extends LiveProps {
  readonly job: string | undefined;
  readonly data: DataView | undefined;
}

/** Shows the whole cluster, or else the page of one job, or the stored data. */
export function LivePage({ store, theme, job, data }: PageProps): JSX.Element {
  const lastOverview = store.state.value;
  const isStale = store.connection.value !== 'live';
  // An old overview must not suggest that the cluster is healthy now, so keep only its names and its history.
  const state = lastOverview !== undefined && isStale ? withoutPresent(lastOverview) : lastOverview;
  if (store.connection.value === 'denied') return <TokenForm store={store} />;
  if (store.connection.value === 'none') {
    return (
      <div class="gate panel">
        <h2>No node serves this page</h2>
        <p>
          It came from <code>grp lab open</code>, so there is no cluster to see here. The <a href="#/lab">lab</a> works.
        </p>
      </div>
    );
  }
  return (
    <>
      <FailoverNote store={store} />
      <CutOffNote store={store} />
      {state === undefined ? (
        <p class="empty">Waiting for the first response.</p>
      ) : (
        <div class="told" data-stale={isStale}>
          {data !== undefined ? (
            <DataPage view={data} store={store} />
          ) : job === undefined ? (
            <Cluster state={state} store={store} theme={theme} />
          ) : (
            <JobPage key={job} job={state.jobs.find(({ name }) => name === job)} store={store} />
          )}
        </div>
      )}
    </>
  );
}

/** The time ranges ("stretches") that the timeline and the charts can show, in minutes. */
const stretches = [10, 60, 720] as const;

/** Lays out the cluster's panels. `Past` is the timeline, which shares its time range with the charts. */
function Cluster({ state, store, theme }: LiveProps & { readonly state: ClusterOverview }): JSX.Element {
  const { headlines, services, nodes, jobs, timeline } = state;
  const { now, lanes } = timeline;

  // A "lane" is a row of the timeline, and its "spans" are the periods that are drawn in it, such as outages. Collect
  // the times at which the lanes and the charts begin (chart times are in seconds). `stretchOf` shortens the range to
  // the earliest of them, so that a young cluster doesn't get mostly empty charts.
  const knownSince = [
    ...lanes.map((lane) => lane.knownSince ?? lane.spans[0]?.from ?? now),
    ...store.charts.value.map(({ times: [first = now] }) => first * 1_000),
  ];
  const stretch = stretchOf(store.minutes.value, now, knownSince);

  const chooser = (
    <span class="end segments" role="group" aria-label="Time to show">
      {stretches.map((minutes) => (
        <button
          key={minutes}
          aria-pressed={minutes === store.minutes.value}
          onClick={() => (store.minutes.value = minutes)}
        >
          {minutes < 60 ? `${minutes} min` : `${minutes / 60} h`}
        </button>
      ))}
    </span>
  );
  const outages = lanes.flatMap(({ spans }) => spans.filter(({ kind }) => kind === 'outage'));
  return (
    <div class="grid cluster">
      {headlines.length > 0 && <Health findings={headlines} />}
      <Services services={services} isStale={store.connection.value !== 'live'} />
      <div class="grid live">
        <Nodes nodes={nodes} store={store} />
        <Jobs jobs={jobs} />
      </div>
      <Past state={state} stretch={stretch} chooser={chooser} />
      <ChartsPanel store={store} stretch={stretch} outages={outages} chooser={chooser} theme={theme} />
    </div>
  );
}

/** The most consoles of other nodes that `CutOffNote` links to. */
const linksMax = 5;

/** Warns that the node that served the page has stopped responding, and links to the consoles of other nodes. */
function CutOffNote({ store }: { readonly store: LiveStore }): JSX.Element | null {
  const since = store.cutOffSince.value;
  if (since === undefined) return null;
  const others = store.consoles.slice(0, linksMax);
  return (
    <section class="cut-off" role="alert" data-cut-off>
      <Verdict kind="broken" />
      <div>
        <p>
          <b>
            Cut off from {store.self ?? 'the node behind this page'} since {clockText(since)}.
          </b>{' '}
          It is not known whether the cluster works.
        </p>
        {store.relayNote.value !== '' && <p>{store.relayNote.value}</p>}
        {others.length > 0 && (
          <p>
            You can continue at another node:
            {others.map(({ name, url }) => (
              <a key={name} href={store.addressAt(url)}>
                {name}
              </a>
            ))}
          </p>
        )}
      </div>
    </section>
  );
}

/** After a failover from another node's console, explains why the page has moved to this node. */
function FailoverNote({ store }: { readonly store: LiveStore }): JSX.Element | null {
  const failover = store.failover.value;
  if (failover === undefined) return null;
  const since = clockText(failover.since);
  const isBack = store.state.value?.nodes.some(({ name, reach }) => name === failover.from && reach === 'ok') === true;
  const news = isBack
    ? `The connection to ${failover.from} was lost at ${since}, but that node responds again.`
    : `${failover.from} does not respond.`;
  return (
    <section class="cut-off arrival" role="status">
      <p>
        {store.connection.value === 'live'
          ? `${news} This page now shows what ${store.self ?? 'this node'} sees.`
          : `The connection to ${failover.from} was lost at ${since}, so the page has moved to this node.`}
      </p>
      <button onClick={() => (store.failover.value = undefined)}>Close</button>
    </section>
  );
}

/** This many problems start out expanded, with their advice visible. The others expand on a click. */
const openMax = 2;
/** The most problems that are listed. The rest are only counted. */
const shownMax = 20;

/** Maps the level of a finding to its icon: `well` is a tick, `ahead` an exclamation mark, and `broken` a cross. */
const iconKinds = { well: 'well', notice: 'ahead', trouble: 'broken' } as const;

/**
 * Returns the level that determines the colour of a finding. Lost redundancy is amber, like a notice, so that red is
 * reserved for a service that no longer works.
 */
function toneOf({ level, loses }: Headline): Headline['level'] {
  return loses === 'redundancy' ? 'notice' : level;
}

/** Lists the cluster's problems. */
function Health({ findings }: { readonly findings: readonly Headline[] }): JSX.Element {
  const more = findings.length - shownMax;
  return (
    <section class="health" data-level={findings[0] && toneOf(findings[0])} aria-label="Health">
      <ul aria-live="polite">
        {findings.slice(0, shownMax).map((finding, index) => (
          <li key={finding.what} data-level={toneOf(finding)}>
            <Verdict kind={iconKinds[toneOf(finding)]} />
            <Problem finding={finding} isOpen={index < openMax} />
          </li>
        ))}
        {more > 0 && <li class="faint">{plural(more, 'more problem')}: see the nodes below.</li>}
      </ul>
    </section>
  );
}

/** Shows one finding. If it has consequences or advice, they are in a collapsible section below it. */
function Problem({ finding, isOpen }: { readonly finding: Headline; readonly isOpen: boolean }): JSX.Element {
  // A headline that merges several findings has a list of `advice`. A plain finding has at most one `todo`.
  const { todo, commands = [], effects = [], advice = todo === undefined ? [] : [{ todo, commands }] } = finding;
  if (effects.length + advice.length === 0) {
    return (
      <p>
        <Sentence statement={finding} />
      </p>
    );
  }
  return (
    <details open={isOpen}>
      <summary>
        <Sentence statement={finding} />
      </summary>
      {effects.map((effect) => (
        <div key={effect.what} class="effect">
          <Sentence statement={effect} />
        </div>
      ))}
      {advice.map((choice) => (
        <div key={choice.todo} class="choice">
          {choice.todo}{' '}
          {choice.commands?.map((command) => (
            <Command key={command} text={command} />
          ))}
        </div>
      ))}
    </details>
  );
}

/**
 * Shows a finding or one of its consequences: what is wrong, since when, why, and what that means for users (`effect`).
 * `firstSince` replaces `since` if the statement names several nodes that failed at different times.
 */
function Sentence({ statement }: { readonly statement: NonNullable<Headline['effects']>[number] }): JSX.Element {
  const { what, since, firstSince, why, effect } = statement;
  return (
    <>
      <b>{what}</b>
      {since !== undefined && ` since ${whenText(since)}`}
      {firstSince !== undefined && `, the first since ${whenText(firstSince)}`}
      {why !== undefined && `: ${why}`}. {effect}
    </>
  );
}
