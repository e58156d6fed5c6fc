// Derives unusual but correct calls from a valid one.
import { createContext, runInContext } from 'node:vm';
import { outcomeOf, textOf } from './calls.ts';
import { hasParts, wait, type Args, type Subject } from './subject.ts';
import { visitSites, type Site } from './sweep.ts';

const isOptions = (value: unknown): value is Record<string, unknown> => hasParts(value) && !Array.isArray(value);

/** The one object of settings of a program: an instance with getters, and with fields for other purposes. */
function asSettings(options: Record<string, unknown>): object {
  class Settings {
    readonly apiKey = 'for the mail service';
    readonly mailHost = 'mail.example';
    get database(): never {
      throw new Error('DATABASE_URL is not set');
    }
  }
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
const forms: Readonly<Record<string, (args: Args, site: Site) => Args>> = {
  settings: (args) => args.map((one) => (isOptions(one) ? asSettings(one) : one)),
  spread: (args) => args.map((one) => (isOptions(one) ? { ...one, apiKey: 'for the mail service' } : one)),
  foreign: (args) => args.map(asForeign),
  // As in `.catch(swim.leave)`.
  error(args, { method }) {
    const last = args.at(-1);
    const hasNoOptions = method !== '' && (last === wait || (isOptions(last) && Object.keys(last).length === 0));
    return hasNoOptions ? [...args.slice(0, -1), new Error('Another call has failed.')] : args;
  },
};

/** A table may wait for an event that a release does not have. */
const releaseLimitsMs = { call: 2_000, subject: 8_000 };

/** A call, such as `put settings`, with its error. Undefined: it works. */
export type Results = ReadonlyMap<string, string | undefined>;

/**
 * Makes each call of the subject in each form.
 * @param isRelease the tables may not fit the code. So only the call itself counts, and only if the valid one works.
 */
export async function callUnusually(subject: Subject, isRelease: boolean): Promise<Results> {
  const results = new Map<string, string | undefined>();
  const attempt = async (site: Site, change: (args: Args) => Args): Promise<string | undefined> => {
    const outcome = await outcomeOf(
      async () => {
        const trial = await site.prepare();
        try {
          await trial.call(change(trial.args));
          if (!isRelease) await trial.works();
        } finally {
          await trial.end();
        }
      },
      isRelease ? releaseLimitsMs.call : undefined,
    );
    return 'error' in outcome ? textOf(outcome.error) : undefined;
  };
  const visiting = visitSites(subject, async (site) => {
    let valid: Args = [];
    if ((await attempt(site, (args) => (valid = args))) !== undefined && isRelease) return;
    for (const [name, form] of Object.entries(forms)) {
      if (form(valid, site).some((one, at) => one !== valid[at])) {
        results.set(`${site.method} ${name}`.trim(), await attempt(site, (args) => form(args, site)));
      }
    }
  });
  await (isRelease ? outcomeOf(() => visiting, releaseLimitsMs.subject) : visiting);
  return results;
}
