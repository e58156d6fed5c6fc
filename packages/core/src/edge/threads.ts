// Helpers for grp's own worker threads: which Node.js flags they inherit, and how to exit while a thread is stuck.

/** Matches one word of `NODE_OPTIONS`, which may contain spaces inside double quotes. */
const word = /(?:"(?:\\.|[^"\\])*"|[^\s"])+/g;

/** The flags that say how modules are found, and which warnings are shown. */
const moduleFlags = /^(?:--conditions|-C|--disable-warning|--no-warnings|--preserve-symlinks)$/;
/** The flags in `NODE_OPTIONS` that affect grp's code and that Node.js allows to be set per thread. */
const threadFlags = [
  moduleFlags,
  /^--(?:no-)?(?:deprecation|redirect-warnings|enable-source-maps|(?:experimental-)?(?:loader|strip-types))$/,
  /^--(?:no-)?(?:dns-result-order|network-family-autoselection[a-z-]*|tls-m(?:in|ax)-v1\.\d|max-http-header-size)$/,
  /^--(?:max-(?:old|semi)-space-size|(?:experimental-)?permission|allow-(?:fs-read|fs-write|worker|net))$/,
];
const preloadFlags = /^(?:--require|-r|--import)$/;

/**
 * Returns the options for a `Worker` that runs only grp's code. The worker inherits only the command-line flags
 * that match `moduleFlags`. Other flags, such as `--inspect`, are meant for the application. So are preloaded modules,
 * which might open a port or trace every socket.
 *
 * Preloaded modules can also come from `NODE_OPTIONS`, but removing just those is not possible. Node.js refuses a
 * process-wide flag, such as `--use-openssl-ca`, unless the thread's `NODE_OPTIONS` is identical to its parent's. So
 * the variable is either left unchanged, or reduced to `threadFlags` if it preloads a module.
 */
export function ownThreadOptions(): { execArgv: string[]; env: Record<string, string | undefined> } {
  const { execArgv, env, versions } = globalThis.process;
  const text = env['NODE_OPTIONS'] ?? '';
  const given = text.match(word) ?? [];
  // Yarn's Plug'n'Play resolves modules through a preloaded module, so the worker needs the preloads too.
  const staysWhole = versions['pnp'] !== undefined || selectFlags(given, [preloadFlags]).length === 0;

  return {
    execArgv: selectFlags(execArgv, [moduleFlags]),
    env: { ...env, NODE_OPTIONS: staysWhole ? text : selectFlags(given, threadFlags).join(' ') },
  };
}

/** Returns the words that are flags with these names, or values of such flags (`--flag=value` or `--flag value`). */
function selectFlags(words: readonly string[], names: readonly RegExp[]): string[] {
  const plain = words.map((one) => one.replaceAll('"', '').replaceAll('_', '-'));
  return words.filter((_, at) => {
    const flag = plain[at]?.startsWith('-') === true ? plain[at].split('=', 1)[0] : plain[at - 1];
    return names.some((name) => name.test(flag ?? ''));
  });
}

/**
 * Exits the process even if a thread is stuck in a system call. Call it from a listener for the `exit` event. A normal
 * exit would wait for the thread, so this uses `execve` to replace the process with a program that just exits with the
 * right code. That is not possible before Node.js 22.15 or on Windows, and is not attempted under the permission model.
 * @param listener the `exit` listener that makes this call. The listeners after it are run here first, because Node.js
 *   will not get to them.
 * @param otherwise what to do if the process cannot be replaced: `return` to the caller, or `kill` the process with
 *   SIGKILL, which loses the exit code
 */
export function exitWithoutThreads(
  code: number,
  listener: (code: number) => void,
  otherwise: 'return' | 'kill' = 'return',
): void {
  const { process } = globalThis;
  const { execve } = process as { execve?: (file: string, argv: readonly string[], env: object) => never };
  const canReplace = execve !== undefined && process.platform !== 'win32' && !Object.hasOwn(process, 'permission');
  if (!canReplace && otherwise === 'return') return;

  const listeners = process.listeners('exit');
  for (const later of listeners.slice(listeners.indexOf(listener) + 1)) later(code);

  if (canReplace) {
    const status = Number(process.exitCode ?? code) & 255;
    const hasShell = process.getBuiltinModule('node:fs').existsSync('/bin/sh');
    if (hasShell) execve('/bin/sh', ['sh', '-c', `exit ${status}`], {});
    execve(process.execPath, ['node', '-e', `process.exit(${status})`], {});
  }
  process.kill(process.pid, 'SIGKILL');
}
