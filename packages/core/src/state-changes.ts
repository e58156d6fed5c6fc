// Finds the parts of a state that JSON writes without an error, but that come back in a different shape. This file calls
// such a difference a "change". For example, an object that is referenced from two places comes back as two objects,
// and an instance of a class comes back without its methods and private fields.
//
// In a command, such changes are harmless, because all servers decode the same bytes. In a snapshot, they make a server
// that has restored it differ from the servers that still have the original objects, and the log that could rebuild the
// state is gone by then. So a state with a change is refused.
//
// `checkedLevel` in values.ts walks the state, and calls the `in…` methods of `StateChanges`.
import { tagOf } from './edge/checks.ts';

/** How many objects one `Set` remembers before the next is begun. In V8, a `Set` cannot hold more than 2^24 items. */
const setSizeMax = 2 ** 23;

/** Checks the objects of one state. Each `in…` method returns the description of a change, or undefined if it finds none. */
export class StateChanges {
  readonly #areRows: boolean;
  readonly #setSizeMax: number;
  /** The objects seen so far, with the set that is being filled first. */
  readonly #seen: [Set<object>, ...Set<object>[]] = [new Set()];

  /**
   * @param options.areRows the state consists of rows that were exported from a database, and go back into one. They
   *   may share objects, and may lack a prototype, as those of `node:sqlite` do.
   */
  constructor(options: { readonly areRows?: boolean; readonly setSizeMax?: number } = {}) {
    this.#areRows = options.areRows ?? false;
    this.#setSizeMax = options.setSizeMax ?? setSizeMax;
  }

  /** Checks an object whose fields or items are about to be walked. */
  inObject(value: object): string | undefined {
    if (!this.#areRows && this.#visitAndDetectRepeat(value)) return 'an object that is also in another place';
    const prototype = Object.getPrototypeOf(value) as object | null;
    if (prototype === null) return this.#areRows ? undefined : 'an object without a prototype';
    if (!keepsPrototype(value, prototype)) return describe(prototype);
    // Unlike `Object.keys`, `Object.values` creates no string for each index. It skips holes, which the walk finds.
    if (Array.isArray(value) && Object.values(value).length > value.length) {
      return `an array with the field ${Object.keys(value).at(-1)}`;
    }
    return undefined;
  }

  /** Checks the properties of a plain object, of which JSON writes the current values of `keys`. */
  inFields(value: object, keys: readonly string[]): string | undefined {
    if (this.#areRows) return undefined;
    // These two calls together are much faster than `Reflect.ownKeys`.
    if (Object.getOwnPropertyNames(value).length > keys.length || Object.getOwnPropertySymbols(value).length > 0) {
      const hidden = Reflect.ownKeys(value).find((key) => !keys.includes(key as string));
      return `an object with the hidden field ${String(hidden)}`;
    }
    const getter = keys.find((key) => Object.getOwnPropertyDescriptor(value, key)?.get !== undefined);
    return getter === undefined ? undefined : `an object with the getter ${getter}`;
  }

  /**
   * Checks an object that has `toJSON`. Only the method of a built-in class is a change. A program that defines its own
   * `toJSON` has chosen the different shape deliberately.
   */
  inConverted(value: object): string | undefined {
    let owner: object | null = value;
    while (owner !== null && !Object.hasOwn(owner, 'toJSON')) owner = Object.getPrototypeOf(owner) as object | null;
    const isBuiltIn = owner !== null && ['Buffer', 'Date', 'URL'].includes(classNameOf(owner) ?? '');
    return isBuiltIn ? describe(owner as object) : undefined;
  }

  /** Records a visit to the object, and returns whether it was seen before. Frozen objects may be shared. */
  #visitAndDetectRepeat(value: object): boolean {
    for (const seen of this.#seen) if (seen.has(value)) return !Object.isFrozen(value);
    if (this.#seen[0].size === this.#setSizeMax) this.#seen.unshift(new Set());
    this.#seen[0].add(value);
    return false;
  }
}

/** Whether the object will have the same prototype after a restore. */
function keepsPrototype(value: object, prototype: object): boolean {
  if (prototype === Object.prototype || prototype === Array.prototype) return true;
  const tag = tagOf(value);
  const isRestored = ['Object', 'Array', 'Map', 'Set'].includes(tag) || ArrayBuffer.isView(value);
  // Compare names instead of prototypes, because under Jest the built-in classes can come from another realm.
  return isRestored && classNameOf(prototype) === tag;
}

function classNameOf(prototype: object): string | undefined {
  const made: unknown = Object.getOwnPropertyDescriptor(prototype, 'constructor')?.value;
  return typeof made === 'function' && typeof made.name === 'string' ? made.name : undefined;
}

function describe(prototype: object): string {
  const name = classNameOf(prototype);
  return name ? `an object of the class ${name}` : 'an object that inherits from another one';
}
