import { Events, type Cancel, type IterateOptions } from '@grp/core';
import { callbackError, checkValue, is, type Report } from '@grp/core/edge';

/** The listeners of a member. Those of one name get the bare value, and iterations get it with its name in `type`. */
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
    // Without a name, the listener gets every event, as with the handles of the other packages.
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

/** The events that members with bytes and members with values have in common. */
export const commonEvents = ['view', 'flush', 'excluded', 'gap', 'settled', 'failed'] as const;
