import type { JSX } from 'preact';

/** Stands in place of the lab while its scripts are on their way, or after one of them has failed to arrive. */
export function NotLoaded({ hasFailed }: { readonly hasFailed: boolean }): JSX.Element {
  if (!hasFailed) return <p class="empty">Loading the simulator.</p>;
  return (
    <p class="empty" role="alert">
      The simulator could not be loaded from the server. <button onClick={() => location.reload()}>Try again</button>
    </p>
  );
}
