// The process of one node of a local cluster, as `grp cluster up` starts it. It does not load oclif (the CLI
// framework), which would triple the time and memory that it needs to start.
//
// Usage: node node-main.js OPTIONS.json EXIT.json
import { readFileSync, writeFileSync } from 'node:fs';
import module from 'node:module';
import type { GrpError } from '@grp/core';
import type { NodeSpec } from './commands/node/run.ts';

(module as { enableCompileCache?(): unknown }).enableCompileCache?.(); // since Node.js 22
process.on('SIGHUP', () => {}); // survive SIGHUP until the node installs its own listener
const [optionsFile = '', exitFile = ''] = process.argv.slice(2);
const spec = JSON.parse(readFileSync(optionsFile, 'utf8')) as NodeSpec;
process.title = `grp node ${spec.options.name ?? ''}`;
let ended: GrpError | undefined;
// Record the exit code and the error in a file, because the command that started this process may be gone by then.
process.on('exit', (code) => {
  writeFileSync(exitFile, `${JSON.stringify({ pid: process.pid, code, error: ended })}\n`);
});
const { guardAgainstHangs } = await import('./frame/hangs.ts');
await guardAgainstHangs(['node', 'start']);
const { runNode } = await import('./commands/node/run.ts');
try {
  const readLogLevel = async () => (JSON.parse(readFileSync(optionsFile, 'utf8')) as NodeSpec).logLevel;
  await runNode(spec, { onReady: () => {}, readLogLevel });
  process.exit(0);
} catch (thrown) {
  const { exitCodeOf, toGrpError } = await import('./frame/exit.ts');
  ended = toGrpError(thrown);
  process.stderr.write(`grp: ${ended.message}\n${ended.hint === undefined ? '' : `  ${ended.hint}\n`}`);
  if (ended.code === 'CLI_INTERNAL') process.stderr.write(`${String((thrown as Error).stack)}\n`);
  process.exit(exitCodeOf(ended));
}
