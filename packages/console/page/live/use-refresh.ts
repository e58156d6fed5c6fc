import { useEffect } from 'preact/hooks';

const refreshMs = 3_000;

/**
 * Calls `refresh` again and again while the component is mounted, except while the tab is hidden. A new `subject` makes
 * it start again immediately.
 */
export function useRefresh(refresh: () => Promise<void>, subject?: unknown): void {
  useEffect(() => {
    let timer: ReturnType<typeof setTimeout> | undefined;
    let isShown = true;
    const repeat = async (): Promise<void> => {
      if (!document.hidden) await refresh();
      if (isShown) timer = setTimeout(() => void repeat(), refreshMs);
    };
    void repeat();
    return () => {
      isShown = false;
      clearTimeout(timer);
    };
  }, [subject]);
}
