import { Console } from 'node:console';
import { PassThrough } from 'node:stream';
import { expect, test } from 'vitest';
import { loggerOf } from '../src/logger.ts';

test('console gets warnings on stderr, other lines on stdout, and no debug lines', () => {
  const stdout = new PassThrough({ encoding: 'utf8' });
  const stderr = new PassThrough({ encoding: 'utf8' });
  const logger = loggerOf(new Console({ stdout, stderr, colorMode: false }));
  logger.log('debug', 'swim.ping');
  logger.log('info', 'swim.up');
  logger.log('warn', 'swim.down', { name: 'ann' });
  expect([stdout.read(), stderr.read()]).toEqual(['swim.up\n', "swim.down { name: 'ann' }\n"]);
});

test('a logger with a method for each level gets the fields first', () => {
  const lines: unknown[][] = [];
  const method = (level: string) => (fields: object, message: string) => void lines.push([level, fields, message]);
  const given = { debug: method('debug'), info: method('info'), warn: method('warn'), error: method('error') };
  loggerOf(given).log('error', 'storage.failed', { folder: 'data' });
  expect(lines).toEqual([['error', { folder: 'data' }, 'storage.failed']]);
});

test('a logger with a method log stays as it is, also if it has the methods of the levels', () => {
  const given = { log() {}, debug() {}, info() {}, warn() {}, error() {} };
  expect(loggerOf(given)).toBe(given);
});
