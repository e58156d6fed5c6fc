/** Version 1 of the state machine. Every server has a copy, and changes it by the same commands in the same order. */
export function createCounters() {
  let counters = new Map();
  return {
    version: 1,
    apply({ name, add }) {
      if (add === undefined) throw new Error('unknown command');
      const value = (counters.get(name) ?? 0) + add;
      if (value < 0) throw new Error(`${name} would fall below zero`);
      counters.set(name, value);
      return value;
    },
    query: (name) => counters.get(name) ?? 0,
    snapshot: () => counters,
    restore(saved) {
      counters = saved;
    },
  };
}
