import { afterEach, expect, test, vi } from 'vitest';

// Its types need those of a browser, which the other tests do not have.
const file = '../page/web/session.ts';
const { createSession } = (await import(file)) as {
  readonly createSession: (page: { move(): void; isBound(): boolean; restart(): void }) => {
    readonly session: { readonly value: unknown };
    readonly stalledSince: { readonly value: unknown };
    readonly ask: (path: string) => Promise<unknown>;
    readonly refresh: () => Promise<void>;
    readonly logOut: () => Promise<void>;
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
  const refusal = (status: number, code: string) => Response.json({ error: { code, message: code } }, { status });
  vi.stubGlobal('fetch', async (path: string, { method }: RequestInit) => {
    if (node.isAway) throw new TypeError('no connection');
    if (method === 'DELETE') node.account = null;
    if (!node.hasMajority) return refusal(503, 'CHAT_UNREACHABLE');
    if (path === '/api/session') return Response.json({ name: node.account, others: [] });
    return node.account === null ? refusal(401, 'CHAT_NOT_LOGGED_IN') : Response.json({});
  });
  const open = () => {
    const restart = vi.fn<() => void>();
    return { ...createSession({ move: () => {}, isBound: () => false, restart }), restart };
  };
  const openAsAnn = async () => {
    const page = open();
    await expect.poll(() => page.session.value).toMatchObject({ name: 'ann' });
    return page;
  };
  return { node, open, openAsAnn };
}

test('a page whose session has ended elsewhere shows nothing more, and loads again', async () => {
  const { node, openAsAnn } = browser();
  const page = await openAsAnn();
  node.account = null;
  await expect(page.ask('/api/rooms')).rejects.toMatchObject({ code: 'CHAT_NOT_LOGGED_IN' });
  expect(page.session.value).toBeUndefined();
  expect(page.restart).toHaveBeenCalledOnce();
});

test('a page never continues with the account that has logged in at another tab', async () => {
  const { node, openAsAnn } = browser();
  const page = await openAsAnn();
  node.account = 'cleo';
  await page.refresh();
  expect(page.session.value).toBeUndefined();
  expect(page.restart).toHaveBeenCalledOnce();
});

test('a logout while the node is away is completed before the next page shows anything', async () => {
  const { node, open, openAsAnn } = browser();
  const page = await openAsAnn();
  node.isAway = true;
  await page.logOut();
  node.isAway = false;
  const next = open();
  await expect.poll(() => next.session.value).toBeNull();
  expect(node.account).toBeNull();
});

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
