import { useSignal } from '@preact/signals';
import type { JSX } from 'preact';
import { useEffect } from 'preact/hooks';

/** After this time, the page says that the scripts are late. It still waits, because the network may only be slow. */
const lateMs = 10_000;

/** Stands in place of the lab while its scripts are on their way, or after one of them has failed to arrive. */
export function NotLoaded({ hasFailed }: { readonly hasFailed: boolean }): JSX.Element {
  const isLate = useSignal(false);
  useEffect(() => {
    const timer = setTimeout(() => (isLate.value = true), lateMs);
    return () => clearTimeout(timer);
  }, []);
  if (!hasFailed && !isLate.value) return <p class="empty">Loading the simulator.</p>;
  const problem = hasFailed
    ? 'The simulator could not be loaded from the server.'
    : 'The server has not sent the simulator yet. The page still waits.';
  return (
    <p class="empty" role="alert">
      {problem} <button onClick={() => location.reload()}>Try again</button>
    </p>
  );
}
