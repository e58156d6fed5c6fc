/** Version 2: a counter can have a maximum. Until the group has version 2, this code does what version 1 does. */
export function createCounters() {
  let counters = new Map(); // version 1: numbers; version 2: { value, max }
  const read = (name, version) =>
    version === 1 ? { value: counters.get(name) ?? 0 } : (counters.get(name) ?? { value: 0 });
  return {
    version: 2,
    versionOf: (command) => (command.max === undefined ? 1 : 2),
    migrate(version) {
      if (version === 2) for (const [name, value] of counters) counters.set(name, { value });
    },
    apply({ name, add = 0, max }, index, version) {
      const before = read(name, version);
      const after = { value: before.value + add, max: max ?? before.max };
      if (after.value < 0) throw new Error(`${name} would fall below zero`);
      if (after.value > after.max) throw new Error(`${name} would be above ${after.max}`);
      counters.set(name, version === 1 ? after.value : after);
      return after.value;
    },
    query: (name, version) => read(name, version).value,
    snapshot: () => counters,
    restore(saved) {
      counters = saved;
    },
  };
}
