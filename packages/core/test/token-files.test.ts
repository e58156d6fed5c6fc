import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { temporaryFolder } from '@grp/testkit/temporary-folder';
import { expect, test } from 'vitest';
import { includesRight, tokenRights, parseTokens } from '../src/edge/access.ts';
import { TokenFile } from '../src/edge/token-file.ts';

const [first, second] = ['the-first-of-two-tokens', 'name=the-second-token'];
const parsed = (text: string) => parseTokens(text, (problem) => new Error(problem));

test('a file has one token in each line, with an optional name and right', () => {
  expect(parsed(`# since May\n\n${first}\r\n  ${second}\tright=metrics name=prometheus\n#${first}x\n${first}`)).toEqual(
    [
      { secret: first, name: 'line-3', right: 'all' },
      { secret: second, name: 'prometheus', right: 'metrics' },
    ],
  );
});

test('each right includes the weaker ones, and only `all` includes a misspelled one', () => {
  const needed = [...tokenRights, 'wirte' as never];
  expect(tokenRights.map((held) => needed.filter((right) => includesRight(held, right)).join(' '))).toEqual([
    'metrics',
    'metrics read',
    'metrics read write',
    'metrics read write all wirte',
  ]);
});

test('a comment may follow a token, and a # within a token is none', () => {
  expect(parsed(`${first}#1 # for Ann\n${first} right=read #was right=all`)).toMatchObject([
    { secret: `${first}#1`, right: 'all' },
    { secret: first, right: 'read' },
  ]);
});

test.each([
  [' name=deploy-pipeline', 'line 1 has a name or a right, but no token'],
  [`${first}\n name=deploy-pipeline right=read # CI`, 'line 2 has a name or a right, but no token'],
  [`${first} # dashboard right=read`, 'line 1 has its right in a comment'],
  ['# no token', 'it has no token'],
  [`#${first}\n`, 'it has no token'],
  [`${first}\nshort`, 'line 2 must start with 16 to 512'],
  [`${first} read`, 'line 1 may have only name=NAME and right=RIGHT'],
  [`${first} rights=read`, 'line 1 may have only'],
  [`${first} right=read right=all`, 'line 1 may have only'],
  [`${first} right=reed`, 'line 1 needs one of the rights'],
  [`${first} name=`, 'line 1 needs a name'],
  [`${first}\n${first} right=read`, 'line 2 repeats a token with another right'],
  [Array.from({ length: 101 }, (_, index) => first + index).join('\n'), 'more than 100 tokens'],
])('an invalid file is refused without its tokens in the error (%#)', (text, problem) => {
  expect(() => parsed(text)).toThrow(problem);
  expect(() => parsed(text)).not.toThrow(first);
});

test('a client takes the first token, and another one only if its file has changed', async () => {
  const path = join(await temporaryFolder(), 'token');
  await writeFile(path, `# ours\n${first} name=app\n${second}`);
  const file = new TokenFile(path);
  expect([file.token, file.renew(first)]).toEqual([first, false]);
  await writeFile(path, '');
  expect([file.renew(first), file.token]).toEqual([false, first]);
  await writeFile(path, second);
  expect([file.renew(first), file.token]).toEqual([true, second]);
  await rm(path);
  expect([file.renew(first), file.renew(second)]).toEqual([true, false]);
});
