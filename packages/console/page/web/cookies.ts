// Cookies that the page's scripts read and write. Unlike localStorage, they are shared by all ports of a host, as the
// session's cookie is. The values must need no escaping.

/** As long as a session lasts by default. */
const maxAgeS = 30 * 86_400;

export function readCookie(name: string): string | undefined {
  const found = document.cookie.split('; ').find((cookie) => cookie.startsWith(`${name}=`));
  return found?.slice(name.length + 1);
}

/** Sets a cookie, or deletes it if `value` is undefined. */
export function writeCookie(name: string, value: string | undefined): void {
  document.cookie = `${name}=${value ?? ''}; Path=/; Max-Age=${value === undefined ? 0 : maxAgeS}; SameSite=Strict`;
}
