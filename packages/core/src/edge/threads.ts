// What the worker threads of grp have in common.

/** A word of `NODE_OPTIONS`. */
const word = /(?:"(?:\\.|[^"\\])*"|[^\s"])+/g;

/**
 * The options of a `Worker` that runs only code of grp. It gets the flags that say how modules are found. Others, such as
 * `--inspect`, are for the program, and so are the modules that it preloads: they may open a port, or trace each socket.
 */
export function ownThreadOptions(): { execArgv: string[]; env: Record<string, string | undefined> } {
  const { execArgv, env, versions } = globalThis.process;
  const isWanted = /^(?:--conditions|-C|--disable-warning|--no-warnings|--preserve-symlinks)(?:=|$)/;
  const takesValue = /^(?:--conditions|-C|--disable-warning)$/;
  const isPreload = (flag: string, index: number, all: readonly string[]): boolean =>
    /^"?(?:--require|-r|--import)"?(?:=|$)/.test(flag) || /^"?(?:--require|-r|--import)"?$/.test(all[index - 1] ?? '');
  const given = env['NODE_OPTIONS']?.match(word) ?? [];
  // Yarn's Plug'n'Play finds modules with one that it preloads.
  const kept = versions['pnp'] === undefined ? given.filter((...each) => !isPreload(...each)) : given;
  return {
    execArgv: execArgv.filter((flag, index, all) => isWanted.test(flag) || takesValue.test(all[index - 1] ?? '')),
    env: { ...env, NODE_OPTIONS: kept.join(' ') },
  };
}
