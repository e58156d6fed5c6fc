// The panel "Outages" of the live console, which shows what went wrong in the last hours. It has three parts, all taken
// from the cluster overview:
// - A timeline. Each service, node or job has a row, called a "lane", in which each period of trouble is a "span". The
//   visible time range is the "stretch".
// - The incidents, which are failures together with their consequences.
// - The events of the node that served the page.
import { plural } from '@grp/core/internal';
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
  /** The buttons with which the user chooses the time range. */
  readonly chooser: JSX.Element;
}

/** Shows the timeline, the incidents and the events. */
export function Past({ state, stretch, chooser }: PastProps): JSX.Element {
  const { timeline, events } = state;
  return (
    <Panel id="past" title="Outages" end={chooser}>
      <Lanes lanes={timeline.lanes} stretch={stretch} />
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
const legendWords = {
  well: 'writes possible',
  outage: 'outage or failure',
  election: 'new leader within 1 s',
  cut: 'no response',
  stopped: 'stopped',
  unknown: 'not known',
};

/** Shows the timeline. Services always get a lane, but nodes and jobs only if they have a span in the time range. */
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
        {Object.entries(legendWords).map(([kind, words]) => (
          <span key={kind}>
            <i data-kind={kind} /> {words}
          </span>
        ))}
        {shown.length > lanesMax && <span>{shown.length - lanesMax} more nodes or jobs have failed.</span>}
      </p>
    </div>
  );
}

/**
 * Shows one lane. The background of a service's lane means "not known" before `knownSince`, and healthy after it.
 * The spans are drawn on top.
 */
function LaneLine({ lane, stretch }: { readonly lane: Lane; readonly stretch: Stretch }): JSX.Element {
  const { of, name, knownSince } = lane;
  const spans = spansIn(lane, stretch);
  const place = (from: number, to = stretch.to) => {
    const [left, right] = [percentOf(from, stretch), percentOf(to, stretch)];
    // The style sheet gives short spans a minimum width, so keep a span at the right edge from overflowing the track.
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
/**
 * A replay in the lab begins `beforeMs` before the first sign of the failure, and ends `afterMs` after the nodes were
 * declared down, so that it includes the reaction of the cluster.
 */
const beforeMs = 2_000;
const afterMs = 5_000;

/** Lists the newest incidents and all ongoing incidents. A button shows the rest. */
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
