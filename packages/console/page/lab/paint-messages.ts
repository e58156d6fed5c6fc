import { type Diagram, firstFrom, isInCone, type MessageLine } from '../../src/lab/diagram.ts';
import { endOf, xAt } from '../../src/lab/viewport.ts';
import { inkOf, type Ink } from './palette.ts';
import { between, cross, font, laneY, take, wordsBox, type Scene, type Taken } from './scene.ts';

// More than this in one picture is a grey area in any case.
const messagesMax = 2_500;

/** A message and where it is drawn. */
export interface DrawnMessage {
  readonly line: MessageLine;
  readonly x0: number;
  readonly y0: number;
  readonly x1: number;
  readonly y1: number;
}

type Choose<Item> = (diagram: Diagram, hidden: ReadonlySet<string>) => readonly Item[];

/** Looks through a diagram only once for each choice of hidden kinds. */
export function forEachChoice<Item>(choose: Choose<Item>): Choose<Item> {
  const known = new WeakMap<Diagram, { readonly hidden: ReadonlySet<string>; readonly items: readonly Item[] }>();
  return (diagram, hidden) => {
    const last = known.get(diagram);
    if (last?.hidden === hidden) return last.items;
    const items = choose(diagram, hidden);
    known.set(diagram, { hidden, items });
    return items;
  };
}

/** The messages of kinds that are shown. */
const shownMessages = forEachChoice(({ messages }, hidden) => messages.filter(({ kind }) => !hidden.has(kind)));

/** The visible messages, or only a part of them if there are too many to distinguish. */
export function messagesInSight(scene: Scene): readonly DrawnMessage[] {
  const { diagram, view, hidden } = scene;
  const { longestMs } = diagram;
  const messages = shownMessages(diagram, hidden);
  const begin = firstFrom(messages, view.from - longestMs, ({ sentAt }) => sentAt);
  const end = firstFrom(messages, endOf(view), ({ sentAt }) => sentAt);
  const stride = Math.max(1, Math.ceil((end - begin) / messagesMax));
  const drawn: DrawnMessage[] = [];
  for (let index = begin - (begin % stride); index < end; index += stride) {
    const line = messages[index];
    if (line === undefined) continue;
    const arrives = line.receivedAt ?? line.sentAt + Math.max(4, Math.min(longestMs, 12)) * 0.6;
    drawn.push({
      line,
      x0: xAt(view, line.sentAt),
      y0: laneY(scene, line.from),
      x1: xAt(view, arrives),
      y1:
        line.receivedAt === undefined
          ? between(laneY(scene, line.from), laneY(scene, line.to), 0.6)
          : laneY(scene, line.to),
    });
  }
  return drawn;
}

const groups = [
  [false, true],
  [true, true],
  [false, false],
  [true, false],
] as const;

function isOutside({ cone }: Scene, line: MessageLine): boolean {
  return cone !== undefined && !isInCone(cone, line);
}

/** Draws the messages in sight, and returns those that may get a label. */
export function paintMessages(context: CanvasRenderingContext2D, scene: Scene): readonly DrawnMessage[] {
  const { diagram, view, colourOf } = scene;
  const drawn = messagesInSight(scene);
  const isDense = drawn.length > 700;
  for (const kind of diagram.kinds) {
    const ink = inkOf(kind, colourOf);
    for (const [isRepeat, isFaint] of groups) {
      const same = drawn.filter(
        ({ line }) => line.kind === kind && line.isRepeat === isRepeat && isOutside(scene, line) === isFaint,
      );
      if (same.length === 0) continue;
      context.strokeStyle = ink.colour;
      context.lineWidth = isDense ? Math.min(1, ink.width) : ink.width;
      context.setLineDash(isRepeat && !isDense ? [5, 4] : []);
      context.globalAlpha = isFaint ? 0.15 : ink.head === 'dot' ? 0.5 : 0.95;
      context.beginPath();
      for (const { x0, y0, x1, y1 } of same) {
        context.moveTo(x0, y0);
        context.lineTo(x1, y1);
      }
      context.stroke();
      context.setLineDash([]);
      context.fillStyle = ink.colour;
      if (!isDense) for (const message of same) messageEnd(context, message, ink);
      context.globalAlpha = 1;
    }
  }
  context.strokeStyle = colourOf('--red');
  context.lineWidth = 2.2;
  context.beginPath();
  for (const { line, x1, y1 } of drawn) if (line.isLost) cross(context, x1, y1, isDense ? 2.5 : 5);
  context.stroke();
  return view.pxPerMs > 3 && !isDense ? drawn : [];
}

function messageEnd(context: CanvasRenderingContext2D, { line, x0, y0, x1, y1 }: DrawnMessage, { head }: Ink): void {
  if (line.receivedAt === undefined) return;
  if (head === 'dot') {
    context.beginPath();
    context.arc(x1, y1, 2, 0, Math.PI * 2);
    context.fill();
    return;
  }
  const angle = Math.atan2(y1 - y0, x1 - x0);
  const size = head === 'diamond' ? 8 : 9;
  const corner = (turn: number, length: number): [number, number] => [
    x1 - Math.cos(angle + turn) * length,
    y1 - Math.sin(angle + turn) * length,
  ];
  context.beginPath();
  context.moveTo(x1, y1);
  context.lineTo(...corner(0.42, size));
  if (head === 'diamond') context.lineTo(...corner(0, size * 1.7));
  else if (head === 'open') context.moveTo(x1, y1);
  context.lineTo(...corner(-0.42, size));
  if (head === 'open') {
    context.stroke();
    return;
  }
  context.closePath();
  context.fill();
}

/** Draws each label at the first free place along its message. */
export function paintMessageWords(
  context: CanvasRenderingContext2D,
  scene: Scene,
  drawn: readonly DrawnMessage[],
  taken: Taken,
): void {
  context.font = font(11);
  context.textAlign = 'center';
  context.lineWidth = 3;
  context.strokeStyle = scene.colourOf('--panel');
  let last = '';
  for (const { line, x0, y0, x1, y1 } of drawn) {
    // A multicast needs its label only once.
    const multicast = `${line.from} ${line.kind} ${line.label} ${Math.floor(line.sentAt)}`;
    if (line.kind === 'ack' || line.kind === 'append-response' || multicast === last || isOutside(scene, line)) {
      continue;
    }
    last = multicast;
    const width = context.measureText(line.label).width;
    const places = [0.42, 0.55, 0.3].map((share) => [between(x0, x1, share), between(y0, y1, share) + 3] as const);
    const place = places.find(([x, y]) => take(taken, wordsBox(x - width / 2, y, width)));
    if (place === undefined) continue;
    const [x, y] = place;
    context.strokeText(line.label, x, y);
    context.fillStyle = inkOf(line.kind, scene.colourOf).colour;
    context.fillText(line.label, x, y);
  }
}
