// A hook for the module loader of Node.js, which roles/load.ts installs before it loads a custom role. Depending on the
// version of Node.js, the hook runs in the main thread or in a separate loader thread, so this file imports nothing.

/** The prefix of the specifiers that `packageIn` creates. */
const fromFolder = 'grp-role:';

interface ResolveContext {
  readonly parentURL?: string | undefined;
}

/**
 * Changes how two kinds of specifier are resolved:
 * - `@grp/host` resolves to the CLI's copy, even if the role has installed a different copy or none. A role in a single
 *   file therefore needs no installation, and the helpers that it imports match the host that runs it.
 * - A specifier from `packageIn` is resolved from the directory that it names.
 */
export function resolve<Context extends ResolveContext, Result>(
  specifier: string,
  context: Context,
  next: (specifier: string, context: Context) => Result,
): Result {
  if (specifier === '@grp/host' || specifier.startsWith('@grp/host/')) {
    return next(specifier, { ...context, parentURL: import.meta.url });
  }
  if (!specifier.startsWith(fromFolder)) return next(specifier, context);
  const [name = '', parentURL] = JSON.parse(decodeURIComponent(specifier.slice(fromFolder.length))) as string[];
  return next(name, { ...context, parentURL });
}

/** Returns a specifier that makes `resolve` look for the package `name` from the directory at `folderUrl`. */
export function packageIn(folderUrl: string, name: string): string {
  return fromFolder + encodeURIComponent(JSON.stringify([name, folderUrl]));
}
