// What people do on the chat's web page.
import type { Browser, Locator, Page } from 'playwright-core';
import { expect } from 'vitest';
import { password } from './web-nodes.ts';

/** Opens the page in a browser of its own, and logs in. */
export async function openAs(browser: Browser, name: string, url: string): Promise<Page> {
  const context = await browser.newContext({ baseURL: url, ignoreHTTPSErrors: true });
  context.setDefaultTimeout(60_000);
  const page = await context.newPage();
  page.on('pageerror', (error) => expect.unreachable(`the page threw: ${error.message}`));
  await page.goto(url);
  await logIn(page, name);
  return page;
}

export async function logIn(page: Page, name: string): Promise<void> {
  await page.getByLabel('Name', { exact: true }).fill(name);
  await page.getByLabel('Password', { exact: true }).fill(password);
  await page.keyboard.press('Enter');
  await page.getByRole('button', { name: 'Log out' }).waitFor();
}

export function loginForm(page: Page): Locator {
  return page.getByRole('heading', { name: 'Log in with your chat account' });
}

export async function write(page: Page, text: string): Promise<void> {
  await page.locator('#text').fill(text);
  await page.keyboard.press('Enter');
}

/** The messages that a server has confirmed. */
export function stored(page: Page, text = ''): Locator {
  return page.locator('.message:not(.waiting) .text', { hasText: text });
}

export function textFile(name: string): { name: string; mimeType: string; buffer: Buffer } {
  return { name, mimeType: 'text/plain', buffer: Buffer.from(name) };
}
