// Builds what `get` returns to the program.
import type { Readable } from 'node:stream';
import { GrpError, type Report } from '@grp/core';
import { callbackError } from '@grp/core/internal';
import type { GetFound } from './get-run.ts';
import type { FileStream } from './options.ts';

/**
 * Settles when the stream has closed. It must not add an `error` listener, which `fileStreamOf` would mistake for one
 * of the program's.
 */
export function outcomeOf(stream: Readable): Promise<void> {
  return new Promise((resolve, reject) =>
    stream.once('close', () => (stream.errored ? reject(stream.errored) : resolve())),
  );
}

/**
 * Builds the result of `get`. Node.js would end the process on an unhandled stream error, so this adds a listener. The
 * error goes to `report`, unless the program has its own listener or learns of the error from `found`.
 */
export function fileStreamOf(run: FileStream & { readonly isFound: boolean }, report: Report): FileStream {
  const { stream } = run;
  let found: Promise<GetFound> | undefined;
  stream.on('error', (cause) => {
    const isSeenByProgram = stream.listenerCount('error') > 1 || (found !== undefined && !run.isFound);
    if (!isSeenByProgram) report(cause instanceof GrpError ? cause : callbackError('The stream of a get', cause));
  });
  return {
    stream,
    get found() {
      if (found === undefined) {
        found = run.found.then((what) => ({
          ...what,
          manifest: { ...what.manifest, holders: [...what.manifest.holders] },
        }));
        found.catch(() => {});
      }
      return found;
    },
  };
}
