import { expect, test } from 'vitest';
import { COMMANDS } from '../src/commands.ts';
import { hintForForeignFlag, translations } from '../src/frame/exit.ts';

const known = new Set(
  Object.values(COMMANDS).flatMap(({ flags, baseFlags }) => Object.keys({ ...baseFlags, ...flags })),
);

test('every flag that a hint names exists, and each foreign name has one translation', () => {
  for (const { flags } of translations) for (const flag of flags) expect(known).toContain(flag);
  const names = translations.flatMap((one) => one.names);
  expect(names).toHaveLength(new Set(names).size);
});

test('a hint names only a flag that the command has', () => {
  expect(hintForForeignFlag('--port=80', ['bind', 'node'])).toBe('Use --bind HOST:PORT.');
  expect(hintForForeignFlag('--port', ['node', 'json'])).toBe('Use --node HOST:PORT.');
  expect(hintForForeignFlag('--port', ['json'])).toBeUndefined();
  expect(hintForForeignFlag('--DATA_DIRECTORY', ['data-dir'])).toBe('Use --data-dir DIR.');
  expect(hintForForeignFlag('--config-file', ['config'])).toMatch(
    /^This command reads no cluster file\. .* --node HOST\. .* --config FILE\.$/,
  );
});
