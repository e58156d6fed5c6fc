import type { Reporter, SerializedError, TestModule, TestRunEndReason } from 'vitest/node';

const slowFiles = 10;

/**
 * Ends a run with what its reader looks for: the files that take longest, the tests that passed at the second try
 * only, everything that failed, each with its first error, and the plain line that scripts can read,
 * `N passed, N failed`. The exit code is 0 only if that line has no failure.
 * With `GRP_NO_RETRY=1`, a test that needed a second try counts as failed.
 */
export default class ClosingLine implements Reporter {
  onTestRunEnd(modules: readonly TestModule[], errors: readonly SerializedError[], reason?: TestRunEndReason): void {
    const count = { passed: 0, skipped: 0 };
    const failed = errors.map((error) => entry('outside any test', [error]));
    const repeated: string[] = [];
    for (const module of modules) {
      const file = module.relativeModuleId;
      const failedBefore = failed.length;
      failed.push(...errorsOutsideTests(module));
      for (const test of module.children.allTests()) {
        const { state, errors: why } = test.result();
        const name = `${file} > ${test.fullName}`;
        if (state === 'failed') failed.push(entry(name, why));
        else if (state === 'pending') failed.push(entry(name, [{ message: 'It has not ended.' }]));
        else count[state]++;
        if (test.diagnostic()?.flaky === true) repeated.push(entry(name, why));
      }
      if (!module.ok() && failed.length === failedBefore) failed.push(entry(file, []));
    }
    if (process.env['GRP_NO_RETRY']) {
      count.passed -= repeated.length;
      failed.push(...repeated);
    }
    if (failed.length === 0 && (reason === 'failed' || reason === 'interrupted')) {
      failed.push(
        entry('the run', [{ message: reason === 'failed' ? 'See the lines above.' : 'It was interrupted.' }]),
      );
    }
    if (failed.length > 0) process.exitCode ||= 1;
    if (modules.length > slowFiles) section('Slowest files', slowest(modules));
    section('Passed at the second try only', repeated);
    section('Failed', failed);
    const skipped = count.skipped > 0 ? `, ${count.skipped} skipped` : '';
    process.stdout.write(`\n${count.passed} passed, ${failed.length} failed${skipped}\n`);
  }
}

function errorsOutsideTests(module: TestModule): readonly string[] {
  const file = module.relativeModuleId;
  const found = module.errors().length > 0 ? [entry(file, module.errors())] : [];
  for (const suite of module.children.allSuites()) {
    if (suite.errors().length > 0) found.push(entry(`${file} > ${suite.fullName}`, suite.errors()));
  }
  return found;
}

function entry(name: string, errors: readonly { readonly message: string }[] = []): string {
  return `${name}\n  ${errors[0]?.message.split('\n', 1)[0]?.slice(0, 300) ?? 'It names no error.'}`;
}

function section(title: string, lines: readonly string[]): void {
  if (lines.length > 0) process.stdout.write(`\n${title}:\n${lines.join('\n')}\n`);
}

function slowest(modules: readonly TestModule[]): string[] {
  const secondsOf = (module: TestModule): number => module.diagnostic().duration / 1_000;
  return modules
    .toSorted((a, b) => secondsOf(b) - secondsOf(a))
    .slice(0, slowFiles)
    .map((module) => `${secondsOf(module).toFixed(0).padStart(5)} s  ${module.relativeModuleId}`);
}
