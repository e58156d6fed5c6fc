import { signal, type Signal } from '@preact/signals';

export type Theme = 'dark' | 'light';

const key = 'grp-theme';

/** The theme: the reader's choice, or else that of the system. */
export function createTheme(): { readonly theme: Signal<Theme>; readonly toggle: () => void } {
  const theme = signal<Theme>(chosen() ?? (matchMedia('(prefers-color-scheme: light)').matches ? 'light' : 'dark'));
  const show = (): void => {
    document.documentElement.dataset['theme'] = theme.value;
  };
  show();
  return {
    theme,
    toggle() {
      theme.value = theme.value === 'dark' ? 'light' : 'dark';
      forgetOrRemember(key, theme.value);
      show();
    },
  };
}

function chosen(): Theme | undefined {
  const value = remembered(key);
  return value === 'dark' || value === 'light' ? value : undefined;
}

/** Reads a value from the storage of the browser; undefined if storage is disabled. */
export function remembered(key: string): string | undefined {
  try {
    return localStorage.getItem(key) ?? undefined;
  } catch {
    return undefined;
  }
}

/** Stores or deletes a value. Without storage, it is lost when the page closes. */
export function forgetOrRemember(key: string, value: string | undefined): void {
  try {
    if (value === undefined) localStorage.removeItem(key);
    else localStorage.setItem(key, value);
  } catch {
    // see above
  }
}

const timeoutMs = 3_000;

/** Whether a node responds at all. What it says is hidden from pages of other origins, and not needed. */
export async function isThere(url: string): Promise<boolean> {
  try {
    await fetch(`${url}/livez`, { mode: 'no-cors', signal: AbortSignal.timeout(timeoutMs) });
    return true;
  } catch {
    return false;
  }
}

/** The first of these nodes that responds. */
export function firstThere(urls: readonly string[]): Promise<string | undefined> {
  const asked = urls.map(async (url) =>
    (await isThere(url)) ? url : Promise.reject(new Error(`no response: ${url}`)),
  );
  return Promise.any(asked).catch(() => undefined);
}
