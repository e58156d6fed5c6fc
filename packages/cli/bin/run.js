#!/usr/bin/env node
// The published command. It checks the version of Node.js, and then runs the script that src/load-command.ts loads.
const [major = 0, minor = 0] = process.versions.node.split('.').map(Number);
if (!((major === 20 && minor >= 19) || (major === 22 && minor >= 12) || major > 22)) {
  console.error(`grp needs Node.js 20.19, or 22.12 or newer; this is ${process.versions.node}.`);
  process.exit(1);
}
const root = new URL('..', import.meta.url);
const argv = process.argv.slice(2);
if (argv.length === 1 && argv[0] === '--version') {
  const { readFileSync, writeFileSync } = process.getBuiltinModule('node:fs');
  // The text of oclif, without loading it: scripts ask for it, and expect a response at once.
  const { name, version } = JSON.parse(readFileSync(new URL('package.json', root), 'utf8'));
  try {
    writeFileSync(1, `${name}/${version} ${process.platform}-${process.arch} node-${process.version}\n`);
    process.exit(0);
  } catch {
    // The command below knows what to do if stdout is closed or full.
  }
}
// Users of a command cannot do anything about its libraries. With --no-deprecation, the property is read-only.
Reflect.set(process, 'noDeprecation', true);
const { loadCommand } = await import('../dist/load-command.js');
const { runCli } = await loadCommand(argv);
process.exit(await runCli(argv, { root }));
