import { setImmediate } from 'node:timers/promises';
import { afterEach, expect, test, vi } from 'vitest';

// Its types need those of a browser, which the other tests do not have.
const file = '../page/web/session.ts';
const { createSession } = (await import(file)) as {
  readonly createSession: (page: { restart(): void }) => {
    readonly session: { readonly value: unknown };
    readonly stalledSince: { readonly value: unknown };
    readonly ask: (path: string) => Promise<unknown>;
    readonly refresh: () => Promise<void>;
    readonly logOut: () => void;
  };
};

afterEach(() => vi.unstubAllGlobals());

/** A browser whose cookie belongs to ann, and the node behind its page. */
function browser() {
  const node = { account: 'ann' as string | null, isAway: false, hasMajority: true };
  const storage = new Map<string, string>();
  vi.stubGlobal('localStorage', {
    getItem: (key: string) => storage.get(key),
    setItem: (key: string, value: string) => storage.set(key, value),
    removeItem: (key: string) => storage.delete(key),
  });
  const cookies = new Map<string, string>();
  vi.stubGlobal('document', {
    get cookie() {
      return [...cookies].map((pair) => pair.join('=')).join('; ');
    },
    set cookie(text: string) {
      const [name = '', value = ''] = text.split(/[=;]/);
      if (text.includes('Max-Age=0')) cookies.delete(name);
      else cookies.set(name, value);
    },
  });
  const refusal = (status: number, code: string) => Response.json({ error: { code, message: code } }, { status });
  vi.stubGlobal('fetch', async (path: string, { method }: RequestInit) => {
    if (node.isAway) throw new TypeError('no connection');
    if (!node.hasMajority) return refusal(503, 'CHAT_UNREACHABLE');
    if (method === 'DELETE' || path === '/api/logout') node.account = null;
    if (path === '/api/logout') return Response.json({});
    if (path === '/api/session') return Response.json({ name: node.account, others: [], ticket: 'ticket' });
    return node.account === null ? refusal(401, 'CHAT_NOT_LOGGED_IN') : Response.json({});
  });
  const open = () => {
    const restart = vi.fn<() => void>();
    return { ...createSession({ restart }), restart };
  };
  const openAsAnn = async () => {
    const page = open();
    await expect.poll(() => page.session.value).toMatchObject({ name: 'ann' });
    return page;
  };
  return { node, storage, open, openAsAnn };
}

test('a page whose session has ended elsewhere shows nothing more, and loads again', async () => {
  const { node, openAsAnn } = browser();
  const page = await openAsAnn();
  node.account = null;
  await expect(page.ask('/api/rooms')).rejects.toMatchObject({ code: 'CHAT_NOT_LOGGED_IN' });
  expect(page.session.value).toBeUndefined();
  await expect.poll(() => page.restart).toHaveBeenCalledOnce();
});

test('a page never continues with the account that has logged in at another tab', async () => {
  const { node, openAsAnn } = browser();
  const page = await openAsAnn();
  node.account = 'cleo';
  await page.refresh();
  expect(page.session.value).toBeUndefined();
  await expect.poll(() => page.restart).toHaveBeenCalledOnce();
});

test.each([{ isAway: true }, { hasMajority: false }])(
  'a logout during an outage (%o) is completed before the next page shows anything',
  async (outage) => {
    const { node, open, openAsAnn } = browser();
    const page = await openAsAnn();
    Object.assign(node, outage);
    page.logOut();
    await setImmediate();
    expect(page.restart).not.toHaveBeenCalled();
    Object.assign(node, { isAway: false, hasMajority: true });
    const next = open();
    await expect.poll(() => next.session.value).toBeNull();
    expect(node.account).toBeNull();
    await expect.poll(() => page.restart, { timeout: 5_000 }).toHaveBeenCalledOnce();
  },
);

test('without a majority, the page does not take its reader for logged out', async () => {
  const { node, open } = browser();
  node.hasMajority = false;
  const page = open();
  await expect.poll(() => page.stalledSince.value).toBeDefined();
  expect(page.session.value).toBeUndefined();
  node.hasMajority = true;
  await expect.poll(() => page.session.value).toMatchObject({ name: 'ann' });
  expect(page.stalledSince.value).toBeUndefined();
});
