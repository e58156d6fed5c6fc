import { existsSync } from 'node:fs';
import { chromium, type Browser } from 'playwright-core';

/** Debian's Chromium without a window, which needs a third of the time, or the whole one. Others may say where theirs is. */
const places = [process.env['GRP_CHROMIUM'], '/usr/bin/chromium-headless-shell', '/usr/bin/chromium'];
const executablePath = places.find((place) => place !== undefined && existsSync(place));

/** Why there is no browser here; undefined when there is one. */
export const noBrowser: string | undefined =
  executablePath === undefined ? 'Chromium is not installed (Debian: chromium-headless-shell)' : undefined;

/** Starts the browser; `args` are added to its own. */
export function openBrowser(args: readonly string[] = []): Promise<Browser> {
  // In containers its sandbox cannot be made; the pages are our own.
  return chromium.launch({
    ...(executablePath !== undefined && { executablePath }),
    args: ['--no-sandbox', '--disable-dev-shm-usage', '--font-render-hinting=none', ...args],
  });
}
