import type { Cancel, IterateOptions, Report } from '@grp/core';
import { Events, callbackError, checkValue, is } from '@grp/core/internal';

/**
 * The event listeners of a member. A listener for one event name receives just the event's value. Iterators, and
 * listeners that were added without a name, receive every event as an object with its name in `type`.
 */
export class Listeners<Values, Event> {
  readonly #named = new Map<string, Events<unknown>>();
  readonly #all: Events<Event>;

  constructor(names: readonly (keyof Values & string)[], report: Report) {
    for (const name of names) {
      this.#named.set(name, new Events((cause) => report(callbackError(`A listener for "${name}"`, cause))));
    }
    this.#all = new Events((cause) => report(callbackError('A listener', cause)));
  }

  on<Name extends keyof Values>(name: Name, listener: (value: Values[Name]) => void): Cancel {
    // Support `on(listener)` without a name, as the handles of the other packages do.
    if (typeof name === 'function') return this.#all.on(name);
    checkValue('ordering.on', 'the name', name, is.oneOf(...this.#named.keys()));
    checkValue('ordering.on', 'the listener', listener, is.function);
    return (this.#named.get(name as string) as Events<Values[Name]>).on(listener);
  }

  iterate(options: IterateOptions | undefined): AsyncIterableIterator<Event> {
    return this.#all.iterate(options);
  }

  emit<Name extends keyof Values & string>(type: Name, value: Values[Name]): void {
    this.#named.get(type)?.emit(value);
    if (this.#all.listenerCount > 0) {
      this.#all.emit((type === 'deliver' ? { type, deliveries: value } : { type, ...value }) as Event);
    }
  }

  close(): void {
    for (const events of [...this.#named.values(), this.#all]) events.close();
  }
}

/** The events that carry no payloads, and so are the same for `createOrdering` and `openOrdering`. */
export const commonEvents = ['view', 'flush', 'excluded', 'gap', 'settled', 'failed'] as const;
