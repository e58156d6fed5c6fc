import type { Cone, Diagram } from '../../src/lab/diagram.ts';
import type { Viewport } from '../../src/lab/viewport.ts';

/** Everything a picture is made of. */
export interface Scene {
  readonly diagram: Diagram;
  readonly view: Viewport;
  /** How far time reaches: that of the longer one of two diagrams. */
  readonly endsAt: number;
  /** Virtual ms of the cursor. */
  readonly at: number;
  /** Whether everything after the cursor is hidden. */
  readonly hidesFuture: boolean;
  readonly hidden: ReadonlySet<string>;
  readonly height: number;
  readonly colourOf: (token: string) => string;
  readonly selected: string | undefined;
  /** The processes that are cut off at the cursor. */
  readonly cutOff: readonly string[];
  /** The possible causes and effects of the selected instant. */
  readonly cone: Cone | undefined;
  /** Moments to mark below: crashes and violations. */
  readonly alarms: readonly number[];
  /** The events that broke a guarantee. */
  readonly breaks: readonly { readonly at: number; readonly node: string }[];
}

export const gutter = 64;
export const headRoom = 34;
export const footRoom = 44;

/** How far apart lanes are. */
export function laneGap({ diagram, height }: Pick<Scene, 'diagram' | 'height'>): number {
  return (height - headRoom - footRoom) / Math.max(1, diagram.lanes.length);
}

/** The middle of a lane. */
export function laneY(scene: Pick<Scene, 'diagram' | 'height'>, lane: number): number {
  return headRoom + laneGap(scene) * (lane + 0.5);
}

/**
 * The height of a canvas for this many lanes. Lanes move closer together, so that the buttons below stay in a laptop's
 * window. `isSmall` leaves room for another subject of the page.
 */
export function heightFor(lanes: number, isSmall = false): number {
  const [gapMax, roomMax] = isSmall ? [54, 220] : [88, 350];
  const gap = Math.max(40, Math.min(gapMax, Math.floor(roomMax / lanes)));
  return headRoom + footRoom + Math.max(isSmall ? 2 : 3, lanes) * gap;
}

/** Puts a cross into the path. */
export function cross(context: CanvasRenderingContext2D, x: number, y: number, size: number): void {
  context.moveTo(x - size, y - size);
  context.lineTo(x + size, y + size);
  context.moveTo(x + size, y - size);
  context.lineTo(x - size, y + size);
}

/** Draws a crown. */
export function crown(context: CanvasRenderingContext2D, x: number, y: number, size: number): void {
  const s = size / 11;
  context.beginPath();
  context.moveTo(x, y + 2 * s);
  for (const [dx, dy] of [
    [2.8, 4.6],
    [5.5, 0.8],
    [8.2, 4.6],
    [11, 2],
    [10.3, 9],
    [0.7, 9],
  ] as const) {
    context.lineTo(x + dx * s, y + dy * s);
  }
  context.closePath();
  context.fill();
}

/** An instant in words. */
export function clockAt(at: number): string {
  return `${Math.round(at * 100) / 100} ms`;
}

/** A number between two others. */
export function between(a: number, b: number, share: number): number {
  return a + (b - a) * share;
}

/** The font family. */
export const family = "ui-sans-serif, system-ui, 'Segoe UI', Roboto, 'Noto Sans', 'DejaVu Sans', sans-serif";

/** The font at a size. */
export function font(size: number): string {
  return `${size}px ${family}`;
}

/** A rectangle in the diagram, in pixels. */
interface Box {
  readonly left: number;
  readonly top: number;
  readonly width: number;
  readonly height: number;
}

/** The labels and marks of one picture. All kinds of labels share it, so that none covers another. */
export type Taken = Box[];

/** The box of words of about 11 px, from their left end and their baseline. */
export function wordsBox(left: number, baseline: number, width: number): Box {
  return { left: left - 2, top: baseline - 10, width: width + 4, height: 13 };
}

/** Takes a box if it is free. Words without room are only in the list of events. */
export function take(taken: Taken, box: Box): boolean {
  const isFree = taken.every(
    ({ left, top, width, height }) =>
      left >= box.left + box.width ||
      box.left >= left + width ||
      top >= box.top + box.height ||
      box.top >= top + height,
  );
  if (isFree) taken.push(box);
  return isFree;
}
