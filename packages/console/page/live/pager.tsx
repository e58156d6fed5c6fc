// Shows a long list one page at a time, for the view of keys and files (data.tsx). A page is read when it is opened and
// when the user asks for it again, so it does not change while somebody reads it. A page that could not be read is
// tried again by itself.
import { useSignal } from '@preact/signals';
import type { ComponentChildren, JSX } from 'preact';
import { useEffect } from 'preact/hooks';
import type { Page, PageRequest } from '../../src/live/data.ts';
import { clockText } from '../../src/words.ts';

interface PagerProps<Entry> {
  /** What the entries are, such as "keys". */
  readonly noun: string;
  /** Whether to begin with the node's own copy. */
  readonly isLocal?: boolean;
  /** Reads a page. To show another list, give the `Pager` another `key`. */
  readonly read: (request: PageRequest) => Promise<Page<Entry>>;
  readonly children: (entries: readonly Entry[], isLocal: boolean) => ComponentChildren;
}

type Reading<Entry> =
  | { readonly state: 'pending' }
  | { readonly state: 'failed'; readonly problem: string }
  | { readonly state: 'read'; readonly page: Page<Entry>; readonly at: number };

/** Selects a page. `cursors` has the cursor of each page up to that one, other than the first. */
interface Place {
  readonly cursors: readonly string[];
  readonly isLocal: boolean;
}

const retryMs = 3_000;

export function Pager<Entry>({ noun, isLocal: beginsLocal = false, read, children }: PagerProps<Entry>): JSX.Element {
  const place = useSignal<Place>({ cursors: [], isLocal: beginsLocal });
  const reading = useSignal<Reading<Entry>>({ state: 'pending' });
  const { cursors, isLocal } = place.value;
  useEffect(() => {
    let timer: ReturnType<typeof setTimeout> | undefined;
    let isWanted = true;
    const attempt = async (): Promise<void> => {
      const result = await read({ cursor: cursors.at(-1), isLocal }).then(
        (page): Reading<Entry> => ({ state: 'read', page, at: Date.now() }),
        (cause: Error): Reading<Entry> => ({ state: 'failed', problem: cause.message }),
      );
      if (!isWanted) return;
      reading.value = result;
      if (result.state === 'failed') timer = setTimeout(() => void attempt(), retryMs);
    };
    void attempt();
    return () => {
      isWanted = false;
      clearTimeout(timer);
    };
  }, [place.value]);

  const go = (to: Partial<Place>): void => {
    reading.value = { state: 'pending' };
    place.value = { cursors, isLocal, ...to };
  };
  const shown = reading.value;
  const next = shown.state === 'read' ? shown.page.next : undefined;
  // `aria-disabled` keeps the keyboard focus on a button while its page is being read, which `disabled` would not.
  const turn = (words: string, to: readonly string[] | undefined): JSX.Element => (
    <button class="small" aria-disabled={to === undefined} onClick={() => to && go({ cursors: to })}>
      {words}
    </button>
  );
  return (
    <div class="pager">
      <nav class="tools" aria-label={`Pages of ${noun}`}>
        {turn('Previous', cursors.length === 0 ? undefined : cursors.slice(0, -1))}
        {turn('Next', next === undefined ? undefined : [...cursors, next])}
        <button class="small" onClick={() => go({ isLocal: false })}>
          Refresh
        </button>
        <span class="faint" role="status">
          Page {cursors.length + 1}
          {shown.state === 'read' && `, read at ${clockText(shown.at)}`}
        </span>
      </nav>
      {shown.state === 'pending' && <p class="empty">Reading the {noun}.</p>}
      {shown.state === 'failed' && (
        <p class="failure" role="alert">
          The {noun} cannot be read. {shown.problem} The page keeps trying.{' '}
          {!isLocal && (
            <button class="small" onClick={() => go({ isLocal: true })}>
              Read this node's own copy
            </button>
          )}
        </p>
      )}
      {shown.state === 'read' && isLocal && (
        <p class="tone-warn">This is the node's own copy, which may be out of date.</p>
      )}
      {shown.state === 'read' &&
        (shown.page.entries.length === 0 ? <p class="empty">No {noun}.</p> : children(shown.page.entries, isLocal))}
    </div>
  );
}
