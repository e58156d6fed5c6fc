import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { labScenarios, runLevel, type LabScenario, type Plan } from '@grp/lab/internal';
import type { Browser, Page } from 'playwright-core';
import { isLong } from '@grp/testkit/long';
import { afterAll, beforeAll, describe, expect, onTestFailed, test } from 'vitest';
import { parsePlanText } from '../src/lab/catalogue.ts';
import { noBrowser, openBrowser } from '@grp/testkit/browser';
import { fakeNode } from './support/fake-node.ts';
import { loadAxe } from './support/findings.ts';
import { grp, startNode } from './support/grp.ts';

interface Cluster {
  readonly nodes: readonly { readonly id: string; readonly http: string }[];
}

const why = noBrowser === undefined ? '' : ` (skipped: ${noBrowser})`;

// One cluster and one browser for all: starting them is most of the time.
describe.skipIf(noBrowser !== undefined)(`the page in a browser${why}`, () => {
  let dir: string;
  let browser: Browser;
  let urls: readonly string[];

  beforeAll(async () => {
    dir = await mkdtemp(join(tmpdir(), 'grp-console-'));
    const roles = ['--role', 'swim,gms,raft', '--base-port', '0', '--timeout', '2m'];
    const [cluster, opened] = await Promise.all([
      grp('cluster', 'up', '-n', '5', ...roles, '--dir', dir, '--detach', '--record') as unknown as Promise<Cluster>,
      openBrowser(['--host-resolver-rules=MAP evil.example 127.0.0.1']),
    ]);
    browser = opened;
    urls = cluster.nodes.map(({ http }) => http);
    await grp('console', '--dir', dir); // builds the page where that is needed
  }, 180_000);
  afterAll(async () => {
    await browser?.close();
    await grp('cluster', 'down', '--dir', dir).catch(() => {});
    await rm(dir, { recursive: true, force: true });
  });

  /** A page that fails the test when a script of it does. */
  async function open(url: string): Promise<Page> {
    const page = await browser.newPage({ viewport: { width: 1440, height: 900 }, colorScheme: 'dark' });
    page.on('pageerror', (error) => expect.unreachable(`the page threw: ${error.message}`));
    page.setDefaultTimeout(60_000);
    await page.goto(url);
    return page;
  }

  async function seriousFindings(page: Page, only = ''): Promise<readonly string[]> {
    await loadAxe(page);
    const found = await page.evaluate<{ violations: { id: string; impact: string; nodes: { html: string }[] }[] }>(
      `axe.run(document, { resultTypes: ["violations"], ${only} })`,
    );
    return found.violations
      .filter(({ impact }) => impact === 'serious' || impact === 'critical')
      .map(({ id, nodes }) => `${id}: ${nodes.map(({ html }) => html.slice(0, 120)).join(' | ')}`);
  }

  test('lab replays a seed to the same trace hash as Node does', async () => {
    const runs = [
      ['gms2-crash', 'gms2', 1],
      ['gms4-suspicion', 'full', 77],
    ] as const;
    for (const [scenario, level, seed] of runs) {
      const page = await open(`${urls[0]}/#/lab/${scenario}?level=${level}&seed=${seed}&t=0`);
      const hash = await page.locator('code[data-hash]').getAttribute('data-hash');
      const { plan } = labScenarios.find(({ name }) => name === scenario) as LabScenario;
      expect(hash).toBe((await runLevel(plan, level, seed)).traceHash);
      await page.close();
    }
  });

  test('the lab steps, marks the first divergence, takes a fault by click, and keeps all of it in the URL', async () => {
    const page = await open(`${urls[0]}/#/lab/gms2-crash?t=0`);
    await page.getByText('crashed in the middle of this multicast').waitFor();
    await page.getByRole('button', { name: 'First violation' }).click();
    await page.locator('[data-check="virtual synchrony"][data-state=broken]').waitFor();
    await page.locator('canvas').focus();
    await page.keyboard.press('End');
    await page.getByText('they differ').waitFor();
    await page.keyboard.press('Home');
    await page.getByText('all the same').waitFor();
    await page.keyboard.press('ArrowRight');
    await expect.poll(() => page.getByLabel('Virtual time').inputValue()).not.toBe('0');
    await page.getByRole('radio', { name: 'gms3' }).check();
    await page.getByText('gms3 keeps every guarantee in this run.').waitFor();
    await page.getByRole('button', { name: 'Compare' }).click();
    await page.getByText('Both runs are the same, event by event.').waitFor();
    await page.getByRole('group', { name: 'Link' }).getByRole('button', { name: 'cut', exact: true }).click();
    await page.getByText('changed; the URL holds it').waitFor();
    await page.getByText('What comes next here:').waitFor();
    expect(await page.locator('canvas').count()).toBe(2);
    await expect.poll(() => page.url()).toMatch(/#\/lab\/gms2-crash\?begin&level=gms3&seed=1&t=[\d.]+&plan=.+&beside=/);
    const plan = parsePlanText(new URLSearchParams(page.url().split('?')[1]).get('plan') ?? undefined);
    // The process that broke the guarantee is still chosen.
    expect(plan?.steps.at(-1)).toMatchObject({ type: 'cut', node: 'n3', peer: 'n2' });
    const { traceHash } = await runLevel(plan as Plan, 'gms3', 1);
    expect(await page.locator('code[data-hash]').getAttribute('data-hash')).toBe(traceHash);
    const again = await open(page.url());
    await again.getByText('What comes next here:').waitFor();
    expect(await again.locator('code[data-hash]').getAttribute('data-hash')).toBe(
      await page.locator('code[data-hash]').getAttribute('data-hash'),
    );
    await page.close();
    await again.close();
  });

  test('a reader says what comes before the end is shown', async () => {
    const page = await open(`${urls[0]}/#/lab/gms2-crash`);
    await page.getByText('How do the living processes end').waitFor();
    expect(await page.getByText('breaks 2 guarantees').count()).toBe(0);
    expect(await page.getByText('Orders of delivery').count()).toBe(0);
    expect(await seriousFindings(page)).toEqual([]);
    await page.getByRole('button', { name: 'every guarantee is kept' }).click();
    await page.locator('[data-guess=wrong]').waitFor();
    await page.getByText('Not “every guarantee is kept”: the colours differ.').waitFor();
    await page.getByText('Under gms2, n2 shows another colour').waitFor();
    await page.close();
  });

  test('script in a node name, a message, a group and a file name is inert', async () => {
    const evil = '<img src=x onerror="window.pwned=1"><script>window.pwned=1</script>';
    const member = {
      id: `${evil}#1`,
      name: evil,
      address: evil,
      status: 'alive',
      incarnation: 1,
      tags: { ports: evil },
    };
    const view = {
      group: evil,
      status: evil,
      self: evil,
      view: { id: 1, leader: evil, members: [member] },
      delivered: {},
    };
    const documents = {
      'node.status': { roles: ['dfs', evil], faults: { [evil]: 1 } },
      'swim.members': { self: evil, members: [member] },
      'gms.view': view,
      'gms.workers': { colour: `red;background:url(javascript:window.pwned=1)` },
      'raft.status raft': { group: evil, role: evil, term: 1, voters: [evil], leader: evil },
      'tracker.groups': { groups: [{ group: evil, order: evil, members: 1 }] },
      'dfs.files': { files: [{ name: evil, version: evil, bytes: 1, replicas: [evil] }] },
    };
    const node = { name: evil, isSelf: true, http: 'javascript:window.pwned=1', reach: 'ok', reason: evil, documents };
    const incident = { title: evil, nodes: [evil], startedAt: 1, downAt: 2, backAt: undefined, effects: [evil] };
    const events = [{ at: 1, words: evil, tone: 'bad' as const }];
    const fake = await fakeNode([node], { incidents: [incident], events });
    const page = await open(`${fake.url}/#/`);
    await page.getByText('onerror').first().waitFor();
    await page.getByRole('button', { name: evil }).click();
    await page.locator('.more .facts').waitFor();
    expect(await page.evaluate('window.pwned')).toBeUndefined();
    expect(await page.locator('#app img, #app script, #app a[href^="javascript"]').count()).toBe(0);
    await page.close();
    fake.close();
  });

  test.runIf(isLong)(
    'missing token: the page opens and shows nothing; with the token it shows all, and runs and pauses a job',
    async () => {
      const file = join(dir, 'token');
      await writeFile(file, 'a-token-of-decent-length\n', { mode: 0o600 });
      const jobs = join(dir, 'jobs.json');
      await writeFile(
        jobs,
        JSON.stringify({ report: { cron: '0 0 29 2 *', command: 'echo "<b>12 pages</b>"; exit 3' } }),
      );
      const data = ['--jobs', jobs, '--data-dir', join(dir, 'guarded'), '--token-file', file];
      const node = await startNode('--role', 'swim', '--bind', '127.0.0.1:0', '--name', 'guarded', ...data);
      const closed = await open(node.http);
      await closed.getByText('This node wants a key or a token').waitFor();
      expect(await closed.getByText('guarded').count()).toBe(0);
      const opened = await open(`${node.http}/#token=a-token-of-decent-length`);
      await opened.getByText('The node works').waitFor();
      expect(opened.url()).toBe(`${node.http}/#/`);
      // The log of the node needs the token, too.
      await opened.getByRole('button', { name: 'guarded' }).click();
      await opened.getByText('node.listening').waitFor();
      await opened
        .locator('[data-stop-check]', {
          hasText:
            /^(?:It may be stopped, but keep its disk|Do not stop it now|It is not known whether it may be stopped): ./,
        })
        .waitFor();
      await opened.reload();
      await opened.getByText('The node works').waitFor();
      await opened.getByRole('link', { name: 'report' }).click();
      await opened.getByText('It has not run yet.').waitFor();
      await opened.getByRole('button', { name: 'Run now' }).click();
      await opened.locator('[data-run="1"]', { hasText: 'failed' }).waitFor();
      expect(await opened.locator('.output pre').textContent()).toContain('<b>12 pages</b>');
      await opened.getByRole('button', { name: 'Pause' }).click();
      await opened.getByRole('button', { name: 'Resume' }).click();
      await opened.getByRole('button', { name: 'Pause' }).waitFor();
      await opened.goBack();
      await opened.locator('[data-lane=report] [data-kind=failing]').waitFor();
      await closed.close();
      await opened.close();
      node.stop();
    },
  );

  test('another origin and another name for this machine learn nothing: cross-origin requests, DNS rebinding', async () => {
    const { port } = new URL(urls[0] as string);
    const rebound = await browser.newPage();
    const reply = await rebound.goto(`http://evil.example:${port}/v1/swim/members`);
    expect([reply?.status(), await rebound.content()]).toEqual([403, expect.stringContaining('NODE_HOST_REFUSED')]);
    const otherServer = createServer((_request, response) => {
      response.setHeader('content-type', 'text/html');
      response.end('<title>another origin</title>');
    });
    await new Promise<void>((resolve) => otherServer.listen(0, '127.0.0.1', resolve));
    await rebound.goto(`http://127.0.0.1:${(otherServer.address() as AddressInfo).port}/`);
    const read = `fetch('${urls[0]}/v1/swim/members').then((a) => a.text(), (error) => 'refused: ' + error.message)`;
    expect(await rebound.evaluate(read)).toMatch(/^refused/);
    const write = `fetch('${urls[0]}/v1/node/stop', { method: 'POST', mode: 'no-cors', body: '{}' }).then((a) => a.type)`;
    expect(await rebound.evaluate(write)).toBe('opaque');
    expect((await fetch(`${urls[0]}/readyz`)).status).toBe(200);
    await rebound.close();
    otherServer.close();
  });

  // Late in this file, because the charts need figures of two moments, which nodes take every ten seconds.
  test.runIf(isLong)('zero serious accessibility findings: cluster and lab, dark and light', async () => {
    const page = await open(`${urls[1]}/#/`);
    await page.getByText('All 5 nodes work').waitFor();
    await page.locator('[data-chart=cpu] canvas').waitFor();
    const beside = encodeURIComponent('{"level":"gms3","seed":3}');
    const lab = await open(`${urls[1]}/#/lab/gms4-takeover?t=60&beside=${beside}`);
    await lab.getByText('What comes next here:').waitFor();
    for (const one of [page, lab]) {
      expect(await seriousFindings(one)).toEqual([]);
      await one.getByRole('button', { name: 'Switch to the light theme' }).click();
      expect(await seriousFindings(one, 'runOnly: ["color-contrast"]')).toEqual([]); // all that a theme can change
      await one.close();
    }
  });

  // A busy machine says nothing about the page, so only the long run measures this.
  test.runIf(isLong)('50,000 messages scroll at 50 frames a second', async () => {
    const nodes = Array.from({ length: 8 }, (_, index) => `n${index + 1}`);
    const steps = nodes.map((node) => ({ type: 'multicast', at: 0, node, count: 800, everyMs: 8 }));
    const plan = JSON.stringify({ founders: 8, settleMs: 200, delayMs: [2, 8], steps });
    const page = await open(`${urls[0]}/#/lab/gms1-calm?level=gms1&seed=1&t=0&plan=${encodeURIComponent(plan)}`);
    const label = await page.locator('canvas').getAttribute('aria-label', { timeout: 60_000 });
    expect(Number(/and (\d+) messages/.exec(label ?? '')?.[1])).toBeGreaterThan(50_000);
    await page.locator('canvas').hover({ position: { x: 700, y: 300 } });
    const rates: number[] = [];
    // What else this machine does is not the page's fault: its best second counts.
    for (let second = 0; second < 8 && Math.max(0, ...rates) < 50; second++) {
      await page.evaluate(`window.frames50 = 0; window.count50 = true;
        requestAnimationFrame(function next() { if (!window.count50) return; window.frames50++; requestAnimationFrame(next); })`);
      const began = performance.now();
      while (performance.now() - began < 1_000) await page.mouse.wheel(0, 160);
      const frames = await page.evaluate<number>('window.count50 = false, window.frames50');
      rates.push((frames * 1_000) / (performance.now() - began));
    }
    expect(Math.max(...rates)).toBeGreaterThanOrEqual(50);
    await page.close();
  });

  test.runIf(isLong)(
    'the console follows a kill, and the card of the failure opens what the nodes recorded',
    async () => {
      onTestFailed(async () => void (await grp('cluster', 'restart', 'n3', '--dir', dir))); // the case may be repeated
      const page = await open(`${urls[1]}/#/`);
      await page.getByText('All 5 nodes work').waitFor();
      const row = page.locator('tr[data-node=n3]');
      expect(await row.getAttribute('data-state')).toBe('alive');
      const { nodes } = (await grp('cluster', 'status', '--dir', dir)) as unknown as {
        nodes: readonly { readonly id: string; readonly pid: number }[];
      };
      const { pid } = nodes.find(({ id }) => id === 'n3') as { pid: number };
      process.kill(pid, 'SIGKILL');
      await page.locator('tr[data-node=n3]:not([data-state=alive])').waitFor();
      await page.locator('tr[data-node=n3][data-state=down]').waitFor();
      await page
        .locator('.health')
        .getByText(/n3 is down since /)
        .waitFor();
      await page.locator('[data-incident=n3]').first().getByRole('link', { name: 'Replay it in the lab' }).click();
      await page.getByText('What nodes recorded: ').waitFor();
      const replay = page.getByRole('application', {
        name: /^Space-time diagram of 5 processes and [1-9]\d* messages/,
      });
      await replay.waitFor();
      await page.close();
    },
  );
});
