import { signal } from '@preact/signals';
import { forgetOrRemember } from '../browser.ts';
import { requestId } from './requests.ts';

/** A tab claims the stream by writing a new value to this localStorage key, which fires `storage` in the other tabs. */
const turnKey = 'grp-stream';

/**
 * Decides which tab may hold a stream of messages: the visible tab that was used last. A browser opens at most six
 * connections to a node, and each stream occupies one, so a stream in every tab could block all other requests.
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

  /** Claims the stream for this tab, unless the tab is hidden. */
  take(): void {
    if (document.hidden || this.isMine.peek()) return;
    forgetOrRemember(turnKey, requestId());
    this.isMine.value = true;
  }
}
