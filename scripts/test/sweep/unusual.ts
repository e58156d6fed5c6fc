// Derives unusual but correct calls from a valid one.
import { createContext, runInContext } from 'node:vm';
import { outcomeOf, textOf } from './calls.ts';
import { hasParts, type Args, type Subject } from './subject.ts';
import { visitSites, type Site } from './sweep.ts';

const isOptions = (value: unknown): value is Record<string, unknown> => hasParts(value) && !Array.isArray(value);

/** The options as an instance of a class with getters. */
function asSettings(options: Record<string, unknown>): object {
  // oxlint-disable-next-line typescript/no-extraneous-class -- its getters are added below
  class Settings {}
  for (const [name, value] of Object.entries(options)) {
    Object.defineProperty(Settings.prototype, name, { get: () => value });
  }
  return new Settings();
}

const realm = runInContext('({ Object, Array, Uint8Array })', createContext()) as typeof globalThis;

/** A frozen copy from another realm, as under Jest. Bytes are a view into a larger buffer. */
function asForeign(value: unknown): unknown {
  if (value instanceof Uint8Array) return realm.Uint8Array.from([0xff, ...value, 0xff]).subarray(1, -1);
  if (!hasParts(value)) return value;
  if (Array.isArray(value)) return Object.freeze(realm.Array.from(value, asForeign));
  return Object.freeze(realm.Object.fromEntries(Object.entries(value).map(([name, one]) => [name, asForeign(one)])));
}

/** Each returns the arguments of a valid call in another form. */
const forms: Readonly<Record<string, (args: Args) => Args>> = {
  settings: (args) => args.map((one) => (isOptions(one) ? asSettings(one) : one)),
  foreign: (args) => args.map(asForeign),
};

/** Makes each call of the subject in each form. Returns a line for each call that fails, such as `put settings: …`. */
export async function callUnusually(subject: Subject): Promise<readonly string[]> {
  const failures: string[] = [];
  const attempt = async (site: Site, form: string, change: (args: Args) => Args): Promise<void> => {
    const outcome = await outcomeOf(async () => {
      const trial = await site.prepare();
      try {
        await trial.call(change(trial.args));
        await trial.works();
      } finally {
        await trial.end();
      }
    });
    if ('error' in outcome) failures.push(`${site.method} ${form}: ${textOf(outcome.error)}`);
  };
  await visitSites(subject, async (site) => {
    let valid: Args = [];
    await attempt(site, 'valid', (args) => (valid = args));
    for (const [name, form] of Object.entries(forms)) {
      if (form(valid).some((one, at) => one !== valid[at])) await attempt(site, name, form);
    }
  });
  return failures;
}
