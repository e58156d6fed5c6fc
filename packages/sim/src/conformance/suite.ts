// The harness that the conformance suites in this directory share. A suite is a set of test cases for one interface of
// @grp/core, such as `Disk`. Running the same cases against the real and the simulated implementation shows that the
// simulator behaves like the real thing.
//
// The caller supplies its test runner's `test` function, and an `open` function that creates an "environment": the
// implementation under test, plus whatever the cases need around it. The cases receive it as `opened`. They wait only
// through `pass` and `until`, so they work in both real and virtual time. They use the assertions in this file, so they
// work with any test runner.
import { systemClock } from '@grp/core';

/** The function that registers a test. The `test` functions of vitest, jest and `node:test` all fit. */
export interface TestFunction {
  (name: string, body: () => Promise<void> | void): unknown;
  /** Skips a case that the implementation does not support, so that the report shows it. */
  readonly skip?: (name: string, body: () => Promise<void> | void) => unknown;
}

/**
 * Says which optional features an implementation has. The value is `true`, or the reason why the feature is missing,
 * which is printed with the skipped cases. A feature that is not listed is tested, unless it is a `StreamsExtra`.
 */
export type Supports<Feature extends string> = Readonly<Partial<Record<Feature, true | string>>>;

/** Tells a conformance suite what to test, and with which test runner. */
export interface SuiteOptions<Feature extends string, Opened extends Environment> {
  /** The implementation's name, with which the title of each case begins. */
  readonly name: string;
  readonly test: TestFunction;
  readonly supports?: Supports<Feature>;
  /** Creates a fresh environment. It is called at the start of each case. */
  readonly open: () => Promise<Opened> | Opened;
}

/** What `open` returns for one test case. Each suite extends it with the implementation under test. */
export interface Environment {
  /** Advances virtual time by `ms`. Omit it to make the suite wait in real time. */
  readonly run?: (ms: number) => Promise<void> | void;
  /** Releases the environment after the case, whether it passed or failed. */
  close(): Promise<void> | void;
}

/** The test cases of a suite, by title. A case fails by throwing. */
export type Cases<Opened> = Readonly<Record<string, (opened: Opened) => Promise<void> | void>>;

/** Cases for features that an implementation may lack. */
export type CasesByFeature<Feature extends string, Opened> = Readonly<Record<Feature, Cases<Opened>>>;

/**
 * Registers each case with the test runner. The cases of an unsupported feature are skipped, or registered as empty
 * tests if the runner has no `skip`.
 */
export function runSuite<Feature extends string, Opened extends Environment>(
  { name, test, supports, open }: SuiteOptions<Feature, Opened>,
  cases: Cases<Opened>,
  optionalCases: CasesByFeature<Feature, Opened>,
): void {
  const optional = Object.entries<Cases<Opened>>(optionalCases).flatMap(([feature, featureCases]) =>
    Object.entries(featureCases).map((entry) => [...entry, supports?.[feature as Feature] ?? true] as const),
  );
  for (const [title, body, support = true] of [...Object.entries(cases), ...optional]) {
    const run = async (): Promise<void> => {
      const opened = await open();
      try {
        await body(opened);
      } finally {
        await opened.close();
      }
    };
    if (support === true) test(`${name}: ${title}`, run);
    else if (test.skip === undefined) test(`${name}: ${title} (not claimed: ${support})`, () => {});
    else test.skip(`${name}: ${title} (not claimed: ${support})`, run);
  }
}

/** Thrown by a conformance test when the implementation violates a guarantee of its interface. */
export class ConformanceError extends Error {
  override readonly name = 'ConformanceError';
}

/** Fails the case unless the condition holds. `guarantee` describes the expected behaviour, and becomes the message. */
export function check(condition: boolean, guarantee: string): asserts condition {
  if (!condition) throw new ConformanceError(guarantee);
}

/** Fails the case unless both values have the same JSON text. */
export function checkEqual(actual: unknown, expected: unknown, guarantee: string): void {
  const shown = JSON.stringify(actual);
  const wanted = JSON.stringify(expected);
  check(shown === wanted, `${guarantee}: expected ${wanted}, got ${shown}`);
}

export function checkBytes(actual: Uint8Array, expected: Uint8Array, guarantee: string): void {
  check(actual.length === expected.length, `${guarantee}: expected ${expected.length} bytes, got ${actual.length}`);
  const at = actual.findIndex((byte, index) => byte !== expected[index]);
  check(at === -1, `${guarantee}: byte ${at} is ${actual[at]} instead of ${expected[at]}`);
}

/** Lets `ms` pass, in virtual time if the environment has a `run` function, and otherwise in real time. */
export async function pass({ run }: Pick<Environment, 'run'>, ms: number): Promise<void> {
  if (run !== undefined) return run(ms);
  const clock = systemClock();
  await new Promise<void>((resolve) => clock.wakeAt(clock.now() + ms, resolve));
}

/**
 * Polls until the condition is true. Fails the case with the message `guarantee` if that takes more than `withinMs`.
 */
export async function until(
  environment: Pick<Environment, 'run'>,
  condition: () => boolean,
  guarantee: string,
  withinMs = 3_000,
): Promise<void> {
  const stepMs = 5;
  for (let waitedMs = 0; !condition(); waitedMs += stepMs) {
    check(waitedMs < withinMs, `${guarantee} (waited ${withinMs} ms)`);
    await pass(environment, stepMs);
  }
}

/** Returns pseudo-random bytes seeded by `salt`, so that a comparison reveals lost, duplicated or mixed-up data. */
export function pattern(lengthBytes: number, salt: number): Uint8Array {
  const bytes = new Uint8Array(lengthBytes);
  let state = (salt * 2_654_435_761 + 1) >>> 0;
  for (let index = 0; index < lengthBytes; index++) {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0;
    bytes[index] = state >>> 24;
  }
  return bytes;
}
