// The layout of the lab. `LabPage` chooses between the list of lessons, the page of answers and a single lesson. A
// lesson consists of a panel with its question (lesson.tsx) and a `RunView`. The exported trace page
// (../trace/main.tsx) also uses `RunView`.
//
// A "run" is a finished simulation, or a recording of real nodes. `RunView` draws it as a space-time diagram, with a
// horizontal "lane" for each process and arrows for the messages. The user moves a time cursor (`store.at`) through the
// run, and the panels below the diagram follow it. The user can also "keep" a run (`store.beside`), and then change the
// settings to compare the two results.
//
// A simulated run is determined by its `request`: the lesson, a variant of the protocol, a seed, and a "plan", which is
// the script of writes and faults. Its `result` lists the "checkers", each of which verifies one guarantee such as
// total order, and the violations that they found. The type `Shown` holds both, together with the diagram's data.
//
// While a lesson waits for the user to guess the outcome (`store.isAsking`), the view hides whatever would give the
// answer away: the diagram after the cursor, and most of the panels.
import { plural } from '@grp/core/internal';
import { useComputed } from '@preact/signals';
import type { JSX } from 'preact';
import { coneOf, type Diagram, firstFrom, type MessageLine } from '../../src/lab/diagram.ts';
import { narrate, type Line } from '../../src/lab/compare.ts';
import { cutOffAt } from '../../src/lab/faults.ts';
import type { Shown } from '../../src/lab/shown.ts';
import { linkTo } from '../../src/route.ts';
import type { Theme } from '../browser.ts';
import { ToneMark } from '../icons.tsx';
import { VirtualRows } from '../virtual-rows.tsx';
import { ChecksPanel, ComparePanel, FactsPanel, OrdersPanel, requestText, WallPanel } from './panels.tsx';
import { AnswersPage, LessonsPage } from './class.tsx';
import { CoursePanel } from './course-panel.tsx';
import { Lesson } from './lesson.tsx';
import { PlanPanel, UndoButton } from './plan.tsx';
import { ServersPanel } from './servers.tsx';
import { handleKey, Legend, Transport } from './transport.tsx';
import type { Scene } from './scene.ts';
import { Stage } from './stage.tsx';
import type { LabStore } from './store.ts';
import { Panel } from '../panel.tsx';

interface ShownProps {
  readonly store: LabStore;
  /** The current run. */
  readonly shown: Shown;
  readonly theme: Theme;
}

interface PageProps {
  readonly store: LabStore;
  readonly theme: Theme;
}

/** Renders the page that the URL selects. A step of the Raft course has its own panel in place of `Lesson`. */
export function LabPage({ store, theme }: PageProps): JSX.Element {
  if (store.place.value === 'lessons') return <LessonsPage store={store} theme={theme} />;
  if (store.place.value === 'answers') return <AnswersPage store={store} />;
  if (store.place.value === 'damaged') return <DamagedLink problem={store.problem.value} />;
  return (
    <div class="lab">
      {store.step.value === undefined ? (
        <Lesson store={store} />
      ) : (
        <CoursePanel store={store} step={store.step.value} />
      )}
      <RunView store={store} theme={theme} />
    </div>
  );
}

function DamagedLink({ problem }: { readonly problem: string }): JSX.Element {
  return (
    <div class="lessons">
      <p class="sentence" role="alert">
        {problem}
      </p>
      <p class="question">
        It may have been cut short or changed on its way. Ask its sender for the whole link, or{' '}
        <a href={linkTo('')}>choose a lesson</a>.
      </p>
    </div>
  );
}

/** Shows the current run with its diagram and panels. Also reports errors, and that a run is still loading. */
export function RunView({ store, theme }: PageProps): JSX.Element {
  const shown = store.shown.value;
  const problem = store.problem.value;
  return (
    <div class="run-view">
      {problem !== '' && (
        <p class="sentence" role="alert">
          {problem} {store.isFromNodes && <button onClick={() => store.askNodesAgain()}>Try again</button>}
          {shown === undefined && !store.isFromNodes && store.isChanged.value && <UndoButton store={store} />}
        </p>
      )}
      {shown === undefined && problem === '' && (
        <p class="empty panel">{store.isFromNodes ? 'Asking the nodes.' : 'Running.'}</p>
      )}
      {shown !== undefined && (
        <>
          {store.isBusy.value && <p class="running">Running. You still see the last run.</p>}
          <Diagrams store={store} shown={shown} theme={theme} />
          {/* Only a run of a replicated log has `servers`, which records how the state of each server changed. */}
          {shown.result.servers !== undefined && <ServersPanel store={store} shown={shown} />}
          {!store.isAsking.value && (
            <div class="benches">
              <DetailPanels store={store} shown={shown} />
            </div>
          )}
        </>
      )}
    </div>
  );
}

/** The diagram of the current run. If the user has kept a run, also shows its diagram and the differences. */
function Diagrams({ store, shown, theme }: ShownProps): JSX.Element {
  const kept = store.beside.value;
  const isAsking = store.isAsking.value;
  return (
    <>
      <section class="panel stage" aria-label="Diagram">
        {kept !== undefined && (
          <>
            <RunTitle store={store} run={kept} name="Kept" />
            <RunStage store={store} shown={shown} run={kept} theme={theme} />
            <RunTitle store={store} run={shown} name="Here" />
          </>
        )}
        <RunStage store={store} shown={shown} run={shown} theme={theme} isMain />
        <Transport store={store} shown={shown} />
        <Legend store={store} shown={shown} theme={theme} />
      </section>
      {kept !== undefined && !isAsking && <ComparePanel store={store} kept={kept} shown={shown} />}
    </>
  );
}

interface RunProps {
  readonly store: LabStore;
  readonly run: Shown;
}

/** The caption of a diagram in a comparison: the run's settings, and how many guarantees it breaks. */
function RunTitle({ store, run: { request, result }, name }: RunProps & { readonly name: string }): JSX.Element {
  // The lesson's "own" plan is the one that it comes with, before any edits by the user.
  const isOwnPlan = JSON.stringify(request.plan) === JSON.stringify(store.lesson.value.plan);
  const brokenCount = new Set(result.violations.map(({ checker }) => checker)).size;
  return (
    <p class="run">
      <b>{name}</b> <span class="mono">{requestText(request, isOwnPlan)}</span>{' '}
      <span class={brokenCount === 0 ? 'tone-good' : 'tone-bad'}>
        {brokenCount === 0
          ? result.unchecked === undefined
            ? 'keeps every guarantee'
            : 'breaks no guarantee, progress not checked'
          : `breaks ${plural(brokenCount, 'guarantee')}`}
      </span>
    </p>
  );
}

/**
 * Connects a diagram (`Stage`) to the store. `run` is the run to draw, which is either the current run (`shown`, with
 * `isMain` set) or the kept run. Both diagrams share the cursor, the viewport and the length of the time axis.
 */
function RunStage({
  store,
  shown,
  run,
  theme,
  isMain = false,
}: RunProps & ShownProps & { readonly isMain?: boolean }): JSX.Element {
  const { diagram, result } = run;
  const { plan } = run.request;
  const lane = diagram.lanes.indexOf(store.selected.value ?? '');
  const isAsking = store.isAsking.value;
  // The "cone" highlights what could have influenced the selected process at the cursor, and what it can influence.
  const cone = store.showsCone.value && lane >= 0 && !isAsking ? coneOf(diagram, lane, store.at.value) : undefined;
  const keptEndsAt = store.beside.value?.diagram.endsAt ?? 0;
  return (
    <Stage
      diagram={diagram}
      view={store.view}
      endsAt={Math.max(shown.diagram.endsAt, keptEndsAt)}
      at={store.at.value}
      until={shown.until}
      isPlaying={store.isPlaying.value}
      hidesFuture={isAsking}
      hidden={store.hidden.value}
      alarms={alarmsOf(run)}
      breaks={breaksOf(run)}
      cutOff={plan !== undefined && result.servers !== undefined ? cutOffAt(plan, store.at.value) : []}
      selected={store.selected.value}
      cone={cone}
      theme={theme}
      onAt={(at) => store.seek(at)}
      onSelect={(name) => (store.selected.value = name)}
      isSmall={run.result.servers !== undefined || store.beside.value !== undefined}
      {...(isMain && {
        // Select the message and both its ends, so that `PlanPanel` offers faults for this message and its link.
        onMessage: (message: MessageLine) => {
          store.selected.value = diagram.lanes[message.from];
          store.peer.value = diagram.lanes[message.to];
          store.message.value = message;
        },
      })}
      onKey={(event) => handleKey(event, store, shown)}
      label={`Space-time diagram of ${plural(diagram.lanes.length, 'process', 'processes')} and ${diagram.messages.length} messages${isMain ? '' : ', the run that was kept'}. Arrow keys step, plus and minus zoom; the list of events below says the same in words.`}
    />
  );
}

/**
 * The two columns of panels below the diagram. A panel is left out if it doesn't apply. For example, a recording has no
 * guarantees to check and no plan to edit. A lesson of the kind `group` is about a multicast group, whose members
 * `WallPanel` shows.
 */
function DetailPanels({ store, shown }: Omit<ShownProps, 'theme'>): JSX.Element {
  const isSimulated = store.isSimulated.value;
  const { checkers, violations } = shown.result;
  return (
    <>
      <div class="column">
        {isSimulated && store.lesson.value.kind === 'group' && <WallPanel store={store} shown={shown} />}
        <FactsPanel shown={shown} />
        {shown.orders.length > 0 && <OrdersPanel store={store} shown={shown} />}
        {checkers.length + violations.length > 0 && <ChecksPanel store={store} shown={shown} />}
      </div>
      <div class="column">
        {isSimulated && <PlanPanel store={store} shown={shown} />}
        <EventList store={store} diagram={shown.diagram} />
      </div>
    </>
  );
}

/** Returns the violations that can be circled in the diagram, because they have both a time and a process. */
function breaksOf({ result }: Shown): Scene['breaks'] {
  return result.violations.flatMap(({ at, node }) => (at === undefined || node === undefined ? [] : [{ at, node }]));
}

/** Returns the times of crashes and violations, which are marked in the overview strip below the diagram. */
function alarmsOf({ diagram, result }: Shown): readonly number[] {
  const broken = result.violations.flatMap(({ at }) => (at === undefined ? [] : [Math.min(at, diagram.endsAt)]));
  // A "life" is a period in which a process runs.
  const crashes = diagram.lives.flatMap(({ until, isCrash }) => (isCrash ? [until] : []));
  return [...crashes, ...broken];
}

/** The panel that lists the diagram's events as searchable text. It scrolls along with the cursor. */
function EventList({ store, diagram }: { readonly store: LabStore; readonly diagram: Diagram }): JSX.Element {
  const lines = useComputed(() =>
    store.shown.value === undefined ? [] : narrate(store.shown.value.diagram, store.hidden.value),
  );
  // The index of the first line at or after the cursor.
  const target = firstFrom(lines.value, store.at.value, ({ at }) => at);
  return (
    <Panel
      id="words"
      title="In words"
      note={plural(lines.value.length, 'event')}
      end={
        <input
          class="end"
          type="search"
          aria-label="Find an event; Enter goes to the next one"
          placeholder="Find"
          onKeyDown={({ key, currentTarget: { value } }) => {
            const match = key === 'Enter' ? findNextLine(value, lines.value, store.at.value) : undefined;
            if (match !== undefined) store.at.value = match.at;
          }}
        />
      }
    >
      <VirtualRows
        count={lines.value.length}
        label={`The run in words, ${diagram.lanes.length} processes`}
        target={target}
        row={(index) => <EventLine line={lines.value[index] as Line} isNow={index === target} />}
      />
    </Panel>
  );
}

/** Returns the first line after the time `at` that contains `text`. The search wraps around to the start. */
function findNextLine(text: string, lines: readonly Line[], at: number): Line | undefined {
  const matches = lines.filter(({ words }) => words.toLowerCase().includes(text.toLowerCase()));
  return matches.find((line) => line.at > at) ?? matches[0];
}

function EventLine({ line, isNow }: { readonly line: Line; readonly isNow: boolean }): JSX.Element {
  return (
    <>
      <time>{line.at.toFixed(1)}</time>
      <span class="kind">
        <ToneMark tone={line.tone} />
      </span>
      {isNow ? <b title={line.words}>{line.words}</b> : <span title={line.words}>{line.words}</span>}
    </>
  );
}
