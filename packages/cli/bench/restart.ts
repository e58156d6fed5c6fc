// The start of a node with 1,000,000 keys, and with 1,000,000 objects: `npm run bench -- restart [--turns 5] [--json]`
process.argv.splice(2, 0, '--keys', '1000000', '--files', '0', '--objects', '1000000');
await import(new URL('node.ts', import.meta.url).href);
