/**
 * If a file's mode gives access to anyone but its owner, returns the permission bits in octal, such as `644`.
 * Otherwise, returns undefined. On Windows, it always returns undefined, because the access control lists there are not
 * checked.
 */
export function tooOpenMode({ mode }: { readonly mode: number }): string | undefined {
  if (process.platform === 'win32' || (mode & 0o077) === 0) return undefined;
  return (mode & 0o777).toString(8);
}
