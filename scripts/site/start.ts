// Generates the Markdown of the site's start page. The example program and the list of the five systems are extracted
// from the README, so the page shows the same code that the README's tests run.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { root, startSource, type Page } from './pages.ts';

type Card = readonly [title: string, page: string, text: string];

const builtOnThem: readonly Card[] = [
  ['Key-value store', 'docs/kv.md', "Locks, leader election and watches, also for etcd's clients."],
  ['Jobs', 'docs/jobs.md', 'A cron job runs on one host, and on another if that one dies.'],
  ['S3', 'docs/s3.md', 'Object storage for restic, rclone and the AWS SDKs.'],
];

const waysIn: readonly Card[] = [
  ['Write a program', 'docs/tutorials/developer.md', 'Add a job, a leader and a lock to your service.'],
  ['Run a cluster', 'docs/tutorials/operator.md', 'Start three nodes, lose one, and find out what happened.'],
  ['Learn the protocols', 'docs/tutorials/student.md', 'Watch them message by message, and break them.'],
];

function cardsOf(cards: readonly Card[]): string {
  return cards.map(([title, page, text]) => `- [${title}](${page}) ${text}`).join('\n');
}

/** @throws Error if the README no longer contains the code blocks or the table that the page shows */
export function startPage(): Omit<Page, 'group'> {
  const readme = readFileSync(join(root, 'README.md'), 'utf8');
  const [, program, commands] = /^(```js\n.*?^```)$.*?^(```sh\n.*?^```)$/ms.exec(readme) ?? [];
  const table = /^## The five systems\n.*?^## /ms.exec(readme)?.[0] ?? '';
  const systems = [...table.matchAll(/^\| (\[.*?\]\(.*?\)).*?\| (.*?) +\|/gm)];
  if (program === undefined || systems.length !== 5) {
    throw new Error(
      'README.md needs a block of js, one of sh, and a table under "The five systems": the start page shows them.',
    );
  }
  const markdown = `<div class="hero"><div>

# Group communication for Node.js

Your processes learn which of them are running, agree on the order of messages, and keep data through crashes, without
another server. A key-value store with locks, cron jobs and a file store with S3 are built on this.

[Get started](docs/tutorials/developer.md) [Install](README.md#install-run-test)

</div><div>

${program}

[Install grp](README.md#one-package-in-your-program), save this as \`member.mjs\`, and start it in two terminals. Each
reports when the other one joins, fails or returns.

${commands}

</div></div>

<h2>The five systems</h2>
<div class="cards">

${systems.map(([, link, guarantee]) => `- ${link} ${guarantee}`).join('\n')}

</div>
<h2>Built on them</h2>
<div class="cards">

${cardsOf(builtOnThem)}

</div>
<h2>Three ways in</h2>
<div class="cards">

${cardsOf(waysIn)}

</div>

[Manual](docs/README.md) · [Packages](docs/packages.md) · [Comparison and FAQ](docs/comparison.md)
`;
  return { source: startSource, title: 'grp: group communication for Node.js', markdown };
}
