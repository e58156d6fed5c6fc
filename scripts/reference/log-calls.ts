// Finds the warnings and errors that the packages log, for the page of log events and its test.
//
// It reads the calls of `log` and of the helpers that log for their callers. A name that is computed at run time must
// be listed in `computed`. Otherwise, its source text is returned as the event, which has no entry and fails the test.
import { basename } from 'node:path';
import { TypeScript as ts } from 'typedoc';
import { find, parsed, sources } from './sources.ts';

type Logged = readonly [event: string, level: string];

/** The functions that log, with the position of the event argument. Without a level, the first argument gives it. */
const loggers = new Map<string, readonly [position: number, level?: string]>([
  ['log', [1]],
  ['#log', [1]],
  ['pass', [1]],
  ['reporterOf', [1, 'error']],
  ['warnThrough', [1, 'warn']],
  ['Stalls', [2, 'warn']],
  ['newWatcher', [0, 'warn']],
]);

/** The events behind each computed name, by file name and source text. */
const computed: Readonly<Record<string, readonly string[]>> = {
  'joiner.ts `${logPrefix}.join-failed`': ['node.join-failed', 'swim.join-failed'],
  'reporter.ts `job.${state}`': ['job.failing'],
  'client.ts `tracker-client.${event.type}`': ['tracker-client.lost'],
  // These calls pass on an event that is found where it originates.
  'client-store.ts `${prefix}.${event}`': [],
  'failover-log.ts `${this.#prefix}.${event}`': [],
  'group.ts effect.event': [],
  'server.ts effect.event': [],
  'stalls.ts this.#event': [],
  'cluster.ts event': [],
  'guard.ts event': [],
  'history.ts event': [],
  'open-server.ts event': [],
  'option-names.ts event': [],
  'program-advice.ts event': [],
  'record.ts event': [],
  'reporter.ts event': [],
  'sealing.ts event': [],
  'stalls.ts event': [],
  // The conformance suite for loggers writes these sample lines to the logger under test.
  'logger.ts `sim.event${index}`': [],
  'logger.ts sim.conformance': [],
};

/** Matches each file in which `inCalls` or `inObjects` can find something. Parsing the others would take seconds. */
const mayLog = new RegExp(`(?:${[...loggers.keys()].join('|')}|#warn)(?:\\?\\.)?[(<]|event: '|': '(?:warn|error)'`);

/** The levels of each event that is logged as a warning or an error, sorted by name. */
export function loggedEvents(): ReadonlyMap<string, readonly string[]> {
  const logged = parsed(mayLog).flatMap(({ path, tree }) =>
    [...inCalls(tree), ...inObjects(tree)].flatMap(([name, level]) =>
      (computed[`${basename(path)} ${name}`] ?? withClientPrefixes(name)).map((event): Logged => [event, level]),
    ),
  );
  const events = [...new Set(logged.map(([event]) => event))].toSorted();
  const levelsOf = (event: string): readonly string[] =>
    ['warn', 'error'].filter((level) => logged.some((one) => one[0] === event && one[1] === level));
  return new Map(events.map((event) => [event, levelsOf(event)]));
}

function inCalls(tree: ts.SourceFile): readonly Logged[] {
  return find(tree, ts.isCallOrNewExpression).flatMap(({ expression, arguments: args }) => {
    const callee = (ts.isPropertyAccessExpression(expression) ? expression.name : expression).getText();
    const [first, second] = args ?? [];
    if (first === undefined) return [];
    if (callee === 'reporterOf' && second === undefined) return [['callback-failed', 'error']];
    // Some classes have a `#warn(error)` with a fixed event, which is found inside that method.
    const [position, level] = callee === '#warn' && second !== undefined ? [0, 'warn'] : (loggers.get(callee) ?? []);
    const event = position === undefined ? undefined : args?.[position];
    if (event === undefined) return [];
    // Unrelated functions are also named `pass` and `#log`. Their first argument is not a level.
    if (['pass', '#log'].includes(callee) && !/'(?:warn|error)'|level/i.test(first.getText())) return [];
    const name = ts.isStringLiteralLike(event) ? event.text : event.getText();
    return (level === undefined ? levelsIn(first) : [level]).map((one): Logged => [name, one]);
  });
}

/** Finds `{ event: 'log.dropped' }`, and tables of levels such as `{ 'gms.slow-member': 'warn' }`. */
function inObjects(tree: ts.SourceFile): readonly Logged[] {
  return find(tree, ts.isPropertyAssignment).flatMap((property): readonly Logged[] => {
    const pattern = /^(?:event: '([\w-]+\.[\w-]+)'|'([\w-]+\.[\w-]+)': '(warn|error)')$/;
    const [, named, key, level = 'warn'] = pattern.exec(property.getText()) ?? [];
    const event = named ?? key;
    return event === undefined ? [] : [[event, level]];
  });
}

/** Which of `warn` and `error` an expression can be. A level in a variable is assumed to be `warn`. */
function levelsIn(node: ts.Expression): readonly string[] {
  if (ts.isConditionalExpression(node)) return [...levelsIn(node.whenTrue), ...levelsIn(node.whenFalse)];
  return ts.isStringLiteralLike(node) ? ['warn', 'error'].filter((level) => level === node.text) : ['warn'];
}

/** The clients share the events `client-…`, and each adds the prefix that it passes to `FailoverLog`. */
function withClientPrefixes(name: string): readonly string[] {
  if (!name.startsWith('client-')) return [name];
  const calls = sources.flatMap(({ text }) => [...text.matchAll(/new FailoverLog\([^)]*'(\w+)'/g)]);
  return calls.map(([, prefix]) => `${prefix}.${name}`);
}
