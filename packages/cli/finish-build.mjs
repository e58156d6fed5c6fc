// Adds to the built command what it reads at run time: the console, oclif's exports, and the manifest of its commands.
import { cp, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { Plugin } from '@oclif/core';

const root = import.meta.dirname;
await cp(join(root, '..', 'console', 'dist'), join(root, 'dist', 'console'), { recursive: true });

await writeFile(
  join(root, 'dist', 'oclif-exports.cjs'),
  '// `builtOptions` in src/source-options.ts adds the exports.\n',
);
const { loadCommand } = await import(pathToFileURL(join(root, 'dist', 'load-command.js')).href);
await (await loadCommand()).builtOptions(new URL('.', import.meta.url), []);

// With the manifest, help and completion need not load the commands. The package `oclif` would write the same, and bring a
// hundred and fifty others.
const plugin = new Plugin({
  root,
  type: 'core',
  ignoreManifest: true,
  errorOnManifestCreate: true,
  respectNoCacheDefault: true,
});
await plugin.load();
await writeFile(join(root, 'oclif.manifest.json'), `${JSON.stringify(plugin.manifest)}\n`);
