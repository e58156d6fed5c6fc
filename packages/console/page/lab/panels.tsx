import { listText, plural } from '@grp/core';
import type { JSX } from 'preact';
import type { LabRequest } from '../../src/lab/catalogue.ts';
import { differenceOf, type Outcome, outcomeRows } from '../../src/lab/compare.ts';
import { atPlace, momentAt, type Orders, type WorkerAt } from '../../src/lab/moment.ts';
import { checksAt } from '../../src/lab/simulation.ts';
import type { Shown } from '../../src/lab/shown.ts';
import { Crown, Verdict } from '../icons.tsx';
import { Columns, Panel } from '../panel.tsx';
import type { LabStore } from './store.ts';

export interface PanelProps {
  readonly store: LabStore;
  readonly shown: Shown;
}

/** Every worker's colour at the cursor. */
export function WallPanel({ store, shown }: PanelProps): JSX.Element {
  const { workers, isEqual, behind } = momentAt(shown.timeline, store.at.value);
  return (
    <Panel
      id="wall"
      title="Wall of colours"
      end={
        <span class="end lamp">
          <Verdict kind={isEqual ? (behind === 0 ? 'well' : 'ahead') : 'broken'} />
          {isEqual ? (behind === 0 ? 'all the same' : `same so far, ${plural(behind, 'change')} apart`) : 'they differ'}
        </span>
      }
    >
      <ul class="wall">
        {workers.map((worker) => (
          <li key={worker.node} data-state={worker.state}>
            <div class="paint" style={{ background: worker.colour }}>
              {worker.leads && <Crown label="leads" />}
            </div>
            <div class="words">
              <b>
                <span>{worker.node}</span> <span class="mono">#{worker.count}</span>
              </b>
              <span class="mono">{worker.colour}</span>
              <span>{stateWords(worker)}</span>
            </div>
          </li>
        ))}
      </ul>
    </Panel>
  );
}

function stateWords({ state, view, waiting }: WorkerAt): string {
  if (state !== 'running') return state;
  return waiting > 0 ? `view ${view ?? '–'}, ${waiting} held back` : `view ${view ?? '–'}`;
}

const placesShown = 9;

/** The rows of deliveries side by side, and where they part. */
export function OrdersPanel({ store, shown: { orders, result, diagram } }: PanelProps): JSX.Element {
  const { divergence } = result;
  const at = store.at.value;
  const parts = divergence?.position ?? orders.divergesAt;
  return (
    <Panel id="orders" title="Orders of delivery" note={plural(orders.length, 'place')}>
      <p class={`sentence ${parts === undefined && orders.lastWords === undefined ? 'well' : ''}`}>
        {divergence?.sentence ?? sentenceOf(orders, parts)}
      </p>
      <div class="orders" tabIndex={0} role="group" aria-labelledby="orders-title">
        <table>
          <thead>
            <tr>
              <th scope="col">place</th>
              {diagram.lanes.map((lane) => (
                <th key={lane} scope="col">
                  {lane}
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {placesOf(orders, at, parts).map((place) => (
              <tr key={place} class={place === parts ? 'parts' : ''}>
                <th scope="row">{place}</th>
                {orders.rows.map((row) => {
                  const cell = atPlace(row, place);
                  const isLater = cell !== undefined && cell.at > at;
                  return (
                    <td key={row.node} class={isLater ? 'later' : ''}>
                      {cell === undefined
                        ? place <= row.base
                          ? '(state)'
                          : '–'
                        : isLater
                          ? `(${cell.label})`
                          : cell.label}
                    </td>
                  );
                })}
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      <p class="key">In brackets: not yet delivered at the cursor.</p>
    </Panel>
  );
}

/** Where rows part, in words, where the run itself gives no reason. */
function sentenceOf({ rows, lastWords }: Orders, parts: number | undefined): string {
  if (parts === undefined) {
    const same = 'All that live have delivered the same, in the same order';
    if (lastWords === undefined) return `${same}.`;
    const { node, place, label } = lastWords;
    return `${same}. But ${node}, which died, had delivered ${label} at place ${place}, and they have something else there.`;
  }
  const said = rows.flatMap((row) => {
    const label = atPlace(row, parts)?.label;
    return label === undefined ? [] : [`${row.node} delivered ${label}`];
  });
  return `At place ${parts} the orders part: ${listText(said)}.`;
}

/** The measurements of a study. */
export function FactsPanel({ shown: { result } }: Pick<PanelProps, 'shown'>): JSX.Element | null {
  if (result.facts.length === 0) return null;
  return (
    <Panel id="facts" title="What came out">
      <table>
        <tbody>
          {result.facts.map(({ what, value }) => (
            <tr key={what}>
              <th scope="row" class="fact">
                {what}
              </th>
              <td class="mono fact">{value}</td>
            </tr>
          ))}
        </tbody>
      </table>
    </Panel>
  );
}

/** The places around the cursor, and the place of the first difference. */
function placesOf({ rows, length }: Orders, at: number, parts: number | undefined): readonly number[] {
  const reached = Math.max(
    0,
    ...rows.map(({ base, deliveries }) => base + deliveries.filter((one) => one.at <= at).length),
  );
  const last = Math.min(length, Math.max(placesShown, reached + 3));
  const first = Math.max(1, last - placesShown + 1);
  const places = Array.from({ length: Math.max(0, last - first + 1) }, (_, index) => first + index);
  if (parts === undefined || places.includes(parts)) return places;
  return parts < first ? [parts, ...places] : [...places, parts];
}

/** Every guarantee, green or red at the cursor. It is folded until the reader asks for it. */
export function ChecksPanel({ store, shown: { result, diagram } }: PanelProps): JSX.Element {
  const { violations } = result;
  const checks = checksAt(result.checkers, violations, { at: store.at.value, endsAt: diagram.endsAt });
  const rank = { broken: 0, ahead: 1, holds: 2 };
  const sorted = checks.toSorted((a, b) => rank[a.state] - rank[b.state]);
  return (
    <details
      class="panel"
      open={store.showsChecks.value}
      onToggle={({ currentTarget }) => (store.showsChecks.value = currentTarget.open)}
    >
      <summary>
        <b>Guarantees</b>{' '}
        <span class="faint">
          {violations.length === 0
            ? 'all hold to the end'
            : `${checks.filter(({ state }) => state !== 'holds').length} broken`}
        </span>
      </summary>
      <ul class="checks">
        {sorted.map(({ name, state, at, message }) => (
          <li key={name} data-check={name} data-state={state}>
            <Verdict kind={state === 'holds' ? 'well' : state} />
            <span>{name}</span>
            {at === undefined ? (
              <span />
            ) : (
              <span class="tools">
                <button
                  onClick={() => (store.at.value = at)}
                  aria-label={`${at.toFixed(0)} ms: go to where ${name} breaks`}
                >
                  {at.toFixed(0)} ms
                </button>
                {store.request.value.plan !== undefined && (
                  <button onClick={() => void store.shrink(name)} disabled={store.isBusy.value}>
                    shrink
                  </button>
                )}
              </span>
            )}
            {message !== '' && <small>{message}</small>}
          </li>
        ))}
      </ul>
    </details>
  );
}

/** A run by its level, seed and plan. */
export function requestText({ level, seed, plan }: LabRequest, isOwn: boolean): string {
  const steps = plan === undefined ? '' : isOwn ? ', own plan' : `, ${plural(plan.steps.length, 'step')}`;
  return `${level}, seed ${seed}${steps}`;
}

interface CompareProps {
  readonly store: LabStore;
  /** The run that was kept. */
  readonly kept: Shown;
  readonly shown: Shown;
}

/** The first difference between two runs, and their results. */
export function ComparePanel({ store, kept, shown }: CompareProps): JSX.Element {
  const { at, sentence } = differenceOf(kept.diagram, shown.diagram);
  const rows = outcomeRows(outcomeOf(kept), outcomeOf(shown));
  const different = rows.filter(({ differs }) => differs);
  return (
    <Panel
      id="compare"
      title="Compared"
      class="compare"
      note={
        different.length === 0
          ? 'both come to the same'
          : `${plural(different.length, 'difference')} in what came of it`
      }
      end={
        at !== undefined && (
          <button class="end" onClick={() => (store.at.value = at)}>
            Go to where they part
          </button>
        )
      }
    >
      <p class={`sentence ${at === undefined ? 'well' : ''}`}>{sentence}</p>
      {different.length > 0 && (
        <div class="scroll" tabIndex={0} role="group" aria-labelledby="compare-title">
          <table>
            <Columns names={['at the end', 'kept, above', 'here']} />
            <tbody>
              {different.map(({ what, values }) => (
                <tr key={what}>
                  <th scope="row" class="fact">
                    {what}
                  </th>
                  {values.map((value, index) => (
                    <td key={index} class="mono wrap">
                      {value}
                    </td>
                  ))}
                </tr>
              ))}
            </tbody>
          </table>
        </div>
      )}
    </Panel>
  );
}

function outcomeOf({ result, timeline, diagram }: Shown): Outcome {
  const shows = momentAt(timeline, diagram.endsAt).workers.flatMap(({ node, colour, count, state }) =>
    count === 0 ? [] : [{ what: `${node} shows`, value: `${colour} after ${plural(count, 'change')}, ${state}` }],
  );
  const messages = { what: 'messages sent', value: String(diagram.messages.length) };
  return {
    broken: [...new Set(result.violations.map(({ checker }) => checker))],
    facts: [...shows, ...result.facts, messages],
  };
}
