// The start page. Its program and its five systems are those of the README, which tests run.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { root, startSource, type Page } from './pages.ts';

const waysIn = [
  [
    'Write a program',
    'docs/tutorials/developer.md',
    'Add locks, leader election and ordered messages to your service.',
  ],
  ['Run a cluster', 'docs/tutorials/operator.md', 'Start three nodes, lose one, and find out what happened.'],
  ['Learn the protocols', 'docs/tutorials/student.md', 'Watch them message by message, and break them.'],
] as const;

/** @throws Error if the README no longer has what the page shows */
export function startPage(): Omit<Page, 'group'> {
  const readme = readFileSync(join(root, 'README.md'), 'utf8');
  const [program] = /^```js\n.*?^```$/ms.exec(readme) ?? [];
  const table = /^## The five systems\n.*?^## /ms.exec(readme)?.[0] ?? '';
  const systems = [...table.matchAll(/^\| (\[.*?\]\(.*?\)).*?\| (.*?) +\|/gm)];
  if (program === undefined || systems.length !== 5)
    throw new Error('README.md needs a block of js and a table under "The five systems": the start page shows them.');
  const markdown = `<div class="hero"><div>

# Group communication for Node.js

Your processes learn which of them are running, agree on the order of messages, and keep data through crashes, without
another server. A key-value store with locks, cron jobs and a file store with S3 are built on this.

[Get started](docs/tutorials/developer.md) [Install](README.md#install-run-test)

</div><div>

${program}

Start [this program](README.md#one-package-in-your-program), then a second copy with the arguments
\`127.0.0.1:7956 127.0.0.1:7946\`. Each copy reports when the other one joins or fails.

</div></div>

<h2>The five systems</h2>
<div class="cards">

${systems.map(([, link, guarantee]) => `- ${link} ${guarantee}`).join('\n')}

</div>
<h2>Three ways in</h2>
<div class="cards">

${waysIn.map(([title, page, text]) => `- [${title}](${page}) ${text}`).join('\n')}

</div>

[Manual](docs/README.md) · [Packages](README.md#packages) · [Common questions](docs/questions.md) ·
[Compared with etcd, Consul and NATS](docs/comparison.md)
`;
  return { source: startSource, title: 'grp: group communication for Node.js', markdown };
}
