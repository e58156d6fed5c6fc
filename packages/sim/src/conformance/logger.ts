import type { LogFields, Logger, LogLevel } from '@grp/core';
import {
  check,
  checkEqual,
  runSuite,
  until,
  type Cases,
  type CasesByFeature,
  type Environment,
  type SuiteOptions,
} from './suite.ts';

/** The optional feature of a logger's test environment. `reads` means that it can read the logged lines back. */
export type LoggerFeature = 'reads';

/** One line of a log. */
export interface LoggedLine {
  readonly level: LogLevel;
  readonly event: string;
  readonly fields: LogFields;
}

/** The environment that `open` must return for `loggerConformance`. */
export interface OpenLogger extends Environment {
  readonly logger: Logger;
  /** Returns the lines that have been logged so far. Required for the feature `reads`. */
  readonly lines?: () => readonly LoggedLine[];
}

/** Registers the tests that an implementation of the `Logger` interface must pass, using `options.test`. */
export function loggerConformance(options: SuiteOptions<LoggerFeature, OpenLogger>): void {
  runSuite(options, cases, optionalCases);
}

const levels: readonly LogLevel[] = ['debug', 'info', 'warn', 'error'];

const cases: Cases<OpenLogger> = {
  'takes every level, with and without fields'({ logger }) {
    for (const level of levels) {
      logger.log(level, 'sim.conformance');
      logger.log(level, 'sim.conformance', { name: 'a', count: 1, isOld: false });
    }
  },
  'never throws, whatever it is given'({ logger }) {
    const odd: LogFields[] = [
      { text: '\u0000\u001b[31m\ud800' },
      { number: Number.NaN, infinity: Infinity },
      { long: 'x'.repeat(100_000) },
      { level: 'no level', event: 'no event', time: 0, msg: '' },
      Object.freeze({ frozen: true }),
      Object.fromEntries(Array.from({ length: 1_000 }, (_, index) => [`field${index}`, index])),
    ];
    for (const fields of odd) logger.log('info', 'sim.odd', fields);
    logger.log('info', '', {});
  },
};

const optionalCases: CasesByFeature<LoggerFeature, OpenLogger> = {
  reads: {
    async 'keeps what it was told, in order'(opened) {
      const { logger, lines } = opened;
      check(lines !== undefined, 'the environment reads');
      const before = lines().length;
      for (const [index, level] of levels.entries()) logger.log(level, `sim.event${index}`, { index });
      const mine = (): readonly LoggedLine[] => lines().slice(before);
      await until(opened, () => mine().length >= levels.length, 'each line is kept');
      const logged = levels.map((level, index) => ({ level, event: `sim.event${index}`, index }));
      const kept = mine().map(({ level, event, fields }) => ({ level, event, index: fields['index'] }));
      checkEqual(kept, logged, 'level, event and fields are kept');
    },
  },
};
