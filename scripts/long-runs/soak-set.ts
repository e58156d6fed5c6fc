// Runs several soaks in turn, and remembers which have passed with which code.
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';

/** The soaks to run, and how. */
export interface SoakSet {
  readonly names: readonly string[];
  /** The file that keeps the passes. */
  readonly memory: string;
  /** The paths of the files that the result of a soak depends on. */
  inputsOf(name: string): readonly string[];
  /** Returns the exit code. */
  run(name: string): Promise<number>;
  print(line: string): void;
}

/** By name, the digest of the inputs with which a soak has passed. */
type Passes = Record<string, string>;

/** The exit code of a soak that needs root or a program. */
const cannotRun = 3;
const interruptions = [130, 143];

/** Runs each soak that has not passed with today's inputs. Returns 0 only if all have passed. */
export async function runSet(set: SoakSet): Promise<number> {
  const passes = existsSync(set.memory) ? (JSON.parse(readFileSync(set.memory, 'utf8')) as Passes) : {};
  const results: string[] = [];
  let exitCode = 0;
  for (const [index, name] of set.names.entries()) {
    const digest = computeDigest(set.inputsOf(name));
    if (passes[name] === digest) {
      results.push(`${name}: passed earlier with the same code`);
      continue;
    }
    set.print(`\n› ${index + 1}/${set.names.length} ${name}`);
    const startedAt = performance.now();
    const code = await set.run(name);
    if (interruptions.includes(code)) {
      set.print(`\nInterrupted. The same command continues with ${name}.`);
      return code;
    }
    const minutes = ((performance.now() - startedAt) / 60_000).toFixed(1);
    if (code === 0) save(set.memory, Object.assign(passes, { [name]: digest }));
    else exitCode = 8;
    const verdict = code === 0 ? 'passed' : code === cannotRun ? 'COULD NOT RUN here' : `FAILED with code ${code}`;
    results.push(`${name}: ${verdict} (${minutes} min)`);
  }
  set.print(`\n${results.join('\n')}`);
  return exitCode;
}

function computeDigest(files: readonly string[]): string {
  const hash = createHash('sha256').update(process.version);
  for (const file of files.toSorted()) if (existsSync(file)) hash.update(`\0${file}\0`).update(readFileSync(file));
  return hash.digest('hex');
}

function save(file: string, passes: Passes): void {
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(`${file}.new`, `${JSON.stringify(passes, undefined, 2)}\n`);
  renameSync(`${file}.new`, file);
}
