// Keeps a log that hangs from stopping a command, and a silent name server from delaying its exit.
import { exitWithoutThreads } from '@grp/core/edge';

/** Others depend on the processes of these commands, so they must not wait for the reader of stderr. */
const servingCommands = /^(?:node[ :]start|job[ :]once|kv[ :](?:lock|elect)|messenger)(?: |$)/;

/**
 * Call this before the command runs. Returns how to undo it. A node prints no results, so its stdout is a log, too. That of
 * other commands waits for its reader.
 */
export async function guardAgainstHangs(argv: readonly string[]): Promise<() => void> {
  if (!process.listeners('exit').includes(leaveLookups)) process.on('exit', leaveLookups);
  const words = argv.slice(0, 2).join(' ');
  if (!servingCommands.test(words)) return () => {};

  const { writeAsLog } = await import('@grp/node/internal');
  const logs = words.startsWith('node') ? [process.stdout, process.stderr] : [process.stderr];
  const restores = logs.map((stream) => writeAsLog(stream));
  return () => restores.forEach((restore) => restore());
}

/** A lookup cannot be cancelled, and Node.js waits for it at the exit: 10 seconds or more if the name server is silent. */
function leaveLookups(code: number): void {
  if (process.getActiveResourcesInfo().includes('GetAddrInfoReqWrap')) exitWithoutThreads(code, leaveLookups);
}
