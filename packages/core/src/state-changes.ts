// Warns about parts of a state machine's state that JSON writes without an error, but that come back in a different
// shape. This file calls such a difference a "change". There are three kinds:
// - `shared`: an object that is referenced from two places comes back as two separate objects.
// - `hole`: a hole or `undefined` in an array comes back as `null`.
// - `prototype`: an instance of a class comes back as plain data.
//
// In a command, such changes are harmless, because all servers decode the same bytes. In a snapshot, they make a server
// that has restored it differ from the servers that still have the original objects.
//
// `checkedLevel` in values.ts walks the state, and calls the `in…` methods of `StateChanges`. When one of them finds a
// change, the walk stops, passes the location to `noteStop`, and starts again. Each kind is reported only once.
import { tagOf } from './edge/checks.ts';
import { edgeError } from './edge/errors.ts';
import { isFirstWarning, warn, warned } from './edge/guard.ts';

const advice = {
  shared:
    'Each place gets its own copy. Store the object once and its key elsewhere, or freeze it if it never changes.',
  hole: 'JSON writes null there. Use null, or a Map.',
  prototype: 'JSON keeps no prototypes. Save plain data, and rebuild such objects in restore.',
} as const;
type Kind = keyof typeof advice;
const changeKinds = Object.keys(advice) as readonly Kind[];

/** The search for shared objects remembers at most this many objects, to limit its memory. */
export const rememberedMax = 32_768;

/**
 * Collects the changes in one state. Each `in…` method returns the description of a change, or undefined if there is
 * none or its kind has already been found.
 */
export class StateChanges {
  /** The kinds still to look for: those that have neither been found in this state nor been warned about before. */
  readonly #wanted = new Set(changeKinds.filter((kind) => !warned.has(advice[kind])));
  readonly #found: { readonly kind: Kind; readonly value: string }[] = [];
  /** The kind of change that has stopped the current walk. */
  #stoppedFor: Kind | undefined;
  #remembered = new Set<object>();
  #stride = 1;
  #count = 0;

  /** Checks an object whose fields or items are about to be walked. */
  inObject(value: object): string | undefined {
    if (this.#wanted.has('shared') && this.#visitAndDetectRepeat(value)) {
      return this.#stop('shared', 'an object that is also in another place');
    }
    if (!this.#wanted.has('prototype') || keepsPrototype(value)) return undefined;
    return this.#stop('prototype', describe(value));
  }

  /**
   * Checks an object that has `toJSON`. Only built-in classes such as `Date` and `Buffer` are reported. A program that
   * defines its own `toJSON` has chosen the different shape deliberately.
   */
  inConverted(value: object): string | undefined {
    if (!this.#wanted.has('prototype')) return undefined;
    const isBuiltIn = ArrayBuffer.isView(value) || ['Date', 'URL'].includes(tagOf(value));
    return isBuiltIn ? this.#stop('prototype', describe(value)) : undefined;
  }

  /** Called for a hole or `undefined` in an array. */
  inMissingItem(): string | undefined {
    return this.#wanted.has('hole') ? this.#stop('hole', 'a hole or undefined in an array') : undefined;
  }

  /**
   * Call this when the walk has stopped, before restarting it. Returns whether one of the `in…` methods stopped it.
   * @param value the path and the description of the value at which it stopped
   */
  noteStop(value: string): boolean {
    const kind = this.#stoppedFor;
    if (kind !== undefined) this.#found.push({ kind, value });
    this.#stoppedFor = undefined;
    this.#remembered.clear();
    this.#stride = 1;
    this.#count = 0;
    return kind !== undefined;
  }

  /**
   * Emits the warnings. Call this only if the state has passed the check, because a cycle, which is an error, also
   * looks like a shared object.
   */
  warn(): void {
    for (const { kind, value } of this.#found) {
      if (isFirstWarning(advice[kind])) warn(edgeError('VALUE_CHANGED', { context: { value } }), advice[kind]);
    }
  }

  #stop(kind: Kind, description: string): string {
    this.#wanted.delete(kind);
    this.#stoppedFor = kind;
    return description;
  }

  /**
   * Records a visit to the object, and returns whether it was seen before. Frozen objects may be shared.
   *
   * Only every `#stride`-th object is remembered, and the stride doubles whenever the set is full. In a state with a
   * million objects, the search can therefore miss a single shared object. But it still finds an index that refers to
   * 100 consecutive records, wherever they are.
   */
  #visitAndDetectRepeat(value: object): boolean {
    if (this.#remembered.has(value)) return !Object.isFrozen(value);
    if (this.#remembered.size === rememberedMax) {
      this.#remembered = new Set([...this.#remembered].filter((_, at) => at % 2 === 0));
      this.#stride *= 2;
    }
    if (this.#count % this.#stride === 0) this.#remembered.add(value);
    this.#count++;
    return false;
  }
}

/** Whether the object will have the same prototype after a restore, or for another reason needs no warning here. */
function keepsPrototype(value: object): boolean {
  const prototype = Object.getPrototypeOf(value) as object | null;
  if (prototype === Object.prototype || prototype === Array.prototype) return true;
  if (prototype === null) return false;

  const tag = tagOf(value);
  // An instance without fields gets the warning VALUE_EMPTY from values.ts instead.
  if (tag === 'Object' && Object.keys(value).length === 0) return true;
  const isRestored = ['Object', 'Array', 'Map', 'Set'].includes(tag) || ArrayBuffer.isView(value);
  // Compare names instead of prototypes, because under Jest the built-in classes can come from another realm.
  return isRestored && classNameOf(prototype) === tag;
}

function classNameOf(prototype: object): string | undefined {
  const made: unknown = Object.getOwnPropertyDescriptor(prototype, 'constructor')?.value;
  return typeof made === 'function' && typeof made.name === 'string' ? made.name : undefined;
}

function describe(value: object): string {
  const prototype = Object.getPrototypeOf(value) as object | null;
  if (prototype === null) return 'an object without a prototype';
  const name = classNameOf(prototype);
  return name ? `an object of the class ${name}` : 'an object that inherits from another one';
}
