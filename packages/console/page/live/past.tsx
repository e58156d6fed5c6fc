import { plural } from '@grp/core';
import type { ClusterOverview, Lane, Span } from '@grp/node/api';
import { useSignal } from '@preact/signals';
import type { JSX } from 'preact';
import { laneText, lengthText, percentOf, spansIn, spanWords, ticksOf, type Stretch } from '../../src/live/timeline.ts';
import { formatRoute } from '../../src/route.ts';
import { clockText, whenText } from '../../src/words.ts';
import { StateSign, ToneMark } from '../icons.tsx';
import { Panel } from '../panel.tsx';
import { serviceTitle } from './services.tsx';

interface PastProps {
  readonly state: ClusterOverview;
  readonly stretch: Stretch;
  /** Chooses the stretch. */
  readonly chooser: JSX.Element;
}

/** The outages of each service, and below them the failures of nodes and jobs, on one axis of time. */
export function Past({ state, stretch, chooser }: PastProps): JSX.Element {
  const { timeline, events } = state;
  return (
    <Panel id="past" title="Outages" end={chooser}>
      {timeline !== undefined && <Lanes lanes={timeline.lanes} stretch={stretch} />}
      <Incidents state={state} />
      <details class="fold">
        <summary>Events of this node</summary>
        <ul class="events" tabIndex={0} aria-label="Events">
          {events.map(({ at, words, tone }) => (
            <li key={`${at} ${words}`}>
              <time>{whenText(at)}</time> <ToneMark tone={tone} /> <span>{words}</span>
            </li>
          ))}
        </ul>
      </details>
    </Panel>
  );
}

const lanesMax = 14;
const keyWords = {
  well: 'writes possible',
  outage: 'outage or failure',
  election: 'new leader within 1 s',
  cut: 'no response',
  stopped: 'stopped',
  unknown: 'not recorded',
};

function Lanes({ lanes, stretch }: { readonly lanes: readonly Lane[]; readonly stretch: Stretch }): JSX.Element | null {
  const shown = lanes.filter((lane) => lane.of === 'service' || spansIn(lane, stretch).length > 0);
  if (shown.length === 0) return null;
  return (
    <div class="timeline">
      <ul>
        {shown.slice(0, lanesMax).map((lane) => (
          <LaneLine key={`${lane.of} ${lane.name}`} lane={lane} stretch={stretch} />
        ))}
      </ul>
      <div class="axis" aria-hidden="true">
        {ticksOf(stretch).map((at) => (
          <time key={at} style={{ left: `${percentOf(at, stretch)}%` }}>
            {clockText(at).slice(0, 5)}
          </time>
        ))}
      </div>
      <p class="legend">
        {Object.entries(keyWords).map(([kind, words]) => (
          <span key={kind}>
            <i data-kind={kind} /> {words}
          </span>
        ))}
        {shown.length > lanesMax && <span>{shown.length - lanesMax} more nodes or jobs have failed.</span>}
      </p>
    </div>
  );
}

function LaneLine({ lane, stretch }: { readonly lane: Lane; readonly stretch: Stretch }): JSX.Element {
  const { of, name, knownSince } = lane;
  const spans = spansIn(lane, stretch);
  const place = (from: number, to = stretch.to) => {
    const [left, right] = [percentOf(from, stretch), percentOf(to, stretch)];
    // A short span is wider than its time, and must stay inside the track.
    return { left: `min(${left}%, 100% - 3px)`, width: `${right - left}%` };
  };
  const title = of === 'service' ? serviceTitle(name) : of === 'job' ? `Job ${name}` : name;
  return (
    <li data-lane={name} data-of={of}>
      <span class="lane-name" title={title}>
        {title}
      </span>
      <div class="track" data-kind={of === 'service' ? 'unknown' : undefined}>
        {knownSince !== undefined && <i data-kind="well" style={place(knownSince)} />}
        {spans.map((span) => (
          <i
            key={`${span.kind} ${span.from}`}
            data-kind={span.kind}
            role="img"
            title={spanText(span)}
            style={place(span.from, span.to)}
          />
        ))}
      </div>
      <span class={`lane-sum ${spans.some(({ to }) => to === undefined) ? 'tone-bad' : ''}`}>
        {laneText(lane, stretch)}
      </span>
    </li>
  );
}

function spanText({ kind, from, to }: Span): string {
  if (to === undefined) return `${spanWords[kind]} since ${whenText(from)}`;
  return `${spanWords[kind]} at ${whenText(from)}${kind === 'election' ? '' : `, for ${lengthText(to - from)}`}`;
}

const incidentsShown = 4;
/** The replay begins before the failure, and ends after what followed from it. */
const beforeMs = 2_000;
const afterMs = 5_000;

/** The failures of the last hours, also those that have ended. */
function Incidents({ state: { incidents, nodes } }: { readonly state: ClusterOverview }): JSX.Element {
  const isAll = useSignal(false);
  const isRecorded = nodes.some((node) => node.isRecorded);
  if (incidents.length === 0) return <p class="empty">No failures.</p>;
  const shown = incidents.filter(({ backAt }, index) => isAll.value || index < incidentsShown || backAt === undefined);
  return (
    <>
      <ul class="incidents">
        {shown.map(({ title, nodes: failed, startedAt, downAt, backAt, effects }) => {
          const recorded = { from: Math.round(startedAt - beforeMs), to: Math.round(downAt + afterMs) };
          return (
            <li key={`${startedAt} ${title}`} data-incident={failed.join(' ')} data-open={backAt === undefined}>
              <StateSign state={backAt === undefined ? 'down' : 'left'} />
              <b>{title}</b> <time>{whenText(startedAt)}</time>{' '}
              <span class={backAt === undefined ? 'lasted tone-bad' : 'lasted'}>
                {backAt === undefined ? 'ongoing' : lengthText(backAt - startedAt)}
              </span>{' '}
              <p>
                {effects.join(' ')}{' '}
                {isRecorded && failed.length > 0 && (
                  <a href={formatRoute({ page: 'lab', scenario: '', recorded })}>Replay it in the lab</a>
                )}
              </p>
            </li>
          );
        })}
      </ul>
      {shown.length < incidents.length && (
        <button class="small" onClick={() => (isAll.value = true)}>
          Show {plural(incidents.length - shown.length, 'earlier failure')}
        </button>
      )}
    </>
  );
}
