/**
 * The permission bits in octal, such as `644`, if they let other users than the owner access a file. Otherwise undefined.
 * Windows has access lists instead, which are not checked.
 */
export function tooOpenMode({ mode }: { readonly mode: number }): string | undefined {
  if (process.platform === 'win32' || (mode & 0o077) === 0) return undefined;
  return (mode & 0o777).toString(8);
}
