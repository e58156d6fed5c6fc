/** Caches the results of a pure function for up to `max` arguments. When the cache is full, it is cleared entirely. */
export function memo<Key, Value>(max: number, calculate: (key: Key) => Value): (key: Key) => Value {
  const known = new Map<Key, Value>();
  return (key) => {
    if (known.has(key)) return known.get(key) as Value;
    const value = calculate(key);
    if (known.size >= max) known.clear();
    known.set(key, value);
    return value;
  };
}
