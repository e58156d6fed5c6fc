// A machine that gives guests their seats, with the mistakes that a program can make.
import type { VersionedStateMachine } from '../../src/index.ts';

type Machine = VersionedStateMachine<Command, unknown, never>;
export type Command = { add?: string; drop?: string; clear?: true };
export const commands: Command[] = [{ add: 'a' }, { add: 'b' }, { drop: 'a' }, { drop: 'b' }];

/** @param outside what the machine may wrongly read (default: the real clock and chance) */
export function guests(mistake = '', version = 1) {
  return (outside = { clock: () => new Date().getFullYear(), chance: () => Math.random() }): Machine => {
    let [seats, next] = [new Map<string, number>(), 1];
    return {
      version,
      versionOf: ({ clear }: Command) => (clear && mistake !== 'no versionOf' ? 2 : 1),
      migrate: () => void (next += mistake === 'chance in migrate' ? outside.chance() : 100),
      apply({ add, drop, clear }: Command) {
        if (clear && version > 1) return seats.clear();
        if (drop !== undefined) return seats.delete(drop);
        if (add === undefined) throw new Error('unknown command');
        if (mistake === 'throw') next++;
        if (seats.has(add)) throw new Error('twice');
        const sources: Record<string, () => number> = { ...outside, 'other answer': () => 7 };
        const seat = sources[mistake]?.();
        return seats.set(add, seat ?? next++).get(add);
      },
      query: (name: string) => (mistake === 'query' ? seats.delete(name) : seats.has(name)),
      snapshot: () => ({
        seats,
        ...(mistake !== 'snapshot' && { next }),
        ...(mistake === 'no data' && { last: new Error('twice') }),
      }),
      restore(saved: { seats: typeof seats; next?: number }) {
        seats = mistake === 'merge' ? new Map([...seats, ...saved.seats]) : saved.seats;
        if (mistake !== 'restore') next = saved.next ?? 1;
      },
    };
  };
}
