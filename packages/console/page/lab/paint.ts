import { type Band, firstFrom, type Diagram, type Point } from '../../src/lab/diagram.ts';
import { endOf, xAt } from '../../src/lab/viewport.ts';
import { forEachChoice, paintMessages, paintMessageWords } from './paint-messages.ts';
import {
  clockAt,
  cross,
  crown,
  family,
  font,
  footRoom,
  gutter,
  laneGap,
  laneY,
  take,
  wordsBox,
  type Scene,
  type Taken,
} from './scene.ts';

/** Draws the diagram: bands, lanes, waiting messages, messages, marks, the cursor, and the overview below. */
export function paint(context: CanvasRenderingContext2D, scene: Scene): void {
  const { view, height, colourOf } = scene;
  context.fillStyle = colourOf('--panel');
  context.fillRect(0, 0, view.width + gutter, height);
  context.save();
  context.beginPath();
  context.rect(gutter, 0, view.width, height);
  context.clip();
  context.translate(gutter, 0);
  paintGrid(context, scene);
  const taken: Taken = [];
  paintBands(context, scene, taken);
  paintLanes(context, scene);
  paintCone(context, scene);
  paintHeld(context, scene);
  const messages = paintMessages(context, scene);
  paintPoints(context, scene, taken);
  paintMessageWords(context, scene, messages, taken);
  paintBreaks(context, scene);
  paintCursor(context, scene);
  context.restore();
  paintNames(context, scene);
  paintOverview(context, scene);
}

function paintGrid(context: CanvasRenderingContext2D, { view, height, colourOf }: Scene): void {
  const step = niceStep(90 / view.pxPerMs);
  context.strokeStyle = colourOf('--line');
  context.fillStyle = colourOf('--faint');
  context.lineWidth = 1;
  context.font = font(11);
  context.textAlign = 'center';
  context.beginPath();
  for (let at = Math.max(0, Math.ceil(view.from / step) * step); at <= endOf(view); at += step) {
    const x = Math.round(xAt(view, at)) + 0.5;
    context.moveTo(x, 20);
    context.lineTo(x, height - footRoom);
    const words = clockAt(at);
    context.fillText(words, middleOf(x, context.measureText(words).width), 14);
  }
  context.globalAlpha = 0.55;
  context.stroke();
  context.globalAlpha = 1;
}

const bandTokens = ['--blue', '--violet', '--pink', '--green', '--amber'];

function paintBands(context: CanvasRenderingContext2D, scene: Scene, taken: Taken): void {
  const { diagram, view, colourOf } = scene;
  const depth = Math.min(30, laneGap(scene) * 0.4);
  context.font = font(11);
  context.textAlign = 'left';
  for (const band of diagram.bands) {
    if (band.until < view.from || band.from > endOf(view)) continue;
    const x = xAt(view, band.from);
    const width = xAt(view, band.until) - x;
    const y = laneY(scene, band.lane) - depth / 2;
    const ink = colourOf(bandTokens[band.number % bandTokens.length] as string);
    context.globalAlpha = band.leads ? 0.3 : 0.13;
    context.fillStyle = ink;
    context.fillRect(x, y, width, depth);
    context.globalAlpha = 1;
    context.fillRect(x, y, 2, depth);
    bandWords(context, { band, x: Math.max(x, 0), right: x + width, y: y - 4, ink }, taken);
  }
}

function bandWords(
  context: CanvasRenderingContext2D,
  { band, x, right, y, ink }: { band: Band; x: number; right: number; y: number; ink: string },
  taken: Taken,
): void {
  const words = `${band.word} ${band.number}`;
  const width = context.measureText(words).width;
  const hasCrown = band.leads && right - x > width + 26;
  if (right - x < width + 8 || !take(taken, wordsBox(x + 5, y, width + (hasCrown ? 18 : 0)))) return;
  context.fillStyle = ink;
  context.fillText(words, x + 5, y);
  if (hasCrown) crown(context, x + width + 11, y - 9, 11);
}

function paintLanes(context: CanvasRenderingContext2D, scene: Scene): void {
  const { diagram, view, colourOf } = scene;
  context.lineWidth = 1.6;
  context.strokeStyle = colourOf('--faint');
  context.beginPath();
  for (const { lane, from, until } of diagram.lives) {
    if (until < view.from || from > endOf(view)) continue;
    const y = Math.round(laneY(scene, lane)) + 0.5;
    context.moveTo(Math.max(-2, xAt(view, from)), y);
    context.lineTo(Math.min(view.width + 2, xAt(view, until)), y);
  }
  context.stroke();
}

function paintCone(context: CanvasRenderingContext2D, scene: Scene): void {
  const { diagram, view, cone, colourOf } = scene;
  if (cone === undefined) return;
  const stretch = (lane: number, from: number, until: number, ink: string): void => {
    const y = laneY(scene, lane);
    context.fillStyle = colourOf(ink);
    for (const life of diagram.lives) {
      const [begin, end] = [Math.max(from, life.from), Math.min(until, life.until)];
      if (life.lane === lane && end > begin) {
        context.fillRect(xAt(view, begin), y - 2.5, xAt(view, end) - xAt(view, begin), 5);
      }
    }
  };
  for (const [lane, until] of cone.past) stretch(lane, 0, until, '--blue');
  for (const [lane, from] of cone.future) stretch(lane, from, diagram.endsAt, '--amber');
}

function paintHeld(context: CanvasRenderingContext2D, scene: Scene): void {
  const { diagram, view, colourOf } = scene;
  context.fillStyle = colourOf('--amber');
  const levels = new Map<number, number[]>();
  for (const { lane, from, until } of diagram.held) {
    if (from > endOf(view)) break;
    if (Math.min(until, diagram.endsAt) < view.from) continue;
    // Bars that overlap lie on top of each other, as messages do in the queue.
    const ends = levels.get(lane) ?? [];
    levels.set(lane, ends);
    let level = ends.findIndex((end) => end <= from);
    if (level === -1) level = ends.length;
    ends[level] = until;
    const x = xAt(view, from);
    const width = Math.max(2, xAt(view, Math.min(until, diagram.endsAt)) - x);
    context.globalAlpha = 0.75;
    context.fillRect(x, laneY(scene, lane) + 7 + Math.min(level, 5) * 4, width, 3);
    context.globalAlpha = 1;
  }
}

function paintCursor(context: CanvasRenderingContext2D, scene: Scene): void {
  const { view, at, height, colourOf, hidesFuture } = scene;
  const x = xAt(view, at);
  if (x < view.width) {
    context.fillStyle = colourOf(hidesFuture ? '--panel' : '--shade');
    context.fillRect(Math.max(0, x), 18, view.width - Math.max(0, x), height - footRoom - 18);
  }
  if (x < 0 || x > view.width) return;
  context.strokeStyle = colourOf('--ink');
  context.lineWidth = 1.5;
  context.beginPath();
  context.moveTo(x, 18);
  context.lineTo(x, height - footRoom);
  context.stroke();
  context.fillStyle = colourOf('--ink');
  context.beginPath();
  context.moveTo(x - 6, 14);
  context.lineTo(x + 6, 14);
  context.lineTo(x, 22);
  context.fill();
  if (!hidesFuture || view.width - x < 60) return;
  context.fillStyle = colourOf('--faint');
  context.textAlign = 'center';
  context.font = `650 ${view.width - x < 200 ? 22 : 40}px ${family}`;
  context.fillText('?', (x + view.width) / 2, (height - footRoom) / 2 + 14);
}

function paintNames(context: CanvasRenderingContext2D, scene: Scene): void {
  const { diagram, height, colourOf, at, selected } = scene;
  context.fillStyle = colourOf('--panel');
  context.fillRect(0, 0, gutter, height);
  context.textAlign = 'left';
  for (const [lane, name] of diagram.lanes.entries()) {
    const y = laneY(scene, lane);
    const life = diagram.lives.findLast((one) => one.lane === lane && one.from <= at);
    const isOver = life?.isCrash === true && life.until <= at;
    const band = diagram.bands.findLast((one) => one.lane === lane && one.from <= at);
    if (name === selected) {
      context.fillStyle = colourOf('--raised');
      context.fillRect(4, y - 15, gutter - 10, 30);
    }
    context.fillStyle = colourOf(isOver ? '--red' : '--ink');
    context.font = `650 14px ${family}`;
    context.fillText(name, 12, y + 5);
    if (band?.leads === true && !isOver) {
      context.fillStyle = colourOf('--amber');
      crown(context, 16 + context.measureText(name).width + 3, y - 5, 12);
    }
    if (scene.cutOff.includes(name)) {
      context.fillStyle = colourOf('--amber');
      context.font = font(11);
      context.fillText('cut off', 12, y + 18);
      context.font = `650 14px ${family}`;
    }
    if (isOver) {
      context.strokeStyle = colourOf('--red');
      context.lineWidth = 1.6;
      context.beginPath();
      cross(context, 22 + context.measureText(name).width, y, 4);
      context.stroke();
    }
  }
}

function niceStep(least: number): number {
  const power = 10 ** Math.floor(Math.log10(Math.max(least, 0.01)));
  return ([1, 2, 5, 10].find((one) => one * power >= least) ?? 10) * power;
}

const pointsMax = 3_000;
// So few have room for words, however far away they are.
const sparseMax = 150;

/** The points without arrivals of hidden kinds. */
const shownPoints = forEachChoice(({ points }, hidden) => points.filter(({ message = '' }) => !hidden.has(message)));

/** Draws the events of single lanes and of the whole system. */
function paintPoints(context: CanvasRenderingContext2D, scene: Scene, taken: Taken): void {
  const { view } = scene;
  const points = shownPoints(scene.diagram, scene.hidden);
  const begin = firstFrom(points, view.from - 8 / view.pxPerMs, ({ at }) => at);
  const end = firstFrom(points, endOf(view) + 8 / view.pxPerMs, ({ at }) => at);
  const stride = Math.max(1, Math.ceil((end - begin) / pointsMax));
  const isSparse = end - begin <= sparseMax;
  for (let index = begin; index < end; index++) {
    const point = points[index] as Point;
    const isRare = point.kind !== 'receive' && point.kind !== 'deliver' && point.kind !== 'send';
    if (!isRare && index % stride !== 0) continue;
    const x = xAt(view, point.at);
    if (point.lane < 0) worldMark(context, scene, { point, x, y: 30, taken, isSparse });
    else pointMark(context, scene, { point, x, y: laneY(scene, point.lane), taken, isSparse });
  }
}

/** Puts a red ring around each event that broke a guarantee, once the cursor has reached it. */
function paintBreaks(context: CanvasRenderingContext2D, scene: Scene): void {
  const { breaks, diagram, view, at: now, colourOf } = scene;
  context.strokeStyle = colourOf('--red');
  context.lineWidth = 2.4;
  for (const { at, node } of breaks) {
    const lane = diagram.lanes.indexOf(node);
    if (lane === -1 || at > now) continue;
    context.beginPath();
    context.arc(xAt(view, at), laneY(scene, lane), 11, 0, Math.PI * 2);
    context.stroke();
  }
}

function worldMark(
  context: CanvasRenderingContext2D,
  { height, colourOf }: Scene,
  { point: { label }, x, y, taken }: PlacedPoint,
): void {
  context.strokeStyle = colourOf('--amber');
  context.lineWidth = 1.2;
  context.setLineDash([3, 4]);
  context.beginPath();
  context.moveTo(x, 22);
  context.lineTo(x, height - footRoom);
  context.stroke();
  context.setLineDash([]);
  context.font = font(11);
  const { width } = context.measureText(label);
  const row = [y, y + 13].find((baseline) => take(taken, wordsBox(x + 4, baseline, width)));
  if (row === undefined) return;
  context.fillStyle = colourOf('--amber');
  context.textAlign = 'left';
  context.fillText(label, x + 4, row);
}

interface PlacedPoint {
  readonly point: Point;
  readonly x: number;
  readonly y: number;
  readonly taken: Taken;
  readonly isSparse: boolean;
}

/** The middle of words about the place `x`, so that those of the first moments do not begin outside the diagram. */
const middleOf = (x: number, width: number): number => (x < 0 ? x : Math.max(x, width / 2));

function pointShape(
  context: CanvasRenderingContext2D,
  colourOf: Scene['colourOf'],
  { point: { kind, colour }, x, y }: Pick<PlacedPoint, 'point' | 'x' | 'y'>,
): void {
  context.lineWidth = 1.6;
  if (kind === 'deliver' || kind === 'state') {
    context.fillStyle = colour ?? colourOf('--blue');
    context.strokeStyle = colourOf('--ink');
    context.beginPath();
    context.rect(x - 5.5, y - 5.5, 11, 11);
    context.fill();
    context.stroke();
  } else if (kind === 'receive' || kind === 'send') {
    context.fillStyle = colourOf('--panel');
    context.strokeStyle = colourOf(kind === 'send' ? '--pink' : '--soft');
    context.beginPath();
    context.arc(x, y, kind === 'send' ? 4.6 : 3, 0, Math.PI * 2);
    context.fill();
    context.stroke();
  } else if (kind === 'crash') {
    context.strokeStyle = colourOf('--red');
    context.lineWidth = 3.4;
    context.beginPath();
    cross(context, x, y, 7.5);
    context.stroke();
  } else if (kind === 'suspect' || kind === 'trouble' || kind === 'role') {
    context.fillStyle = colourOf('--amber');
    context.beginPath();
    context.moveTo(x, y - 6);
    context.lineTo(x + 6, y);
    context.lineTo(x, y + 6);
    context.lineTo(x - 6, y);
    context.fill();
  }
}

function pointMark(
  context: CanvasRenderingContext2D,
  { colourOf, view }: Scene,
  { point, x, y, taken, isSparse }: PlacedPoint,
): void {
  const { kind, label } = point;
  pointShape(context, colourOf, { point, x, y });
  if (isSparse && kind !== 'receive') taken.push({ left: x - 6, top: y - 6, width: 12, height: 12 });
  if (
    (view.pxPerMs < 1.1 && !isSparse) ||
    kind === 'receive' ||
    kind === 'view' ||
    (kind === 'send' && view.pxPerMs < 3)
  ) {
    return;
  }
  context.font = font(10.5);
  const words = kind === 'crash' ? '' : kind === 'send' ? `new ${label}` : label;
  const width = context.measureText(words).width;
  const middle = middleOf(x, width);
  const fits = (offset: number): boolean => take(taken, wordsBox(middle - width / 2, y + offset, width));
  const below = words === '' ? undefined : (kind === 'send' ? [-11, 20] : [20]).find(fits);
  if (below === undefined) return;
  context.textAlign = 'center';
  context.lineWidth = 3;
  context.strokeStyle = colourOf('--panel');
  context.strokeText(words, middle, y + below);
  context.fillStyle = colourOf(kind === 'suspect' || kind === 'trouble' ? '--amber' : '--soft');
  context.fillText(words, middle, y + below);
}

/** Draws the whole run in small, below. */
function paintOverview(context: CanvasRenderingContext2D, scene: Scene): void {
  const { diagram, view, height, colourOf, at, alarms, endsAt, hidesFuture } = scene;
  const [top, depth] = [height - 30, 22];
  const x = (time: number): number => gutter + (time / Math.max(1, endsAt)) * (view.width - 8);
  const shown = hidesFuture ? at : Infinity;
  context.fillStyle = colourOf('--raised');
  context.fillRect(gutter, top, view.width - 8, depth);
  const columns = densityOf(diagram, endsAt, Math.max(1, Math.floor((view.width - 8) / 3)));
  const most = Math.max(1, ...columns);
  context.fillStyle = colourOf('--faint');
  for (const [index, count] of columns.entries()) {
    if (gutter + index * 3 > x(shown)) break;
    const tall = count === 0 ? 0 : 2 + (depth - 4) * Math.sqrt(count / most);
    context.fillRect(gutter + index * 3, top + depth - tall, 2, tall);
  }
  context.fillStyle = colourOf('--red');
  for (const alarm of alarms) if (alarm <= shown) context.fillRect(x(alarm) - 1, top - 3, 3, depth + 6);
  context.strokeStyle = colourOf('--blue');
  context.lineWidth = 2;
  const left = Math.max(gutter, x(view.from));
  context.strokeRect(left, top - 1, Math.min(gutter + view.width - 8, x(endOf(view))) - left, depth + 2);
  context.fillStyle = colourOf('--ink');
  context.fillRect(x(at) - 1, top - 4, 2, depth + 8);
}

const densities = new WeakMap<
  Diagram,
  { readonly count: number; readonly endsAt: number; readonly columns: readonly number[] }
>();

/** Counts the messages in each part of a run. */
function densityOf(diagram: Diagram, endsAt: number, count: number): readonly number[] {
  const known = densities.get(diagram);
  if (known?.count === count && known.endsAt === endsAt) return known.columns;
  const columns = Array.from({ length: count }, () => 0);
  for (const { sentAt } of diagram.messages) {
    const index = Math.min(count - 1, Math.max(0, Math.floor((sentAt / Math.max(1, endsAt)) * count)));
    columns[index] = (columns[index] as number) + 1;
  }
  densities.set(diagram, { count, endsAt, columns });
  return columns;
}

/** The time under a point of the overview; undefined elsewhere. */
export function overviewTime({ endsAt, view, height }: Scene, x: number, y: number): number | undefined {
  if (y < height - 34 || x < gutter) return undefined;
  return Math.min(1, (x - gutter) / (view.width - 8)) * endsAt;
}
