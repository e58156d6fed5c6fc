// The panel "Over time" of the live console, which charts the metrics ("figures") that the nodes store every 10
// seconds. `LiveStore` fetches them, and src/live/charts.ts turns them into lines and histograms. All charts cover the
// same time range (the "stretch"), and outages appear as red bands behind the lines.
//
// uPlot draws the line charts. It manages its own DOM, so `ChartPlot` creates and updates it in effects. uPlot and
// `Chart.times` measure time in seconds, whereas stretches and outages are in milliseconds.
import { filesGroup } from '@grp/core/internal';
import type { Span } from '@grp/node/api';
import { useSignal } from '@preact/signals';
import type { JSX } from 'preact';
import { useEffect, useMemo, useRef } from 'preact/hooks';
import uPlot from 'uplot';
// oxlint-disable-next-line import/no-unassigned-import -- a style sheet has nothing to assign
import 'uplot/dist/uPlot.min.css';
import type { Chart } from '../../src/live/charts.ts';
import { spansIn, type Stretch } from '../../src/live/timeline.ts';
import { bytesText, clockText, countText } from '../../src/words.ts';
import type { Theme } from '../browser.ts';
import { Panel } from '../panel.tsx';
import { HistogramPlot } from './histogram.tsx';
import type { LiveStore } from './store.ts';

/** The CSS variables that hold the lines' colours. */
const lineColours = ['--blue', '--amber', '--green', '--pink', '--violet', '--red', '--grey'];
const plotHeight = 180;
/** For each unit, the value to which the y axis is scaled if all values are 0. A `share` of 1 is a whole CPU core. */
const emptyChartMax = { 'per second': 1, bytes: 1e6, share: 0.1, seconds: 0.1, files: 1 } as const;
/** The steps of a y axis that has only whole numbers: 1, 2, 5, 10, 20 and so on. */
const wholeSteps = Array.from({ length: 9 }, (_, power) => [1, 2, 5].map((step) => step * 10 ** power)).flat();
// All charts share one cursor, so that they can be compared at one instant.
const sync = uPlot.sync('charts');

/** How many line charts are shown until the user clicks on "More charts". */
const initialChartsMax = 4;
/** The nodes store figures at this interval, so the time axis also advances in steps of this size. */
const stepMs = 10_000;
/** The display names of Raft groups, for the legend of the chart of writes. */
const logNames: Readonly<Record<string, string>> = { kv: 'key-value store', [filesGroup]: 'file store' };

interface PlotProps {
  readonly stretch: Stretch;
  /** The periods in which a service accepted no writes. */
  readonly outages: readonly Span[];
  readonly theme: Theme;
}

interface ChartsProps extends PlotProps {
  readonly store: LiveStore;
  /** The buttons with which the user chooses the time range. */
  readonly chooser: JSX.Element;
}

/** Shows a line chart for each figure, and histograms of durations. */
export function ChartsPanel({ store, chooser, ...shared }: ChartsProps): JSX.Element {
  const isExpanded = useSignal(false);
  const [charts, minutes, { from }] = [store.charts.value, store.minutes.value, shared.stretch];
  // A line needs two points, so omit charts that have fewer than two in the time range.
  const shown = charts.filter(({ times }) => (times.at(-2) ?? 0) * 1_000 >= from);
  // The histograms' counts. `from` advances with the clock, so recompute them only when the figures (`charts`) or the
  // chosen length of the time range (`minutes`) change.
  const distributions = useMemo(() => store.distributions(from), [charts, minutes]);
  const plots = (some: readonly Chart[]) => some.map((chart) => <ChartPlot key={chart.id} chart={chart} {...shared} />);
  const hasOutages = spansIn({ spans: shared.outages }, shared.stretch).length > 0;
  return (
    <Panel id="charts" title="Over time" note={hasOutages ? 'red bands are outages' : undefined} end={chooser}>
      {shown.length === 0 && <p class="empty">The nodes store figures every 10 s.</p>}
      <div class="charts">
        {plots(shown.slice(0, initialChartsMax))}
        {distributions.map((distribution) => (
          <HistogramPlot key={distribution.id} distribution={distribution} />
        ))}
        {isExpanded.value && plots(shown.slice(initialChartsMax))}
      </div>
      {shown.length > initialChartsMax && (
        <button class="small" aria-expanded={isExpanded.value} onClick={() => (isExpanded.value = !isExpanded.value)}>
          {isExpanded.value ? 'Fewer charts' : 'More charts'}
        </button>
      )}
    </Panel>
  );
}

/** One line chart. The canvas is hidden from screen readers, which get a table of the latest values instead. */
function ChartPlot({ chart, stretch, outages, theme }: PlotProps & { readonly chart: Chart }): JSX.Element {
  const frame = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | undefined>(undefined);
  // The theme and the line names that the plot was created with. If they change, the plot is created again.
  const layoutKey = useRef('');
  // uPlot's callbacks outlive this render, so they read the current values through this ref.
  const marks = useRef({ stretch, outages });
  marks.current = { stretch, outages };

  // Create or update the plot. Its dependencies compare the stretch in steps and the outages by value, so that a mere
  // render does not redraw it.
  useEffect(() => {
    const element = frame.current;
    if (element === null) return;
    const data: uPlot.AlignedData = [[...chart.times], ...chart.lines.map(({ values }) => [...values])];
    const newLayoutKey = `${theme} ${chart.lines.map(({ name }) => name).join()}`;
    if (plot.current !== undefined && newLayoutKey === layoutKey.current) {
      plot.current.setData(data);
    } else {
      plot.current?.destroy();
      layoutKey.current = newLayoutKey;
      plot.current = new uPlot(
        plotOptions(chart, element, () => marks.current),
        data,
        element,
      );
    }
  }, [chart, theme, Math.floor(stretch.from / stepMs), outages.map(({ from, to }) => `${from} ${to}`).join()]);

  // Follow the width of the frame, and destroy the plot when the component is removed.
  useEffect(() => {
    const resized = new ResizeObserver(([entry]) => {
      if (entry !== undefined) plot.current?.setSize({ width: entry.contentRect.width, height: plotHeight });
    });
    if (frame.current !== null) resized.observe(frame.current);
    return () => {
      resized.disconnect();
      plot.current?.destroy();
    };
  }, []);

  return (
    <figure class="chart" data-chart={chart.id}>
      <figcaption>
        {chart.title} {isCrowded(chart) && <span class="faint">one line for each node</span>}
      </figcaption>
      <div class="plot" ref={frame} aria-hidden="true" />
      <table class="sr">
        <caption>{chart.title}, now</caption>
        <tbody>
          {chart.lines.map(({ name, values }) => (
            <tr key={name}>
              <th scope="row">{name}</th>
              <td>{valueText(chart, values.at(-1) ?? null)}</td>
            </tr>
          ))}
        </tbody>
      </table>
    </figure>
  );
}

function valueText({ unit }: Pick<Chart, 'unit'>, value: number | null): string {
  if (value === null) return '–';
  if (unit === 'bytes') return bytesText(value);
  if (unit === 'share') return `${Math.round(value * 100)} %`;
  if (unit === 'seconds') return value < 1 ? `${Math.round(value * 1_000)} ms` : `${value.toFixed(1)} s`;
  return unit === 'files' ? countText(value) : `${value < 10 ? Math.round(value * 10) / 10 : countText(value)}/s`;
}

/** Whether a chart has more lines than there are colours. Its legend would be ambiguous, so it has none. */
const isCrowded = ({ lines }: Chart): boolean => lines.length > lineColours.length;

/** What a plot shows besides its lines: the range of the time axis, and the outages. */
type Marks = Omit<PlotProps, 'theme'>;

/** Draws a band for each outage, at least 2 pixels wide. An ongoing outage has no `to`, and reaches the right edge. */
function paintOutages(plot: uPlot, { stretch, outages }: Marks, colour: string): void {
  const { ctx, bbox } = plot;
  // `true` asks for canvas pixels instead of CSS pixels.
  const place = (at: number): number => plot.valToPos(Math.max(at, stretch.from) / 1_000, 'x', true);
  // Fill all outages as one path, so that the translucent bands are not darker where they overlap.
  ctx.beginPath();
  for (const { from, to = stretch.to } of spansIn({ spans: outages }, stretch)) {
    ctx.rect(place(from), bbox.top, Math.max(2, place(to) - place(from)), bbox.height);
  }
  ctx.save();
  ctx.fillStyle = colour;
  ctx.globalAlpha = 0.2;
  ctx.fill();
  ctx.restore();
}

/** Returns uPlot's configuration for a chart, in the colours of the current theme. */
function plotOptions(chart: Chart, element: HTMLElement, marks: () => Marks): uPlot.Options {
  const styles = getComputedStyle(document.documentElement);
  const ink = (name: string): string => styles.getPropertyValue(name).trim();
  const axis = {
    stroke: ink('--faint'),
    grid: { stroke: ink('--line'), width: 1 },
    ticks: { stroke: ink('--line'), width: 1 },
    font: `11px ${ink('--sans')}`,
  };
  return {
    width: element.clientWidth,
    height: plotHeight,
    legend: { show: !isCrowded(chart) },
    cursor: { y: false, drag: { x: false }, sync: { key: sync.key } },
    scales: {
      x: { range: () => [marks().stretch.from / 1_000, marks().stretch.to / 1_000] },
      // Always start the y axis at 0, so that a figure that stays at 0 is drawn along the bottom.
      y: { range: (_plot, _min, max) => [0, (max || emptyChartMax[chart.unit]) * 1.1] },
    },
    // The time axis and the value axis. `size` is the room for the labels and `space` is the least distance between
    // ticks, both in pixels. `incrs` lists the allowed steps between ticks: whole minutes, and whole numbers of files.
    axes: [
      {
        ...axis,
        size: 28,
        space: 64,
        grid: { show: false },
        incrs: [60, 120, 300, 600, 900, 1_800, 3_600, 7_200, 14_400, 21_600],
        values: (_plot, values) => values.map((value) => clockText(value * 1_000).slice(0, 5)),
      },
      {
        ...axis,
        size: 58,
        space: 36,
        ...(chart.unit === 'files' && { incrs: wholeSteps }),
        // Rates are shown with one decimal, so smaller steps would repeat a label.
        ...(chart.unit === 'per second' && { incrs: [0.1, 0.2, 0.5, ...wholeSteps] }),
        values: (_plot, values) => values.map((value) => valueText(chart, value)),
      },
    ],
    hooks: {
      drawAxes: [(plot) => paintOutages(plot, marks(), ink('--bad-fill'))],
      // While the pointer is not over a chart (`cursor.idx` is null), make the legend show the latest values. `false`
      // keeps uPlot from firing its `setLegend` hook.
      draw: [
        (plot) => isCrowded(chart) || (plot.cursor.idx ?? plot.setLegend({ idx: plot.data[0].length - 1 }, false)),
      ],
    },
    series: [
      { label: 'time', value: (_plot, value: number | null) => (value === null ? '–' : clockText(value * 1_000)) },
      ...chart.lines.map(({ name }, index) => ({
        label: chart.id === 'writes' ? (logNames[name] ?? name) : name,
        stroke: ink(lineColours[index % lineColours.length] as string),
        width: 1.8,
        points: { show: false },
        value: (_plot: uPlot, value: number | null) => valueText(chart, value),
      })),
    ],
  };
}
