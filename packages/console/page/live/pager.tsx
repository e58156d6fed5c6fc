// Shows a long list one page at a time, for the view of keys and files (data.tsx). A page is read when it is opened and
// when the user asks for it again, or every few seconds if it is "live". A page that could not be read is tried again
// by itself. While the same page is read again, its entries stay on the screen, and so do their open details.
import { useSignal } from '@preact/signals';
import type { ComponentChildren, JSX } from 'preact';
import type { Page, PageRequest } from '../../src/live/data.ts';
import { clockText } from '../../src/words.ts';
import { useRefresh } from './use-refresh.ts';

interface PagerProps<Entry> {
  /** What the entries are, such as "keys". */
  readonly noun: string;
  /** Whether to begin with the node's own copy. */
  readonly isLocal?: boolean;
  /** Whether to keep the page up to date. */
  readonly isLive?: boolean;
  /** Reads a page. To show another list, give the `Pager` another `key`. */
  readonly read: (request: PageRequest) => Promise<Page<Entry>>;
  readonly children: (entries: readonly Entry[], isLocal: boolean) => ComponentChildren;
}

interface Reading<Entry> {
  /** The last page that was read, with the place that was asked for and the time. */
  readonly last?: { readonly page: Page<Entry>; readonly of: Place; readonly at: number } | undefined;
  /** Why the latest attempt has failed. */
  readonly problem?: string;
}

/** Selects a page. `cursors` has the cursor of each page up to that one, other than the first. */
interface Place {
  readonly cursors: readonly string[];
  readonly isLocal: boolean;
}

export function Pager<Entry>({
  noun,
  isLocal: beginsLocal = false,
  isLive = false,
  read,
  children,
}: PagerProps<Entry>): JSX.Element {
  const place = useSignal<Place>({ cursors: [], isLocal: beginsLocal });
  const reading = useSignal<Reading<Entry>>({});
  const asked = place.value;
  const { cursors, isLocal } = asked;
  useRefresh(async () => {
    if (!isLive && reading.value.last?.of === asked) return;
    const result = await read({ cursor: cursors.at(-1), isLocal }).then(
      (page): Reading<Entry> => ({ last: { page, of: asked, at: Date.now() } }),
      (cause: Error): Reading<Entry> => ({ last: reading.value.last, problem: cause.message }),
    );
    if (place.value === asked) reading.value = result;
  }, asked);

  const go = (to: Partial<Place>): void => {
    const wanted = { cursors, isLocal, ...to };
    if (wanted.cursors !== cursors || wanted.isLocal !== isLocal) reading.value = {};
    place.value = wanted;
  };
  const { last, problem } = reading.value;
  const next = last?.page.next;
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
        <span class="faint">
          <span role="status">Page {cursors.length + 1}</span>
          {last !== undefined && `, read at ${clockText(last.at)}`}
        </span>
      </nav>
      {(last ?? problem) === undefined && <p class="empty">Reading the {noun}.</p>}
      {problem !== undefined && (
        <p class="failure" role="alert">
          The {noun} cannot be read. {problem} The page keeps trying.{' '}
          {!isLocal && (
            <button class="small" onClick={() => go({ isLocal: true })}>
              Read this node's own copy
            </button>
          )}
        </p>
      )}
      {last !== undefined && isLocal && <p class="tone-warn">This is the node's own copy, which may be out of date.</p>}
      {last !== undefined &&
        (last.page.entries.length === 0 ? <p class="empty">No {noun}.</p> : children(last.page.entries, isLocal))}
    </div>
  );
}
