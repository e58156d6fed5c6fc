import { once } from 'node:events';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { get, request as httpRequest, type IncomingMessage } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ChatClient } from '@grp/chat';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { createNode, type Node } from '../src/node.ts';
import { goOnFromSurvivor } from '../src/recovery.ts';

const password = 'correct horse';
let node: Node;
let web: string;
let folder: string;

async function start(): Promise<void> {
  node = await createNode({
    roles: ['chat', 'dfs'],
    bind: '127.0.0.1:0',
    dataDir: join(folder, 'data'),
    web: '127.0.0.1:0',
    webFiles: true,
    console: join(folder, 'page'),
  });
  await node.start();
  await node.ready();
  web = node.status().web as string;
}

beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), 'grp-web-'));
  const page = join(folder, 'page');
  await mkdir(page);
  // A test of the page itself is in the package of the console.
  await writeFile(join(page, 'web.html'), '<title>grp</title>');
  await writeFile(join(page, 'index.html'), '<title>console</title>');
  await start();
  const chat = new ChatClient({ servers: [`127.0.0.1:${node.status().ports.chat}`] });
  await chat.register('Ann', password);
  chat.close();
});
afterAll(async () => {
  await node?.stop();
  await rm(folder, { recursive: true, force: true });
});

function ask(path: string, { headers = {}, body, method = body === undefined ? 'GET' : 'POST' }: Asking = {}) {
  const json = body !== undefined && { 'content-type': 'application/json' };
  return fetch(`${web}${path}`, {
    method,
    headers: { ...json, ...headers },
    ...(body !== undefined && { body: JSON.stringify(body) }),
  });
}

interface Asking {
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: object;
}

async function logIn(): Promise<{ readonly cookie: string; readonly attributes: string }> {
  const response = await ask('/api/session', { body: { name: 'ann', password } });
  expect(await response.json()).toEqual({
    name: 'Ann',
    files: true,
    roomFiles: true,
    others: [],
    proof: expect.stringMatching(/^[\w-]{43}$/),
    ticket: expect.any(String),
  });
  const [cookie = '', ...attributes] = (response.headers.get('set-cookie') ?? '').split('; ');
  return { cookie, attributes: attributes.join('; ') };
}

test('a session is in a cookie that scripts and other sites do not get, and ends with the logout', async () => {
  const { cookie, attributes } = await logIn();
  expect(attributes).toBe('Path=/; Max-Age=2592000; HttpOnly; SameSite=Strict');
  const headers = { cookie };
  expect(await (await ask('/api/session', { headers })).json()).toMatchObject({ name: 'Ann' });
  const body = { room: 'general', text: '<b>hi</b>', id: '0'.repeat(32) };
  const [first, second] = [
    await ask('/api/messages', { headers, body }),
    await ask('/api/messages', { headers, body }),
  ];
  // Sent again with the same id, as after a broken connection.
  expect(await first.json()).toEqual(await second.json());
  const { messages } = (await (await ask('/api/messages?room=general', { headers })).json()) as { messages: object[] };
  expect(messages).toMatchObject([{ from: 'Ann', text: '<b>hi</b>', sequence: 1 }]);
  expect((await ask('/api/session', { headers, method: 'DELETE' })).status).toBe(200);
  await expect.poll(async () => (await ask('/api/messages?room=general', { headers })).status).toBe(403);
});

test('a ticket continues a session only with the password, and ends it from any origin', async () => {
  const [{ cookie }, other] = [await logIn(), await logIn()];
  const { ticket } = (await (await ask('/api/session', { headers: { cookie } })).json()) as { ticket: string };
  const resume = async (secret: string): Promise<string | undefined> =>
    (await ask('/api/session', { body: { name: 'ann', password: secret, ticket } })).headers
      .get('set-cookie')
      ?.split(';')[0];
  const end = (body: string) =>
    fetch(`${web}/api/logout`, {
      method: 'POST',
      headers: { 'sec-fetch-site': 'cross-site', cookie: other.cookie },
      body,
    });
  expect(await resume('a wrong one')).toBeUndefined();
  expect(await resume(password)).toBe(cookie);
  expect([(await end('damaged')).status, (await end('x'.repeat(513))).status]).toEqual([400, 413]);
  expect((await end(ticket)).status).toBe(200);
  expect((await ask('/api/rooms', { headers: { cookie } })).status).toBe(403);
  expect((await ask('/api/rooms', { headers: { cookie: other.cookie } })).status).toBe(200);
  expect([cookie, undefined]).not.toContain(await resume(password));
});

test('nothing is there without a login, and nothing of the operator’s API with one', async () => {
  const { cookie } = await logIn();
  for (const path of ['/api/rooms', '/api/stream?room=general', '/v1/dfs/files', '/v1/dfs/files/x']) {
    expect([path, (await ask(path)).status]).toEqual([path, 403]);
  }
  for (const path of ['/v1/node/status', '/v1/raft/status', '/v1/dfs/store', '/v1/dfs/repair', '/metrics']) {
    expect([path, (await ask(path, { headers: { cookie } })).status]).toEqual([path, 404]);
  }
});

test('pages of other sites, and of other ports of this host, are refused', async () => {
  const { cookie } = await logIn();
  for (const site of ['cross-site', 'same-site']) {
    for (const path of ['/api/rooms', '/v1/dfs/files']) {
      const headers = { cookie, 'sec-fetch-site': site };
      expect((await ask(path, { headers })).status).toBe(403);
    }
  }
  const origin = 'https://evil.example';
  expect((await ask('/api/rooms/join', { headers: { cookie, origin }, body: { room: 'x' } })).status).toBe(403);
  const link = { 'sec-fetch-site': 'cross-site', 'sec-fetch-mode': 'navigate', 'sec-fetch-dest': 'document' };
  // `fetch` says itself what a request is for.
  const followed = await new Promise<IncomingMessage>((resolve) => get(`${web}/`, { headers: link }, resolve));
  expect(Buffer.concat(await followed.toArray()).toString()).toBe('<title>grp</title>');
});

test('a file of somebody else is saved, and never a page of this origin', async () => {
  const { cookie } = await logIn();
  const put = () =>
    fetch(`${web}/v1/dfs/files/a.html?replicas=1`, { method: 'PUT', headers: { cookie }, body: '<script>' });
  // The file server joins the store shortly after the node has started.
  await expect.poll(async () => (await put()).status).toBe(201);
  const { versions } = (await (await ask('/v1/dfs/versions?name=a.html', { headers: { cookie } })).json()) as {
    versions: object[];
  };
  expect(versions).toMatchObject([{ author: 'Ann' }]);
  expect((await ask('/v1/dfs/files/a.html?erase=true', { method: 'DELETE', headers: { cookie } })).status).toBe(400);
  const got = await ask('/v1/dfs/files/a.html', { headers: { cookie } });
  expect(await got.text()).toBe('<script>');
  expect(Object.fromEntries(got.headers)).toMatchObject({
    'content-disposition': 'attachment',
    'content-security-policy': "sandbox; default-src 'none'",
    'content-type': 'application/octet-stream',
    'x-content-type-options': 'nosniff',
  });
});

test('an invitation makes an account that is in the room, and the files of a room are only for its members', async () => {
  const ann = { headers: { cookie: (await logIn()).cookie } };
  const room = 'ours';
  expect((await ask('/api/rooms/create', { ...ann, body: { room } })).status).toBe(200);
  const { invitation } = (await (await ask('/api/invitations', { ...ann, body: { room, days: 1 } })).json()) as {
    readonly invitation: string;
  };
  expect(await (await ask('/api/invitations/find', { body: { invitation } })).json()).toMatchObject({
    room,
    from: 'Ann',
  });
  const register = async (name: string, link: string, secret = password) => {
    const response = await ask('/api/account', { body: { name, password: secret, invitation: link } });
    return { status: response.status, headers: { cookie: response.headers.get('set-cookie')?.split(';', 1)[0] ?? '' } };
  };
  expect(await register('Mallory', 'a'.repeat(43))).toMatchObject({ status: 404 });
  const bob = await register('Bob', invitation);
  // Bob can repeat his request, but nobody else gets his name.
  expect(await register('Bob', invitation)).toMatchObject({ status: 200 });
  expect(await register('Bob', invitation, 'another password')).toEqual({ status: 409, headers: { cookie: '' } });
  expect(await (await ask('/api/rooms/people?room=ours', bob)).json()).toMatchObject({ members: ['Ann', 'Bob'] });

  const path = '/v1/dfs/files/.rooms/ours/1/photo.PNG';
  const put = (headers: Readonly<Record<string, string>>, to = path) =>
    fetch(`${web}${to}?replicas=1`, { method: 'PUT', headers, body: 'a picture' });
  await expect.poll(async () => (await put(bob.headers)).status).toBe(201);
  const got = await ask(path, ann);
  expect([await got.text(), got.headers.get('content-type')]).toEqual(['a picture', 'image/png']);
  expect((await ask('/api/rooms/remove', { ...ann, body: { room, name: 'bob' } })).status).toBe(200);
  // Bob has changed the name in his cookie, which must not help.
  const forged = { headers: { cookie: bob.headers.cookie.replace(/Bob$/, 'Ann') } };
  const name = '.rooms/ours/1/photo.PNG';
  const asked = [
    await ask(path, forged),
    await put(forged.headers),
    await ask(path, { ...forged, method: 'DELETE' }),
    await ask(path.replace('/.rooms', '/%2Erooms'), forged),
    await ask(`/v1/dfs/versions?name=${name}`, forged),
    await ask('/v1/dfs/files?prefix=.rooms/ours/', forged),
    await ask('/v1/dfs/restore-version', { ...forged, body: { name, version: 1 } }),
  ];
  expect(asked.map(({ status }) => status)).toEqual(asked.map(() => 403));
  await put(forged.headers, '/v1/dfs/files/zebra.txt');
  expect(await (await ask('/v1/dfs/versions?name=zebra.txt', forged)).json()).toMatchObject({
    versions: [{ author: 'Bob' }],
  });
  const names = async (query: string) => {
    const { files } = (await (await ask(`/v1/dfs/files?${query}`, ann)).json()) as { files: { name: string }[] };
    return files.map((file) => file.name);
  };
  expect(await names('prefix=.rooms/ours/')).toEqual([name]);
  for (const query of ['', 'prefix=.room', 'prefix=.rooms/']) expect(await names(query)).not.toContain(name);
  expect(await names('')).toContain('zebra.txt');
});

async function arrive(name: string): Promise<{ readonly headers: { readonly cookie: string } }> {
  const chat = new ChatClient({ servers: [`127.0.0.1:${node.status().ports.chat}`] });
  await chat.register(name, password);
  const token = await chat.login(name, password).finally(() => chat.close());
  return { headers: { cookie: `grp-session=${token}.${name}` } };
}

async function store(name: string, person: Asking): Promise<{ readonly version: number }> {
  return (await ask(`/v1/dfs/files/${name}?replicas=1`, { ...person, method: 'PUT', body: {} })).json() as never;
}

/** Returns the requests with which a person uses one file. */
function fileOf(name: string, person: Asking) {
  const path = `/v1/dfs/files/${name}`;
  const versionOf = async (response: Promise<Response>) =>
    ((await (await response).json()) as { version: number }).version;
  const post = async (route: string, version: number, more = {}) =>
    (await ask(route, { ...person, body: { name, version, ...more } })).status;
  let undo = '';
  return {
    put: (text: string) => versionOf(ask(`${path}?replicas=1`, { ...person, method: 'PUT', body: { text } })),
    async remove() {
      const deletion = (await (await ask(path, { ...person, method: 'DELETE' })).json()) as {
        version: number;
        undo: string;
      };
      ({ undo } = deletion);
      return deletion.version;
    },
    get: async (version: number) => (await ask(`${path}?version=${version}`, person)).status,
    restore: (version: number) => post('/v1/dfs/restore-version', version),
    undelete: (version: number) => post('/api/files/undelete', version, { undo }),
    erase: (version: number) => post('/api/files/erase', version),
    async versions(query = '') {
      const response = await ask(`/v1/dfs/versions?name=${name}${query}`, person);
      return ((await response.json()) as { versions: { version: number }[] }).versions.map(({ version }) => version);
    },
  };
}

test.each(['.rooms/offers/a.txt', 'team.txt'])(
  'the deleted versions of %s stay gone, unless that is undone',
  async (name) => {
    const ann = { headers: { cookie: (await logIn()).cookie } };
    await ask('/api/rooms/join', { ...ann, body: { room: 'offers' } });
    const file = fileOf(name, ann);
    const [first, second, mistake] = [await file.put('first'), await file.put('second'), await file.remove()];
    expect([await file.get(second), await file.versions()]).toEqual([404, []]);
    expect(await fileOf(name, ann).undelete(mistake)).toBe(404); // it lacks the code from the deletion
    expect(await file.undelete(mistake)).toBe(200);
    expect([await file.get(first), await file.versions()]).toEqual([200, [second, first]]);
    expect(await file.undelete(second)).toBe(404);

    const [deletion, other] = [await file.remove(), await file.put('other')];
    expect([await file.get(second), await file.restore(second), await file.undelete(deletion)]).toEqual([
      404, 404, 409,
    ]);
    expect([await file.versions(), await file.versions(`&before=${deletion}`)]).toEqual([[other], []]);
    expect(await file.get(other)).toBe(200);

    // The command brings back one version, and the messages that carry it work again.
    const command = {
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ name, version: second }),
    };
    await fetch(`${node.status().http}/v1/dfs/restore-version`, { method: 'POST', ...command });
    expect([await file.get(second), await file.get(first)]).toEqual([200, 404]);
  },
);

test('people erase only single versions that they have put into a room', async () => {
  const [ann, ida] = [{ headers: { cookie: (await logIn()).cookie } }, await arrive('ida')];
  await ask('/api/rooms/join', { ...ann, body: { room: 'drafts' } });
  const [own, others] = [fileOf('.rooms/drafts/a.txt', ann), fileOf('.rooms/drafts/a.txt', ida)];
  const [before, wrong, after] = [await others.put('before'), await own.put('wrong'), await others.put('after')];
  expect([await own.erase(before), await own.erase(0), await own.erase(wrong)]).toEqual([404, 400, 200]);
  expect([await others.get(wrong), await others.versions()]).toEqual([404, [after, before]]);
  expect(await own.erase(await own.remove())).toBe(404);
  const team = fileOf('minutes.txt', ann);
  expect(await team.erase(await team.put('minutes'))).toBe(404);
});

test('a recovery closes the files of a missing room, also to whoever takes its name', async () => {
  const [dora, emil] = [await arrive('dora'), await arrive('emil')];
  const name = '.rooms/hr/pay.txt';
  const { version } = await store(name, dora);
  const deleted = '.rooms/hr/old.txt';
  await store(deleted, dora);
  const deletion = await fileOf(deleted, dora).remove();
  const list = async () => (await ask('/v1/dfs/files?prefix=.rooms/hr/&limit=1', emil)).text();
  const expectClosed = async (): Promise<void> => {
    const responses = await Promise.all([
      ...['GET', 'HEAD', 'PUT', 'DELETE'].map((method) => ask(`/v1/dfs/files/${name}`, { ...emil, method })),
      ask(`/v1/dfs/files/${name}?version=${version}`, emil),
      ask(`/v1/dfs/versions?name=${name}`, emil),
      ask('/v1/dfs/restore-version', { ...emil, body: { name, version } }),
      ask('/api/files/undelete', { ...emil, body: { name: deleted, version: deletion, undo: '' } }),
    ]);
    expect(responses.map(({ status }) => status)).toEqual(responses.map(() => 403));
    expect(await list()).not.toContain('pay');
  };

  expect((await ask(`/v1/dfs/files/${name}`, emil)).status).toBe(200);
  expect(await list()).toContain('pay');

  await node.stop();
  await goOnFromSurvivor({ dataDir: join(folder, 'data'), group: 'chat', confirm: async () => {} });
  await start();
  await expectClosed();
  await ask('/api/rooms/join', { ...emil, body: { room: 'hr' } });
  await ask('/api/messages', {
    ...emil,
    body: { room: 'hr', id: 'c'.repeat(32), text: `${name} (version ${version})` },
  });
  await store('.rooms/hr/rota.txt', dora);
  await expectClosed();
  expect(await list()).toContain('rota');

  await store(name, dora);
  expect((await ask(`/v1/dfs/files/${name}`, emil)).status).toBe(200);
  expect((await ask(`/v1/dfs/files/${name}?version=${version}`, emil)).status).toBe(403);
  expect(await (await ask(`/v1/dfs/versions?name=${name}`, emil)).json()).toMatchObject({ versions: [{}] });
});

test('a first message carries a file, which stays when its author leaves', async () => {
  const [finn, gina] = [await arrive('finn'), await arrive('gina')];
  for (const [at, room] of ['news', '@gina'].entries()) {
    const { id } = (await (await ask(`/api/rooms/people?room=${room}`, finn)).json()) as { readonly id: string };
    const name = `.rooms/${id}/first.txt`;
    const text = `${name} (version ${(await store(name, finn)).version}, 2 bytes)`;
    if (room === 'news') await ask('/api/rooms/join', { ...finn, body: { room } });
    await ask('/api/messages', { ...finn, body: { room, id: `d${at}`.repeat(16), text } });

    expect((await ask(`/v1/dfs/files/${name}`, gina)).status).toBe(200);
    await ask('/api/rooms/leave', { ...finn, body: { room } });
    expect((await ask(`/v1/dfs/files/${name}`, gina)).status).toBe(200);
  }
});

test.each([2, 2_000_000])('somebody who is removed during an upload of %i bytes stores nothing', async (bytes) => {
  const [room, name] = [`slow${bytes}`, `hugo${bytes}`];
  const [ann, hugo] = [{ headers: { cookie: (await logIn()).cookie } }, await arrive(name)];
  await ask('/api/rooms/create', { ...ann, body: { room } });
  await ask('/api/rooms/add', { ...ann, body: { room, name } });
  const path = `/v1/dfs/files/.rooms/${room}/late.txt`;
  const headers = { ...hugo.headers, 'content-length': bytes };
  const upload = httpRequest(`${web}${path}?replicas=1`, { method: 'PUT', headers });
  const responded = once(upload, 'response');
  await new Promise((resolve) => upload.write('a', resolve));
  await store(`.rooms/${room}/meanwhile.txt`, hugo);

  await ask('/api/rooms/remove', { ...ann, body: { room, name } });
  upload.end(Buffer.alloc(bytes - 1));
  expect(((await responded)[0] as IncomingMessage).resume().statusCode).toBe(403);
  expect((await ask(path, ann)).status).toBe(404);
});

test('the rights to a bucket are those of S3 clients', async () => {
  const { cookie } = await logIn();
  // As `grp dfs restore` stores it, because one node cannot keep three copies.
  const share = async (rights: object, quota?: number) => {
    const record = encodeURIComponent(JSON.stringify({ owner: 'bob', createdAt: 0, rights, quota }));
    const headers = { 'grp-objects': 'true', 'grp-attributes': record };
    const url = `${node.status().http}/v1/dfs/files/%2Fs3%2Fbucket%2Fbackup?replicas=1`;
    expect((await fetch(url, { method: 'PUT', headers, body: '' })).status).toBe(201);
  };
  const send = async (method: string, path: string, body?: string) =>
    (await fetch(`${web}/v1/dfs/${path}`, { method, headers: { cookie }, ...(body !== undefined && { body }) })).status;
  const listed = async () => {
    const { files, next } = (await (
      await ask('/v1/dfs/files?limit=2&after=backup', { headers: { cookie } })
    ).json()) as {
      readonly files: readonly { readonly name: string }[];
      readonly next?: string;
    };
    return [files.map(({ name }) => name), next];
  };
  for (const name of ['a', 'b', 'c']) {
    await expect.poll(() => send('PUT', `files/backup/${name}?replicas=1`, 'x')).toBe(201);
  }
  await share({});
  const all = async () => [
    await send('GET', 'files/backup/a'),
    await send('GET', 'versions?name=backup/a'),
    await send('PUT', 'files/backup/a?replicas=1', 'y'),
    await send('DELETE', 'files/backup%2Fc'),
  ];
  expect(await all()).toEqual([403, 403, 403, 403]);
  const hidden = fileOf('backup/a', { headers: { cookie } });
  expect([await hidden.get(1), await hidden.undelete(1)]).toEqual([403, 403]);
  expect(await listed()).toEqual([[], 'backup/\u{10ffff}']);
  await share({ '@Ann': 'read', Ann: 'owner' });
  expect(await all()).toEqual([200, 200, 403, 403]);
  expect(await listed()).toEqual([['backup/a', 'backup/b'], 'backup/b']);
  await share({ '@Ann': 'write' });
  expect(await all()).toEqual([200, 200, 201, 200]);
  await share({ '@Ann': 'write' }, 10);
  const put = async (body: string) => (await send('PUT', 'files/backup/d?replicas=1', body)) === 201;
  expect([await put('too much for it'), await put('fits')]).toEqual([false, true]);
});

test('a new password needs the old one', async () => {
  const { cookie } = await logIn();
  const change = (old: string, next: string) => ask('/api/password', { headers: { cookie }, body: { old, new: next } });
  expect((await change('wrong', 'new password')).status).toBe(403);
  expect((await change(password, 'new password')).status).toBe(200);
  expect((await change('new password', password)).status).toBe(200);
});

test('whoever guesses has to wait, and the owner elsewhere does not', async () => {
  const wrong = { name: 'Ann', password: 'wrong' };
  for (let count = 0; count < 10; count++) expect((await ask('/api/session', { body: wrong })).status).toBe(403);
  const response = await ask('/api/session', { body: { name: 'Ann', password } });
  expect(await response.json()).toMatchObject({ error: { code: 'CHAT_TOO_MANY_GUESSES' } });
});

test('passwords do not cross a network in plain text', async () => {
  const options = { roles: ['swim'], bind: '127.0.0.1:0', console: '/nowhere' } as const;
  await expect(createNode({ ...options, web: '0.0.0.0:0' })).rejects.toMatchObject({ code: 'NODE_WEB_PLAIN' });
  const proxied = { ...options, web: '0.0.0.0:0', webBehindProxy: true, webProxies: ['10.0.0.5'] };
  await expect(createNode(proxied)).rejects.toMatchObject({ code: 'PORT_UNPROTECTED' });
  const behind = await createNode({ ...proxied, keys: [new Uint8Array(32)] });
  const response = await fetch(`http://127.0.0.1:${behind.status().ports.web}/api/session`, { method: 'DELETE' });
  expect(response.headers.get('set-cookie')).toMatch(/; Secure$/);
  await behind.stop();
});

test('the URL of a page for all addresses has the one at which others reach the node', async () => {
  const options = { roles: ['swim'], bind: '127.0.0.1:0', advertise: '192.0.2.7:7946', console: '/nowhere' } as const;
  const open = await createNode({
    ...options,
    web: '0.0.0.0:0',
    webBehindProxy: true,
    webProxies: ['10.0.0.5'],
    keys: [new Uint8Array(32)],
  });
  expect(open.status().web).toBe(`http://192.0.2.7:${open.status().ports.web}`);
  await open.stop();
});
