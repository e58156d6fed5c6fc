// What the worker threads of grp have in common.

/** The flags that say how modules are found. Others, such as `--import` and `--inspect`, are for the program. */
export function loaderFlags(): string[] {
  const isWanted = /^(?:--conditions|-C|--disable-warning|--no-warnings|--preserve-symlinks)(?:=|$)/;
  const takesValue = /^(?:--conditions|-C|--disable-warning)$/;
  return globalThis.process.execArgv.filter(
    (flag, index, all) => isWanted.test(flag) || takesValue.test(all[index - 1] ?? ''),
  );
}
