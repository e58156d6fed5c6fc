import { writeFile } from 'node:fs/promises';
import { resolve } from 'node:path';
import { build, defineConfig, type InlineConfig, type Plugin } from 'vite';

/** Also builds `trace.html`: the page for a single trace, with its script and its styles inside. */
function tracePage(shared: InlineConfig): Plugin {
  let file = '';
  return {
    name: 'grp-trace-page',
    apply: 'build',
    configResolved({ root, build: { outDir } }) {
      file = resolve(root, outDir, 'trace.html');
    },
    async closeBundle() {
      const input = resolve(import.meta.dirname, 'page/trace/main.tsx');
      const built = await build({
        ...shared,
        configFile: false,
        root: import.meta.dirname,
        logLevel: 'warn',
        build: { ...shared.build, write: false, rolldownOptions: { input } },
      });
      const [first] = [built].flat();
      if (first === undefined || !('output' in first)) throw new Error('the trace page has no output');
      const script = first.output.flatMap((part) => (part.type === 'chunk' ? [part.code] : []));
      const styles = first.output.flatMap((part) => (part.type === 'asset' ? [String(part.source)] : []));
      await writeFile(file, page(script.join('\n'), styles.join('\n')));
    },
  };
}

// The policy allows no connection: the file shows what is in it and nothing else.
function page(script: string, styles: string): string {
  return `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="dark light">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; script-src 'unsafe-inline'; style-src 'unsafe-inline'">
<title></title>
<style>${styles.replaceAll('</style', '<\\/style')}</style>
</head>
<body>
<div id="app"><noscript>The diagram needs JavaScript.</noscript></div>
<script type="application/json" id="trace"></script>
<script type="module">${script.replaceAll('</script', '<\\/script')}</script>
</body>
</html>
`;
}

/**
 * Moves the style sheets of `web.html` to the end of its body. In the head, they would keep the browser from showing
 * the page's early text field, and from passing keys to it, until they have loaded. The script still waits for them.
 */
function lateStyles(): Plugin {
  const link = /<link rel="stylesheet"[^>]*>/g;
  return {
    name: 'grp-late-styles',
    transformIndexHtml: {
      order: 'post',
      handler: (html, { path }) =>
        path === '/web.html'
          ? html.replaceAll(link, '').replace('</body>', `${html.match(link)?.join('') ?? ''}$&`)
          : html,
    },
  };
}

const shared = {
  resolve: { conditions: ['@grp/source', 'browser', 'module', 'import', 'default'] },
  build: {
    target: 'es2023',
    assetsInlineLimit: 0, // the policy of the page allows data: for images alone
    modulePreload: { polyfill: false },
  },
};

/**
 * The console with its worker, the web page for people, and the page for a single trace. All are built from the sources of
 * the packages.
 */
export default defineConfig({
  ...shared,
  build: { ...shared.build, rolldownOptions: { input: ['index.html', 'web.html'] } },
  plugins: [tracePage(shared), lateStyles()],
  worker: { format: 'es' },
});
