// Prevents two kinds of hang: a long-running command that blocks because nobody reads its log, and an exit that is
// delayed by a DNS server that does not respond.
import { exitWithoutThreads } from '@grp/core/internal';

/** Other processes depend on these commands staying responsive, so their writes to stderr must not block. */
const servingCommands = /^(?:node[ :]start|job[ :]once|kv[ :](?:lock|elect)|messenger)(?: |$)/;

/**
 * Installs both protections. Call it before the command runs. Returns a function that restores the output streams.
 *
 * A node prints no results, so its stdout is treated as a log too. The stdout of other commands still waits for its
 * reader.
 */
export async function guardAgainstHangs(argv: readonly string[]): Promise<() => void> {
  if (!process.listeners('exit').includes(exitDespiteLookups)) process.on('exit', exitDespiteLookups);
  const words = argv.slice(0, 2).join(' ');
  if (!servingCommands.test(words)) return () => {};

  const { writeAsLog } = await import('@grp/node/internal');
  const logs = words.startsWith('node') ? [process.stdout, process.stderr] : [process.stderr];
  const restores = logs.map((stream) => writeAsLog(stream));
  return () => restores.forEach((restore) => restore());
}

/**
 * An `exit` listener that avoids waiting for a DNS lookup in flight. A lookup cannot be cancelled, and Node.js would
 * wait for it before exiting, which takes 10 seconds or more if the server does not respond.
 */
function exitDespiteLookups(code: number): void {
  if (process.getActiveResourcesInfo().includes('GetAddrInfoReqWrap')) exitWithoutThreads(code, exitDespiteLookups);
}
