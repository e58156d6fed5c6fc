import { plural } from '@grp/core';
import { useComputed } from '@preact/signals';
import type { JSX } from 'preact';
import { coneOf, type Diagram, firstFrom, type MessageLine } from '../../src/lab/diagram.ts';
import { narrate, type Line } from '../../src/lab/compare.ts';
import { cutOffAt } from '../../src/lab/faults.ts';
import type { Shown } from '../../src/lab/shown.ts';
import type { Theme } from '../browser.ts';
import { ToneMark } from '../icons.tsx';
import { VirtualRows } from '../virtual-rows.tsx';
import { ChecksPanel, ComparePanel, FactsPanel, OrdersPanel, requestText, WallPanel } from './panels.tsx';
import { AnswersPage, LessonsPage } from './class.tsx';
import { CoursePanel, Lesson } from './lesson.tsx';
import { PlanPanel } from './plan.tsx';
import { ServersPanel } from './servers.tsx';
import { handleKey, Legend, Transport } from './transport.tsx';
import type { Scene } from './scene.ts';
import { Stage } from './stage.tsx';
import type { LabStore } from './store.ts';
import { Panel } from '../panel.tsx';

interface ShownProps {
  readonly store: LabStore;
  readonly shown: Shown;
  readonly theme: Theme;
}

interface PageProps {
  readonly store: LabStore;
  readonly theme: Theme;
}

/** The lab: a lesson and its run, the list of all lessons, or answers of students. */
export function LabPage({ store, theme }: PageProps): JSX.Element {
  if (store.place.value === 'lessons') return <LessonsPage store={store} theme={theme} />;
  if (store.place.value === 'answers') return <AnswersPage store={store} />;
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

/** A run with its diagram and all panels. */
export function RunView({ store, theme }: PageProps): JSX.Element {
  const shown = store.shown.value;
  const problem = store.problem.value;
  return (
    <div class="run-view">
      {problem !== '' && (
        <p class="sentence" role="alert">
          {problem} {store.isFromNodes && <button onClick={() => store.askNodesAgain()}>Try again</button>}
        </p>
      )}
      {shown === undefined && problem === '' && (
        <p class="empty panel">{store.isFromNodes ? 'Asking the nodes.' : 'Running.'}</p>
      )}
      {shown !== undefined && (
        <>
          <Diagrams store={store} shown={shown} theme={theme} />
          {shown.result.servers !== undefined && <ServersPanel store={store} shown={shown} />}
          {!store.isAsking.value && (
            <div class="benches">
              <Benches store={store} shown={shown} />
            </div>
          )}
        </>
      )}
    </div>
  );
}

/** The diagram of the run, and above it the one that was kept to compare. */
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

function RunTitle({ store, run: { request, result }, name }: RunProps & { readonly name: string }): JSX.Element {
  const own = JSON.stringify(request.plan) === JSON.stringify(store.lesson.value.plan);
  const broken = new Set(result.violations.map(({ checker }) => checker)).size;
  return (
    <p class="run">
      <b>{name}</b> <span class="mono">{requestText(request, own)}</span>{' '}
      <span class={broken === 0 ? 'tone-good' : 'tone-bad'}>
        {broken === 0 ? 'keeps every guarantee' : `breaks ${plural(broken, 'guarantee')}`}
      </span>
    </p>
  );
}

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
  const cone = store.showsCone.value && lane >= 0 && !isAsking ? coneOf(diagram, lane, store.at.value) : undefined;
  const other = store.beside.value?.diagram.endsAt ?? 0;
  return (
    <Stage
      diagram={diagram}
      view={store.view}
      endsAt={Math.max(shown.diagram.endsAt, other)}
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

/** The panels below the diagram. A recording has no checkers, and a study without a plan cannot be changed. */
function Benches({ store, shown }: Omit<ShownProps, 'theme'>): JSX.Element {
  const isRun = store.recording.value === '';
  const { checkers, violations } = shown.result;
  return (
    <>
      <div class="column">
        {isRun && store.lesson.value.kind === 'group' && <WallPanel store={store} shown={shown} />}
        <FactsPanel shown={shown} />
        {shown.orders.length > 0 && <OrdersPanel store={store} shown={shown} />}
        {checkers.length + violations.length > 0 && <ChecksPanel store={store} shown={shown} />}
      </div>
      <div class="column">
        {isRun && <PlanPanel store={store} shown={shown} />}
        <Words store={store} diagram={shown.diagram} />
      </div>
    </>
  );
}

function breaksOf({ result }: Shown): Scene['breaks'] {
  return result.violations.flatMap(({ at, node }) => (at === undefined || node === undefined ? [] : [{ at, node }]));
}

function alarmsOf({ diagram, result }: Shown): readonly number[] {
  const broken = result.violations.flatMap(({ at }) => (at === undefined ? [] : [Math.min(at, diagram.endsAt)]));
  const crashes = diagram.lives.flatMap(({ until, isCrash }) => (isCrash ? [until] : []));
  return [...crashes, ...broken];
}

/** The events of the diagram in words. */
function Words({ store, diagram }: { readonly store: LabStore; readonly diagram: Diagram }): JSX.Element {
  const lines = useComputed(() =>
    store.shown.value === undefined ? [] : narrate(store.shown.value.diagram, store.hidden.value),
  );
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
            const found = key === 'Enter' ? nextWith(value, lines.value, store.at.value) : undefined;
            if (found !== undefined) store.at.value = found.at;
          }}
        />
      }
    >
      <VirtualRows
        count={lines.value.length}
        label={`The run in words, ${diagram.lanes.length} processes`}
        target={target}
        row={(index) => <WordsLine line={lines.value[index] as Line} isNow={index === target} />}
      />
    </Panel>
  );
}

/** The next line after an instant that contains the text, or else the first one. */
function nextWith(text: string, lines: readonly Line[], at: number): Line | undefined {
  const found = lines.filter(({ words }) => words.toLowerCase().includes(text.toLowerCase()));
  return found.find((line) => line.at > at) ?? found[0];
}

function WordsLine({ line, isNow }: { readonly line: Line; readonly isNow: boolean }): JSX.Element {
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
