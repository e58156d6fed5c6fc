// Finds the parts of a state that JSON writes without an error, but returns in another shape. In a command, they do no
// harm: all servers get the same copy. In a state, a server that has restored a snapshot differs from the others.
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

/** The search for an object in two places remembers at most so many objects. */
export const rememberedMax = 32_768;

/** The search in one state. Each `in…` method describes a change, unless one of its kind is known already. */
export class StateChanges {
  readonly #wanted = new Set(changeKinds.filter((kind) => !warned.has(advice[kind])));
  readonly #found: { readonly kind: Kind; readonly value: string }[] = [];
  #stoppedFor: Kind | undefined;
  #remembered = new Set<object>();
  #stride = 1;
  #count = 0;

  /** For an object whose content is written. */
  inObject(value: object): string | undefined {
    if (this.#wanted.has('shared') && this.#isRepeated(value)) {
      return this.#stop('shared', 'an object that is also in another place');
    }
    if (!this.#wanted.has('prototype') || keepsPrototype(value)) return undefined;
    return this.#stop('prototype', describe(value));
  }

  /** For an object with `toJSON`. If the program has written that method, it has chosen the other shape. */
  inConverted(value: object): string | undefined {
    if (!this.#wanted.has('prototype')) return undefined;
    const isBuiltIn = ArrayBuffer.isView(value) || ['Date', 'URL'].includes(tagOf(value));
    return isBuiltIn ? this.#stop('prototype', describe(value)) : undefined;
  }

  inMissingItem(): string | undefined {
    return this.#wanted.has('hole') ? this.#stop('hole', 'a hole or undefined in an array') : undefined;
  }

  /**
   * Call it when the walk has stopped, before it begins again. Returns whether this search has stopped it.
   * @param value the place and the description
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

  /** Call it only for an accepted state: a cycle also looks like an object in two places. */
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
   * Invariant: of the objects so far, one in `#stride` is remembered. So in a state with a million objects, the search finds
   * an index over 100 neighbouring records wherever they are, but it can miss a single shared object.
   */
  #isRepeated(value: object): boolean {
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

function keepsPrototype(value: object): boolean {
  const prototype = Object.getPrototypeOf(value) as object | null;
  if (prototype === Object.prototype || prototype === Array.prototype) return true;
  if (prototype === null) return false;

  const tag = tagOf(value);
  if (tag === 'Object' && Object.keys(value).length === 0) return true; // VALUE_EMPTY warns of an empty instance
  const isRestored = ['Object', 'Array', 'Map', 'Set'].includes(tag) || ArrayBuffer.isView(value);
  // By name, because under Jest, the built-in classes can be those of another realm.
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
