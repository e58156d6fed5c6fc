// Derives wrong calls from a valid one, and returns a sentence for each that grp handles badly.
import { setImmediate, setTimeout } from 'node:timers/promises';
import { crc32 } from 'node:zlib';
import { GrpError } from '../../../packages/core/src/index.ts';
import { systemErrorCode } from '../../../packages/core/src/system-errors.ts';
import {
  begun,
  eventually,
  methodArgs,
  methodNames,
  open,
  optionNames,
  outcomeOf,
  replaced,
  run,
  textOf,
  valueAt,
  watchProcess,
  type Outcome,
  type Path,
  type Running,
  type Watch,
} from './calls.ts';
import { hasParts, nothing, Scene, type Args, type Subject } from './subject.ts';

/** One call of a function or method, ready to be made. */
interface Trial {
  readonly args: Args;
  call(args: Args): Promise<unknown>;
  /** Uses the handle and its peer. */
  works(): Promise<unknown>;
  /** Why the handle has stopped by itself, if it has. */
  stopped(): unknown;
  end(): Promise<void>;
}

/** A function or a method. */
export interface Site {
  /** Empty for the export itself. */
  readonly method: string;
  prepare(): Promise<Trial>;
}

/** Their defaults are fixed ports and directories, which belong to other programs. So they are never left out. */
const placeNames = new Set([
  'bind',
  'dataDir',
  'http',
  'address',
  'servers',
  'endpoints',
  'tracker',
  'host',
  'port',
  'url',
]);
const endingMethods = new Set([
  'close',
  'stop',
  'leave',
  'destroy',
  'release',
  'revoke',
  'lose',
  'end',
  'abort',
  'commit',
]);
/** Longer than any name, host or path. */
const hugeText = 'x'.repeat(2_000_000);

/**
 * Sweeps the export, and then each method of its handle.
 * @param isSample each valid call is made, but only a quarter of the export's options and of the methods' arguments
 *   get wrong values. Their names decide which, so each run takes the same ones.
 */
export async function sweep(subject: Subject, isSample: boolean): Promise<readonly string[]> {
  const sweeper = new Sweeper(subject, watchProcess(), isSample);
  const gone = await visitSites(subject, (site) => sweeper.site(site));
  return [...(await sweeper.problems()), ...gone.map((name) => `${name}: the handle has no such method`)];
}

/** Visits the export, and then each method of one handle. Returns the methods of the table that the handle lacks. */
export async function visitSites(subject: Subject, visit: (site: Site) => Promise<void>): Promise<readonly string[]> {
  if (subject.isPart !== true) await visit(openingSite(subject));
  if (typeof subject.methods === 'string') return [];
  const shared = { running: await run(subject) };
  const names = methodNames(shared.running.handle);
  const isIterator = Symbol.asyncIterator in Object(shared.running.handle);
  for (const name of isIterator ? [] : names) {
    if (typeof subject.methods?.[name] !== 'string') await visit(methodSite(subject, name, shared));
  }
  await shared.running.scene.end();
  return Object.keys(subject.methods ?? {}).filter((name) => !names.includes(name));
}

function openingSite(subject: Subject): Site {
  return {
    method: '',
    async prepare() {
      const scene = new Scene();
      let handle: unknown;
      let started: Promise<unknown> | undefined;
      let stopped: unknown;
      return {
        args: await subject.args(scene),
        async call(args) {
          handle = scene.own(await open(subject, args));
          const { closed } = Object(handle) as { closed?: unknown };
          if (closed instanceof Promise) void closed.then((error) => (stopped = error));
          return begun(handle);
        },
        async works() {
          started ??= Promise.resolve(subject.start?.(handle, scene));
          const peer = await started.catch((error: unknown) => {
            stopped = error;
            throw error;
          });
          return subject.works?.(handle, peer);
        },
        stopped: () => stopped,
        end: () => scene.end(),
      };
    },
  };
}

function methodSite(subject: Subject, method: string, shared: { running: Running }): Site {
  return {
    method,
    async prepare() {
      const isOwn = subject.beforeStart?.includes(method) === true;
      const running = isOwn ? await run(subject, undefined, false) : shared.running;
      const { handle, peer, scene } = running;
      let result: unknown;
      let hasEnded = false;
      const args = await methodArgs(subject, method, running);
      if ((handle[method]?.length ?? 0) > args.length) {
        throw new Error('The table leaves out an argument.');
      }
      return {
        args,
        async call(given) {
          result = await handle[method]?.(...given);
          hasEnded = endingMethods.has(method) && !isOwn;
          return begun(result);
        },
        works: async () => hasEnded || isOwn || subject.works?.(handle, peer),
        stopped: nothing,
        async end() {
          if (typeof result === 'function') result();
          else await (result as { close?: () => unknown } | undefined)?.close?.();
          if (hasEnded || isOwn) await scene.end();
          if (hasEnded) shared.running = await run(subject);
        },
      };
    },
  };
}

class Sweeper {
  readonly #subject: Subject;
  readonly #watch: Watch;
  readonly #isSample: boolean;
  readonly #problems = new Map<string, string[]>();
  readonly #usedLenience = new Set<string>();

  constructor(subject: Subject, watch: Watch, isSample: boolean) {
    this.#subject = subject;
    this.#isSample = isSample;
    this.#watch = watch;
  }

  async problems(): Promise<readonly string[]> {
    await setImmediate();
    this.#noteEscaped('at the end');
    const lenient = this.#isSample ? [] : Object.keys(this.#subject.lenient ?? {});
    const unused = lenient.filter((place) => !this.#usedLenience.has(place));
    return [
      ...Array.from(this.#problems, ([place, all]) => `${place}: ${all.join(' | ')}`),
      ...unused.map((place) => `${place}: is strict, so remove it from lenient`),
    ];
  }

  async site(site: Site): Promise<void> {
    const name = site.method === '' ? 'the valid call' : site.method;
    const outcome = await outcomeOf(() => this.#valid(site, name));
    if ('error' in outcome) return this.#note(name, textOf(outcome.error));
    for (const [index, valid] of (outcome.value as Args).entries()) await this.#place(site, [String(index)], valid);
    if (site.method === '') return;
    const trial = await site.prepare();
    const after = await outcomeOf(() => trial.works());
    if ('error' in after) this.#note(name, `afterwards: ${textOf(after.error)}`);
  }

  async #valid(site: Site, name: string): Promise<Args> {
    const trial = await site.prepare();
    const warningCount = this.#watch.warnings.length;
    try {
      await trial.call(trial.args);
      await trial.works();
    } finally {
      await trial.end();
    }
    for (const warning of this.#watch.warnings.slice(warningCount)) this.#note(name, `warns: ${warning}`);
    return trial.args;
  }

  /** Tries all mistakes at one place of the arguments, and at the places in it. */
  async #place(site: Site, path: Path, valid: unknown): Promise<void> {
    if (this.#isSample && !isInSample(this.#subject, site, path)) return;
    const refusal = await this.#value(site, path, 'a promise', Promise.resolve(valid), true);
    const wanted = /must be (.*?)(?:, but it is|$)/.exec(refusal)?.[1] ?? '';
    await this.#value(site, path, 'a WeakSet', new WeakSet(), true);
    await this.#value(site, path, 'NaN', NaN, true);
    const isPlace = [path.at(-1), ...(hasParts(valid) ? Object.keys(valid) : [])].some((one) =>
      placeNames.has(one ?? ''),
    );
    if (valid !== undefined && !isPlace) await this.#value(site, path, 'missing', undefined, false);
    if (typeof valid === 'number' || wanted.includes('number')) {
      await this.#value(site, path, 'text', String(typeof valid === 'number' ? valid : 0), false);
      await this.#value(site, path, 'huge', 1e300, false);
    }
    if (typeof valid === 'string' || wanted.includes('string')) await this.#value(site, path, 'huge', hugeText, false);
    if (valid instanceof Uint8Array) {
      await this.#value(site, path, 'text', 'abc', false);
      await this.#value(site, path, 'huge', new Uint8Array(hugeText.length), false);
    }
    if (typeof valid === 'function' || wanted === 'a function') {
      for (const fault of ['throws', 'rejects', 'stays pending'] as const) await this.#callback(site, path, fault);
    }
    if (hasParts(valid) || wanted === 'an object with options') await this.#parts(site, path, valid ?? {});
  }

  async #parts(site: Site, path: Path, valid: object): Promise<void> {
    const names = new Set(Object.keys(valid));
    if (!Array.isArray(valid)) {
      const found = await optionNames(async (change) => {
        const trial = await site.prepare();
        const args = replaced(trial.args, path, change(valueAt(trial.args, path) ?? {}));
        const outcome = await outcomeOf(() => trial.call(args));
        await outcomeOf(() => trial.end());
        return outcome;
      });
      for (const name of found.names) names.add(name);
      if (!found.noticesUnknown && path.length === 1) this.#lax(placeOf(site, path), 'ignores an unknown name');
    }
    for (const name of names) await this.#place(site, [...path, name], valueAt(valid, [name]));
  }

  /**
   * @param isWrong no place may take this value; other values may be accepted if everything still works
   * @returns the text of the refusal
   */
  async #value(site: Site, path: Path, label: string, value: unknown, isWrong: boolean): Promise<string> {
    const place = placeOf(site, path);
    if (this.#subject.skipped?.[`${place} ${label}`] !== undefined) return '';
    const trial = await site.prepare();
    let outcome = await outcomeOf(() => trial.call(replaced(trial.args, path, value)));
    if ('value' in outcome) {
      const after = await outcomeOf(() => trial.works());
      // A program starts some handles with a second call, which may be the one that refuses.
      if ('error' in after && site.method === '' && after.error instanceof GrpError) outcome = after;
      else if ('error' in after) this.#note(place, `${label} breaks it: ${textOf(after.error)}`);
      else if (isWrong) this.#lax(place, `takes ${label}`);
    }
    // The system has the last word on the length of a path.
    if (
      'error' in outcome &&
      !(outcome.error instanceof GrpError) &&
      systemErrorCode(outcome.error) !== 'ENAMETOOLONG'
    ) {
      this.#note(place, `${label} gives ${textOf(outcome.error)}`);
    } else if ('error' in outcome && isWrong && !isUsage(outcome.error)) {
      this.#lax(place, `${label} gives ${textOf(outcome.error)}`);
    }
    await this.#end(trial, place);
    return 'error' in outcome && outcome.error instanceof Error ? outcome.error.message : '';
  }

  async #callback(site: Site, path: Path, fault: 'throws' | 'rejects' | 'stays pending'): Promise<void> {
    const place = placeOf(site, path);
    if (this.#subject.skipped?.[`${place} ${fault}`] !== undefined) return;
    const trial = await site.prepare();
    const valid = (valueAt(trial.args, path) ?? nothing) as (...args: Args) => unknown;
    const mistake = new Error(`the mistake of ${place}`);
    const [called, released] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    const state = { isFaulty: true, wasCalled: false };
    const callback = (...args: Args): unknown => {
      if (!state.isFaulty) return valid(...args);
      state.wasCalled = true;
      called.resolve();
      if (fault === 'throws') throw mistake;
      return fault === 'rejects' ? Promise.reject(mistake) : released.promise.then(() => valid(...args));
    };
    const warningCount = this.#watch.warnings.length;
    let isOpen = site.method !== '';
    const used = outcomeOf(async () => {
      await trial.call(replaced(trial.args, path, callback));
      isOpen = true;
      await trial.works();
    });
    // A call may wait for the promise. But a handle must serve its other calls meanwhile.
    await Promise.race([used, called.promise.then(() => setTimeout(20))]);
    const check = async (when: string): Promise<void> => {
      const after = await outcomeOf(() => trial.works());
      if ('error' in after && trial.stopped() === undefined) {
        this.#note(place, `${fault}, and ${when}: ${textOf(after.error)}`);
      }
    };
    if (fault === 'stays pending' && site.method !== '') await check('meanwhile');
    state.isFaulty = false;
    released.resolve();
    const outcome: Outcome = await used;
    if ('error' in outcome && outcome.error !== mistake && !(outcome.error instanceof GrpError)) {
      this.#note(place, `${fault}, which gives ${textOf(outcome.error)}`);
    }
    const isReported = (): boolean => 'error' in outcome || this.#watch.warnings.length > warningCount;
    if (state.wasCalled && fault !== 'stays pending' && !(await eventually(isReported))) {
      this.#note(place, `${fault} in silence`);
    }
    if (isOpen && state.wasCalled) await check('afterwards');
    await this.#end(trial, place);
  }

  async #end(trial: Trial, place: string): Promise<void> {
    const ended = await outcomeOf(() => trial.end());
    if ('error' in ended) this.#note(place, `closing: ${textOf(ended.error)}`);
    await setImmediate();
    this.#noteEscaped(place);
  }

  #noteEscaped(place: string): void {
    for (const error of this.#watch.escaped.splice(0)) this.#note(place, `ends the process with ${textOf(error)}`);
  }

  #lax(place: string, problem: string): void {
    if (this.#subject.lenient?.[place] === undefined) this.#note(place, problem);
    else this.#usedLenience.add(place);
  }

  #note(place: string, problem: string): void {
    this.#problems.set(place, [...(this.#problems.get(place) ?? []), problem]);
  }
}

function placeOf({ method }: Site, path: Path): string {
  return `${method} ${path.join('.')}`.trim();
}

function isInSample({ name, entry }: Subject, site: Site, path: Path): boolean {
  const isChosenHere = path.length === (site.method === '' ? 2 : 1);
  return !isChosenHere || crc32(`${name ?? entry.name} ${placeOf(site, path)}`) % 4 === 0;
}

function isUsage(error: unknown): boolean {
  return error instanceof GrpError && error.kind === 'usage';
}
