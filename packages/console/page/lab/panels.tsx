// The panels below the lab's diagram that show the results of a run. lab-page.tsx decides which of them appear.
// - `WallPanel` shows the state of each member of a multicast group as a colour.
// - `OrdersPanel` compares the order in which the processes delivered messages.
// - `FactsPanel` lists the lesson's measurements.
// - `ChecksPanel` lists the guarantees that were checked, and when they broke.
// - `ComparePanel` shows how two runs differ.
//
// A "run" is a simulation or a recording of real nodes, and is complete before it is shown (`shown`). A panel that
// follows the time cursor (`store.at`) just looks up the state at that time, with the functions in ../../src/lab. Each
// process has a "lane" in the diagram, and each guarantee has a "checker" that reports its violations.
import { plural } from '@grp/core/internal';
import type { JSX } from 'preact';
import type { LabRequest } from '../../src/lab/catalogue.ts';
import { differenceOf, type Outcome, outcomeRows } from '../../src/lab/compare.ts';
import { momentAt, type WorkerAt } from '../../src/lab/moment.ts';
import { atPlace, type Orders } from '../../src/lab/orders.ts';
import { checksAt } from '../../src/lab/simulation.ts';
import type { Shown } from '../../src/lab/shown.ts';
import { exclusionText, ordersVerdict, wallVerdict } from '../../src/lab/verdicts.ts';
import { Crown, Verdict } from '../icons.tsx';
import { Columns, Panel } from '../panel.tsx';
import type { LabStore } from './store.ts';

export interface PanelProps {
  readonly store: LabStore;
  readonly shown: Shown;
}

/**
 * The "wall of colours" at the cursor. Each member runs a "worker", whose colour changes with every delivered message.
 * Members that have delivered the same sequence therefore show the same colour.
 */
export function WallPanel({ store, shown }: PanelProps): JSX.Element {
  const { workers } = momentAt(shown.timeline, store.at.value);
  const { kind, text } = wallVerdict(shown, store.at.value);
  const excluded = workers.filter(({ isExcluded }) => isExcluded).map(({ node }) => node);
  return (
    <Panel
      id="wall"
      title="Wall of colours"
      end={
        <span class="end lamp">
          <Verdict kind={kind} />
          {text}
        </span>
      }
    >
      <ul class="wall">
        {workers.map((worker) => (
          <li key={worker.node} data-state={worker.isExcluded ? 'excluded' : worker.state}>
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
      {excluded.length > 0 && (
        <p class="key">
          {exclusionText(excluded)} An excluded process gets the state of the group when it joins again.
        </p>
      )}
    </Panel>
  );
}

/**
 * Describes a worker's state. For a running worker, that is the number of its membership view, and how many messages it
 * has received but not yet delivered.
 */
function stateWords({ state, view, waiting, isExcluded }: WorkerAt): string {
  if (isExcluded) return 'excluded';
  if (state !== 'running') return state;
  return waiting > 0 ? `view ${view ?? '–'}, ${waiting} held back` : `view ${view ?? '–'}`;
}

/** How many consecutive places the table of `OrdersPanel` shows. */
const placesShown = 9;

/**
 * A table of the messages that each process delivered, which highlights the first difference. A "place" is a position
 * in the order of delivery, counted from 1. A process that started from a transferred state has no deliveries for the
 * first `base` places, and shows "(state)" there.
 */
export function OrdersPanel({ store, shown }: PanelProps): JSX.Element {
  const { orders, diagram } = shown;
  const at = store.at.value;
  const { isWell, text, divergesAt } = ordersVerdict(shown);
  return (
    <Panel id="orders" title="Orders of delivery" note={plural(orders.length, 'place')}>
      <p class={`sentence ${isWell ? 'well' : ''}`}>{text}</p>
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
            {visiblePlaces(orders, at, divergesAt).map((place) => (
              <tr key={place} class={place === divergesAt ? 'parts' : ''}>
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

/** A table of the measurements that the lesson took during the run. */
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

/**
 * Returns the places that the table shows: a window that reaches three places beyond the furthest delivery at the
 * cursor. The place of the first difference is added if it lies outside that window.
 */
function visiblePlaces({ rows, length }: Orders, at: number, divergesAt: number | undefined): readonly number[] {
  const reached = Math.max(
    0,
    ...rows.map(({ base, deliveries }) => base + deliveries.filter((one) => one.at <= at).length),
  );
  const last = Math.min(length, Math.max(placesShown, reached + 3));
  const first = Math.max(1, last - placesShown + 1);
  const places = Array.from({ length: Math.max(0, last - first + 1) }, (_, index) => first + index);
  if (divergesAt === undefined || places.includes(divergesAt)) return places;
  return divergesAt < first ? [divergesAt, ...places] : [...places, divergesAt];
}

/**
 * A collapsible list of the guarantees at the cursor: first those that are broken, then those that break later in the
 * run (`ahead`), then those that hold. The button "shrink" reduces the plan, the run's script of faults, to the steps
 * that are needed to break that guarantee.
 */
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
            ? result.unchecked === undefined
              ? 'all hold to the end'
              : 'none broken, progress not checked'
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

/**
 * Describes the settings of a run, such as "gms2, seed 1, 4 steps". `level` is the variant of the protocol, and `isOwn`
 * says that the run uses the lesson's unchanged plan.
 */
export function requestText({ level, seed, plan }: LabRequest, isOwn: boolean): string {
  const steps = plan === undefined ? '' : isOwn ? ', own plan' : `, ${plural(plan.steps.length, 'step')}`;
  return `${level}, seed ${seed}${steps}`;
}

interface CompareProps {
  readonly store: LabStore;
  /** The earlier run that the user has kept, to compare it with the current run (`shown`). */
  readonly kept: Shown;
  readonly shown: Shown;
}

/** Shows the first point at which two runs diverge, and a table of the results that differ at the end. */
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

/** Collects the results that `ComparePanel` compares: broken guarantees, final colours, and measurements. */
function outcomeOf({ result, timeline, diagram }: Shown): Outcome {
  const colours = momentAt(timeline, diagram.endsAt).workers.flatMap(({ node, colour, count, state, isExcluded }) => {
    const value = `${colour} after ${plural(count, 'change')}, ${isExcluded ? 'excluded' : state}`;
    return count === 0 ? [] : [{ what: `${node} shows`, value }];
  });
  const messages = { what: 'messages sent', value: String(diagram.messages.length) };
  return {
    broken: [...new Set(result.violations.map(({ checker }) => checker))],
    facts: [...colours, ...result.facts, messages],
  };
}
