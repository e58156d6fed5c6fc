// Moves the page to another node when its own node stays away.
//
// A move is a navigation, and its URL carries what the user has written up to that moment. The old page still takes
// input until the new one arrives, which can take seconds. So a move starts only in a pause, and any input during it
// calls it off until the next pause. From then on, a field in web.html takes the keys until the new page runs.
import { firstThere } from '../browser.ts';
import { writtenPrefix } from './outbox.ts';
import type { SessionStore } from './session.ts';

/** How long the page waits for its node before it moves to another. A node that merely restarts is back sooner. */
const restartGraceMs = 4_000;
/** The user counts as typing for this long after their last input. */
const pauseMs = 2_000;
const checkEveryMs = 500;

interface MovingPage {
  /** Prepares to leave, and returns the URL's fragment for the other node. */
  readonly pack: () => string;
  /** Whether the page holds something that cannot move, such as an upload. Only the user can then start a move. */
  readonly isBound: () => boolean;
}

/** Starts to watch for the moment to move. Returns a function that moves now, for when the user asks for it. */
export function createMover({ awaySince, session }: SessionStore, { pack, isBound }: MovingPage): () => void {
  let state: 'staying' | 'choosing' | 'leaving' = 'staying';
  let inputAt = 0;

  const isDue = (): boolean => {
    const now = Date.now();
    return now - (awaySince.value ?? now) > restartGraceMs && now - inputAt > pauseMs && !isBound();
  };

  async function moveIf(isWanted: () => boolean): Promise<void> {
    if (state !== 'staying' || !isWanted()) return;
    state = 'choosing';
    const url = await firstThere(session.value?.others ?? []);
    state = 'staying';
    // The user may have started to type, or logged out, during the probes.
    if (url === undefined || !session.value || !isWanted()) return;
    state = 'leaving';
    location.replace(`${url}/${pack()}`);
  }

  for (const type of ['keydown', 'input', 'pointerdown', 'drop']) {
    addEventListener(type, noteInput, { capture: true });
  }
  function noteInput(): void {
    inputAt = Date.now();
    if (state !== 'leaving') return;
    window.stop();
    state = 'staying';
  }
  // The tabs share their drafts, so typing in another tab also postpones the move.
  addEventListener('storage', ({ key }) => {
    if (key?.startsWith(writtenPrefix) === true) inputAt = Date.now();
  });
  setInterval(() => void moveIf(isDue), checkEveryMs);
  return () => void moveIf(() => true);
}
