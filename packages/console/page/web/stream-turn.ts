import { signal } from '@preact/signals';
import { forgetOrRemember } from '../browser.ts';
import { requestId } from './session.ts';

/** In the storage of the browser. Each new value tells the other tabs that one has taken the stream. */
const turnKey = 'grp-stream';

/**
 * Decides which tab has a stream of messages: the one that was used last. A browser opens only six connections to a
 * node, and each stream needs one for as long as it lasts.
 */
export class StreamTurn {
  readonly isMine = signal(false);

  constructor() {
    addEventListener('storage', ({ key }) => {
      if (key === turnKey) this.isMine.value = false;
    });
    addEventListener('focus', () => this.take());
    document.addEventListener('visibilitychange', () => {
      if (document.hidden) this.isMine.value = false;
      else this.take();
    });
  }

  take(): void {
    if (document.hidden || this.isMine.peek()) return;
    forgetOrRemember(turnKey, requestId());
    this.isMine.value = true;
  }
}
