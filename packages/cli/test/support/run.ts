import { createRequire, registerHooks } from 'node:module';
import { fileURLToPath } from 'node:url';
import type { Config } from '@oclif/core';
import { vi } from 'vitest';
import type * as Commands from '../../src/commands.ts';
import type * as Exit from '../../src/frame/exit.ts';
import type * as Main from '../../src/main.ts';
import type * as SourceOptions from '../../src/source-options.ts';

// oclif imports the commands itself, past the test runner: it must find the sources of our packages too, and all of the
// command line must be of one instance.
registerHooks({
  resolve: (specifier, context, next) =>
    next(specifier, { ...context, conditions: [...context.conditions, '@grp/source'] }),
});
const native = createRequire(import.meta.url);
const { runCli, sourceOptions } = native('../../src/main.ts') as typeof Main;
const { COMMANDS } = native('../../src/commands.ts') as typeof Commands;
const { isSelfContained } = native('../../src/source-options.ts') as typeof SourceOptions;

export interface Outcome {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
  /** stdout as JSON, one value per line. */
  readonly lines: readonly Record<string, unknown>[];
}

/**
 * To show a failed match, vitest reads all of an object's own fields, even those that are not enumerable. `lines` is
 * therefore on the prototype. Otherwise, output that is not JSON would cause a parse error that hides the difference.
 */
class Printed implements Outcome {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;

  constructor(code: number, stdout: string, stderr: string) {
    this.code = code;
    this.stdout = stdout;
    this.stderr = stderr;
  }

  get lines(): Outcome['lines'] {
    return this.stdout
      .trimEnd()
      .split('\n')
      .map((line) => JSON.parse(line) as Record<string, unknown>);
  }

  /** Vitest assigns to its copy of this object when it shows a difference in the lines. */
  set lines(value) {
    Object.defineProperty(this, 'lines', { value, enumerable: true, writable: true });
  }
}

/** Runs one command line in this process, from sources, and gives what it printed. */
export async function grp(...argv: readonly string[]): Promise<Outcome> {
  const out = capture(process.stdout);
  const err = capture(process.stderr);
  // oclif takes 20 ms to read all commands. As in the built command, give it only one topic if that is enough.
  const words = argv.filter((word) => word !== '--help');
  let code: number;
  try {
    code = await runCli(argv, isSelfContained(words, COMMANDS) ? sourceOptions(argv) : sourceOptions());
  } finally {
    out.restore();
    err.restore();
  }
  return new Printed(code, out.text(), err.text());
}

let loaded: Promise<Config> | undefined;

/** Runs a command that is to fail, and gives its exit code, and the code and text of its error. Several can run at once. */
export async function expectFailure(
  id: string,
  argv: readonly string[],
): Promise<{ code: number; name?: string; text: string }> {
  const { exitCodeOf, toGrpError } = native('../../src/frame/exit.ts') as typeof Exit;
  const { root, pjson } = sourceOptions();
  const options = { root: fileURLToPath(root), pjson, ignoreManifest: true };
  loaded ??= (native('@oclif/core') as { Config: typeof Config }).Config.load(options as never);
  try {
    await (await loaded).runCommand(id, [...argv]);
    return { code: 0, text: '' };
  } catch (thrown) {
    const error = toGrpError(thrown);
    return { code: exitCodeOf(error), name: error.code, text: `${error.message} ${error.hint}` };
  }
}

function capture(stream: NodeJS.WriteStream): { text: () => string; restore: () => void } {
  const chunks: string[] = [];
  const spy = vi.spyOn(stream, 'write').mockImplementation((chunk, encoding?: unknown, callback?: unknown) => {
    chunks.push(typeof chunk === 'string' ? chunk : Buffer.from(chunk).toString('utf8'));
    const done = typeof encoding === 'function' ? encoding : callback;
    if (typeof done === 'function') queueMicrotask(done as () => void);
    return true;
  });
  return { text: () => chunks.join(''), restore: () => spy.mockRestore() };
}
