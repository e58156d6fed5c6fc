// The lab's space-time diagram (Lamport 1978), on a canvas. Each process has a horizontal line, called its "lane". Time
// runs to the right, and messages are arrows between lanes. The "cursor" marks the virtual time that the user is
// looking at, `at`. The "gutter" is the column on the left with the names of the lanes.
//
// paint.ts does the drawing, from a `Scene`, which holds everything that one frame needs. That includes `endsAt`, the
// end of the time axis, and `hidesFuture`, which covers the run after the cursor while the user guesses its outcome.
//
// This file decides when to draw, keeps the cursor visible, and handles the input: zooming, panning, clicks and
// tooltips. The caller owns the cursor and the selection, and is told through callbacks when the user wants to change
// them.
import { useSignal, type Signal } from '@preact/signals';
import type { JSX } from 'preact';
import { useEffect, useLayoutEffect, useMemo, useRef } from 'preact/hooks';
import type { MessageLine } from '../../src/lab/diagram.ts';
import { fitted, panned, showing, timeAt, xAt, zoomed, type Viewport } from '../../src/lab/viewport.ts';
import type { Theme } from '../browser.ts';
import { messagesInSight, type DrawnMessage } from './paint-messages.ts';
import { overviewTime, paint } from './paint.ts';
import { readPalette } from './palette.ts';
import { clockAt, gutter, heightFor, laneGap, laneY, type Scene } from './scene.ts';

interface StageProps extends Omit<Scene, 'view' | 'height' | 'colourOf'> {
  /** The visible time range. Two diagrams that share this signal pan and zoom together. */
  readonly view: Signal<Viewport>;
  /** The initial zoom shows the run from its start to this virtual time. */
  readonly until: number;
  readonly isPlaying: boolean;
  readonly theme: Theme;
  /** Called when the user clicks to move the cursor. */
  readonly onAt: (at: number) => void;
  readonly onSelect: (lane: string) => void;
  /** Called when the user clicks on a message. */
  readonly onMessage?: (message: MessageLine) => void;
  /** Called for every key except + and -, which zoom. */
  readonly onKey: (event: KeyboardEvent) => void;
  /** Reduces the height, to leave room for a second diagram or for the cards of the servers. */
  readonly isSmall: boolean;
  /** The description for screen readers. */
  readonly label: string;
}

/** Shows one run as an interactive space-time diagram. */
export function Stage(props: StageProps): JSX.Element {
  const { diagram, view, at, endsAt, until, theme } = props;
  const canvas = useRef<HTMLCanvasElement>(null);
  const tip = useSignal<{ readonly x: number; readonly y: number; readonly words: string } | undefined>(undefined);
  const height = heightFor(diagram.lanes.length, props.isSmall || matchMedia('(max-width: 640px)').matches);
  const palette = useMemo(readPalette, [theme]);
  const scene: Scene = { ...props, view: view.value, height, colourOf: palette };
  // The initial viewport: from 0 to a little past `until`, but panned if the cursor would be out of sight.
  const fit = (width: number): Viewport => showing(fitted(width, 0, until * 1.12, endsAt), at, endsAt);
  // Callbacks that outlive this render read the current values through this ref.
  const latest = useRef({ scene, fit });
  latest.current = { scene, fit };

  const isFitted = useRef(false);
  useLayoutEffect(() => {
    const width = widthOf(canvas.current);
    // Reset the zoom for each new diagram, except during playback. Adding a fault to a run that is playing produces a
    // new diagram, and the view should not jump then.
    if (width === undefined || (isFitted.current && props.isPlaying)) return;
    isFitted.current = true;
    view.value = fit(width);
  }, [diagram]);

  // Reset the zoom when the canvas changes its width.
  useLayoutEffect(() => {
    const element = canvas.current;
    if (element === null) return undefined;
    const observer = new ResizeObserver(() => {
      const width = widthOf(element);
      if (width !== undefined && Math.abs(width - view.peek().width) > 1) view.value = latest.current.fit(width);
    });
    observer.observe(element);
    return () => observer.disconnect();
  }, []);

  // Pan as needed to keep the cursor visible.
  useLayoutEffect(() => {
    view.value = showing(view.value, at, endsAt);
  }, [at]);

  // Draw at most once per frame. The effect must not cancel a pending frame when the component renders again: during
  // playback it renders in every frame, just before the drawing is due, so nothing would ever be drawn.
  const isDrawingDue = useRef(false);
  useLayoutEffect(() => {
    if (isDrawingDue.current) return;
    isDrawingDue.current = true;
    requestAnimationFrame(() => {
      isDrawingDue.current = false;
      if (canvas.current !== null) draw(canvas.current, latest.current.scene);
    });
  });

  useEffect(() => {
    const element = canvas.current;
    return element === null ? undefined : listenToWheel(element, view, () => latest.current.scene);
  }, []);

  return (
    <>
      <canvas
        ref={canvas}
        style={{ height: `${height}px` }}
        tabIndex={0}
        role="application"
        aria-label={props.label}
        onKeyDown={(event) => {
          if (event.key === '+' || event.key === '-') {
            view.value = zoomed(view.value, event.key === '+' ? 1.4 : 1 / 1.4, xAt(view.value, at), endsAt);
          } else props.onKey(event);
        }}
        onPointerDown={(event) => handlePointerDown(event, props, () => latest.current.scene)}
        onPointerMove={(event) => (tip.value = tipAt(event, latest.current.scene))}
        onPointerLeave={() => (tip.value = undefined)}
      />
      {tip.value !== undefined && (
        <div class="tip" style={{ left: `${tip.value.x + 14}px`, top: `${tip.value.y + 14}px` }}>
          {tip.value.words}
        </div>
      )}
    </>
  );
}

/** Returns the width of the time axis in pixels, which excludes the gutter. */
function widthOf(element: HTMLElement | null): number | undefined {
  return element === null ? undefined : Math.max(200, element.clientWidth - gutter);
}

/** Matches the canvas to the screen's resolution, up to two device pixels per CSS pixel, and paints the scene. */
function draw(element: HTMLCanvasElement, scene: Scene): void {
  const scale = Math.min(2, window.devicePixelRatio || 1);
  const [width, height] = [Math.round(element.clientWidth * scale), Math.round(scene.height * scale)];
  if (element.width !== width || element.height !== height) {
    element.width = width;
    element.height = height;
  }
  const context = element.getContext('2d');
  if (context === null) return;
  context.setTransform(scale, 0, 0, scale, 0, 0);
  paint(context, scene);
}

/**
 * Makes the wheel pan through time, or zoom while Ctrl or Meta is held. The listener is not passive, because it must
 * stop the page from scrolling. Once the diagram cannot pan any further, the page scrolls as usual. Returns a function
 * that removes the listener.
 */
function listenToWheel(element: HTMLCanvasElement, view: Signal<Viewport>, scene: () => Scene): () => void {
  const onWheel = (event: WheelEvent): void => {
    const { endsAt } = scene();
    const before = view.value;
    if (event.ctrlKey || event.metaKey) {
      const x = event.offsetX - gutter;
      view.value = zoomed(before, Math.exp(-event.deltaY / 300), x, endsAt);
      event.preventDefault();
      return;
    }
    const px = Math.abs(event.deltaX) > Math.abs(event.deltaY) ? event.deltaX : event.deltaY;
    const next = panned(before, px, endsAt);
    if (next.from === before.from) return;
    event.preventDefault();
    view.value = next;
  };
  element.addEventListener('wheel', onWheel, { passive: false });
  return () => element.removeEventListener('wheel', onWheel);
}

/**
 * Follows a press of the pointer until it ends. A press among the lanes pans the diagram if the pointer moves sideways
 * by more than 4 pixels. Any other press is a click once it is released. If a finger scrolls the page instead, the
 * browser cancels the press, and nothing happens.
 */
function handlePointerDown(event: PointerEvent, props: StageProps, scene: () => Scene): void {
  const { view, endsAt } = props;
  const element = event.currentTarget as HTMLCanvasElement;
  const { offsetX: x, offsetY: y } = event;
  const canPan = x >= gutter && overviewTime(scene(), x, y) === undefined;
  const dragStart = { x: event.clientX, view: view.value };
  let isDragged = false;
  const press = new AbortController();
  const move = (moved: PointerEvent): void => {
    const px = dragStart.x - moved.clientX;
    if (canPan && Math.abs(px) > 4) isDragged = true;
    if (isDragged) view.value = panned(dragStart.view, px, endsAt);
  };
  const release = (): void => {
    press.abort();
    if (!isDragged) handleClick(x, y, props, scene());
  };
  element.setPointerCapture(event.pointerId);
  element.addEventListener('pointermove', move, { signal: press.signal });
  element.addEventListener('pointerup', release, { signal: press.signal });
  element.addEventListener('pointercancel', () => press.abort(), { signal: press.signal });
}

/**
 * Handles a click, depending on where it is:
 * - In the gutter, it selects a lane.
 * - In the overview, the strip at the bottom that represents the whole run, it moves the cursor.
 * - Elsewhere, it moves the cursor and selects the message or lane under the pointer.
 */
function handleClick(x: number, y: number, props: StageProps, scene: Scene): void {
  const { lanes } = props.diagram;
  if (x < gutter) {
    const name = lanes[Math.floor((y - laneY(scene, 0)) / laneGap(scene) + 0.5)];
    if (name !== undefined) props.onSelect(name);
    return;
  }

  const overviewAt = overviewTime(scene, x, y);
  if (overviewAt !== undefined) {
    props.onAt(overviewAt);
    return;
  }

  const message = messageAt(x - gutter, y, scene);
  if (message !== undefined) props.onMessage?.(message);
  const nearLane = lanes.find((_, lane) => Math.abs(laneY(scene, lane) - y) < 18);
  if (nearLane !== undefined && message === undefined) props.onSelect(nearLane);
  props.onAt(Math.min(props.endsAt, Math.max(0, timeAt(props.view.value, x - gutter))));
}

const hoverRadiusPx = 7;

/** Returns the tooltip for the event or message under the pointer, with its position in the window. */
function tipAt(event: PointerEvent, scene: Scene): { x: number; y: number; words: string } | undefined {
  const { diagram, view } = scene;
  const [x, y] = [event.offsetX - gutter, event.offsetY];
  if (x < 0) return undefined;
  const place = { x: event.clientX, y: event.clientY };
  const time = timeAt(view, x);
  const radiusMs = hoverRadiusPx / view.pxPerMs;

  // An event ("point") takes precedence over a message. Events of the whole system have a negative lane.
  const point = diagram.points.find(
    ({ at, lane, kind }) =>
      kind !== 'receive' &&
      lane >= 0 &&
      Math.abs(at - time) < radiusMs &&
      Math.abs(laneY(scene, lane) - y) < hoverRadiusPx + 2,
  );
  if (point !== undefined && !isHidden(scene, point.at)) {
    const colourText = point.colour === undefined ? '' : `, shows ${point.colour}`;
    const words = `${diagram.lanes[point.lane]} ${point.kind} ${point.label} at ${clockAt(point.at)}${colourText}`;
    return { ...place, words };
  }

  const line = messageAt(x, y, scene);
  if (line === undefined || isHidden(scene, time)) return undefined;
  const end = line.receivedAt === undefined ? 'lost' : `received ${clockAt(line.receivedAt)}`;
  const again = line.isRepeat ? ', once more' : '';
  const direction = `${diagram.lanes[line.from]} → ${diagram.lanes[line.to]}`;
  return { ...place, words: `${line.kind} ${line.label}${again}: ${direction}, sent ${clockAt(line.sentAt)}, ${end}` };
}

/**
 * Whether `time` is in the hidden part of the run. A tooltip there could reveal the answer to the lesson's question.
 */
function isHidden({ hidesFuture, at }: Scene, time: number): boolean {
  return hidesFuture && time > at;
}

/** Returns a message whose arrow passes within 4 pixels of a position. `x` is measured from the gutter's edge. */
function messageAt(x: number, y: number, scene: Scene): MessageLine | undefined {
  return messagesInSight(scene).find((message) => distance(x, y, message) <= 4)?.line;
}

/** Returns the distance in pixels from a point to the line segment of a message. */
function distance(x: number, y: number, { x0, y0, x1, y1 }: DrawnMessage): number {
  const [dx, dy] = [x1 - x0, y1 - y0];
  // Project the point onto the segment: 0 is its start, and 1 is its end.
  const share = Math.max(0, Math.min(1, ((x - x0) * dx + (y - y0) * dy) / (dx * dx + dy * dy || 1)));
  return Math.hypot(x - x0 - share * dx, y - y0 - share * dy);
}
