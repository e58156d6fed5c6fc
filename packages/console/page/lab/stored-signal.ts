import { effect, signal, type Signal } from '@preact/signals';
import { forgetOrRemember, remembered } from '../browser.ts';

/**
 * Returns a signal whose value is kept in localStorage. It picks up changes from other tabs, so that the next write
 * from this tab doesn't undo them.
 */
export function storedSignal<Value>(
  key: string,
  parse: (text: string) => Value,
  format: (value: Value) => string,
): Signal<Value> {
  let stored = parse(remembered(key) ?? '');
  const value = signal(stored);
  effect(() => {
    if (value.value === stored) return;
    stored = value.value;
    forgetOrRemember(key, format(stored));
  });
  addEventListener('storage', (event) => {
    if (event.key !== key) return;
    // Set `stored` first, so that the effect above doesn't write the value back.
    stored = parse(remembered(key) ?? '');
    value.value = stored;
  });
  return value;
}
