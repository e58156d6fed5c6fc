import type { Signal } from '@preact/signals';

/** The cursor of a run that plays. */
interface Cursor {
  /** Virtual ms. */
  readonly at: Signal<number>;
  /** Virtual ms in a real second. */
  readonly speed: () => number;
  readonly endsAt: () => number;
  readonly onEnd: () => void;
}

/** Moves the cursor in each frame, until the returned function is called. */
export function play({ at, speed, endsAt, onEnd }: Cursor): () => void {
  let last: number | undefined;
  const next = (now: number): void => {
    frame = requestAnimationFrame(next);
    at.value = Math.min(endsAt(), at.value + ((now - (last ?? now)) / 1_000) * speed());
    last = now;
    if (at.value >= endsAt()) onEnd();
  };
  let frame = requestAnimationFrame(next);
  return () => cancelAnimationFrame(frame);
}

/** Whether a run may begin to play without a click on Play. */
export function mayPlayUnasked(): boolean {
  return !matchMedia('(prefers-reduced-motion: reduce)').matches;
}
