// Runs one command line of grp after the other, for `runGrp`: most of the time of a short command is its start.
import { pathToFileURL } from 'node:url';
import type * as Loader from '../../src/load-command.ts';

const isBuilt = Boolean(process.env['TEST_BUILT']);
const [program = ''] = JSON.parse(process.env['TEST_GRP'] ?? '[]') as readonly string[];
const root = new URL('..', pathToFileURL(program));
const { runCli, sourceOptions } = isBuilt
  ? await ((await import(new URL('dist/load-command.js', root).href)) as typeof Loader).loadCommand()
  : await import('../../src/main.ts');

process.on('message', async (argv: readonly string[]) => {
  const [stdout, stderr] = [capture(process.stdout), capture(process.stderr)];
  const code = await runCli(argv, isBuilt ? { root } : sourceOptions(argv));
  process.send?.({ code, stdout: stdout(), stderr: stderr() });
});

process.on('disconnect', () => process.exit());

/** Keeps what is written from now on. The result returns it, and ends this. */
function capture(stream: NodeJS.WriteStream): () => string {
  let text = '';
  stream.write = (chunk: string | Uint8Array, ...rest: readonly unknown[]) => {
    text += typeof chunk === 'string' ? chunk : Buffer.from(chunk).toString();
    const done = rest.at(-1);
    if (typeof done === 'function') queueMicrotask(done as () => void);
    return true;
  };
  return () => {
    Reflect.deleteProperty(stream, 'write'); // that of its class is back
    return text;
  };
}
