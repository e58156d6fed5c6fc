import { spawn } from 'node:child_process';

/**
 * Opens a URL in the user's browser, if this system supports it. If the fragment of the URL contains a token, it does
 * not open the browser, because other users of the machine could read the URL in the list of processes.
 */
export function openBrowser(url: string): boolean {
  if (url.includes('#token=')) return false;
  const opener = { darwin: 'open', win32: 'explorer', linux: 'xdg-open' }[process.platform as 'darwin'];
  if (opener === undefined || (process.platform === 'linux' && !hasDisplay())) return false;
  const child = spawn(opener, [url], { stdio: 'ignore', detached: true });
  child.on('error', () => {}); // there is no such program. The URL was printed before
  child.unref();
  return true;
}

function hasDisplay(): boolean {
  return (process.env['DISPLAY'] ?? process.env['WAYLAND_DISPLAY'] ?? '') !== '';
}
