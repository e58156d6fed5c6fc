// The membership beside Serf's, on this machine: `npm run bench -- swim [--against serf|none] [--sizes 5,10,30] [--runs 20]
// [--steady 60s] [--quick] [--logs DIR] [--json]`. The installed command has this benchmark, too.
// Exit code 8: a promise was not kept. After SIGINT or SIGTERM, it prints the figures so far.
process.argv.splice(2, 0, 'bench', 'swim');
await import(new URL('../bin/dev.ts', import.meta.url).href);
