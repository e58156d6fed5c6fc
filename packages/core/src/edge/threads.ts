// What the worker threads of grp have in common.

/** A word of `NODE_OPTIONS`. */
const word = /(?:"(?:\\.|[^"\\])*"|[^\s"])+/g;

/** The flags that say how modules are found, and which warnings are shown. */
const moduleFlags = /^(?:--conditions|-C|--disable-warning|--no-warnings|--preserve-symlinks)$/;
/** Further flags of `NODE_OPTIONS` that matter to the code of grp, and that each thread may have for itself. */
const threadFlags = [
  moduleFlags,
  /^--(?:no-)?(?:deprecation|redirect-warnings|enable-source-maps|(?:experimental-)?(?:loader|strip-types))$/,
  /^--(?:no-)?(?:dns-result-order|network-family-autoselection[a-z-]*|tls-m(?:in|ax)-v1\.\d|max-http-header-size)$/,
  /^--(?:max-(?:old|semi)-space-size|(?:experimental-)?permission|allow-(?:fs-read|fs-write|worker|net))$/,
];
const preloadFlags = /^(?:--require|-r|--import)$/;

/**
 * The options of a `Worker` that runs only code of grp. It gets the flags that say how modules are found. Others, such as
 * `--inspect`, are for the program, and so are the modules that it preloads: they may open a port, or trace each socket.
 *
 * Node.js refuses a flag of the whole process, such as `--use-openssl-ca`, unless the thread's `NODE_OPTIONS` is exactly
 * that of its parent. So the text either stays as it is, or keeps only flags that are known to be for threads.
 */
export function ownThreadOptions(): { execArgv: string[]; env: Record<string, string | undefined> } {
  const { execArgv, env, versions } = globalThis.process;
  const text = env['NODE_OPTIONS'] ?? '';
  const given = text.match(word) ?? [];
  // Yarn's Plug'n'Play finds modules with one that it preloads.
  const staysWhole = versions['pnp'] !== undefined || only(given, [preloadFlags]).length === 0;

  return {
    execArgv: only(execArgv, [moduleFlags]),
    env: { ...env, NODE_OPTIONS: staysWhole ? text : only(given, threadFlags).join(' ') },
  };
}

/** The flags with these names, and their values. */
function only(words: readonly string[], names: readonly RegExp[]): string[] {
  const plain = words.map((one) => one.replaceAll('"', '').replaceAll('_', '-'));
  return words.filter((_, at) => {
    const flag = plain[at]?.startsWith('-') === true ? plain[at].split('=', 1)[0] : plain[at - 1];
    return names.some((name) => name.test(flag ?? ''));
  });
}

/**
 * Ends the process although a thread hangs in a system call. `process.exit` would wait for the thread, so this replaces the
 * process with a program that only exits. Node.js cannot do that before 22.15, and on Windows.
 * @param listener the calling listener of the event `exit`; the later ones are called first
 * @param otherwise what to do then: return, or end with SIGKILL instead of the exit code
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
