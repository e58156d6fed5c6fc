// A hook for the module loader of Node.js, for the roles that people write. It works in the main thread and in a thread
// of the loader, so it imports nothing.

/** Begins the specifiers of `packageIn`. */
const fromFolder = 'grp-role:';

interface ResolveContext {
  readonly parentURL?: string | undefined;
}

/**
 * A role gets the `@grp/host` that runs it, also if it has another one or none. So a single file needs no installation,
 * and the helpers that a role imports fit its host.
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

/** The specifier for which `resolve` finds the package `name` from the directory with this URL. */
export function packageIn(folderUrl: string, name: string): string {
  return fromFolder + encodeURIComponent(JSON.stringify([name, folderUrl]));
}
