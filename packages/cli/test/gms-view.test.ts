import type { ViewDocument } from '@grp/node/api';
import { expect, test } from 'vitest';
import type { NodeClient } from '../src/client/http-client.ts';
import { remediesAt, viewText } from '../src/commands/gms/view-text.ts';
import { coloursFor } from '../src/frame/output.ts';

const blocked =
  '1 of 2 members do not respond (n2), and the group needs a majority: repair the network, or start them again with the same names, on any host. If n2 has ended permanently, run "grp node forget n2 --declare-dead"; if it is only cut off, that risks a split brain';

/** The lines of `gms view` between the first one and the members. @param reach of n2; undefined: n1 does not tell */
async function adviceLines(waitingFor: string, reach?: string): Promise<readonly string[]> {
  const delivered = { sequence: 0, orderHash: '0' };
  const view = { group: 'g', delivery: 'agreed', status: 'blocked', waitingFor, view: null, delivered } as ViewDocument;
  const members = ['alive', 'down'].map((status, index) => ({
    name: `n${index + 1}`,
    status,
    address: `h${index + 1}:1`,
  }));
  const documents = { 'node.status': { startCommand: 'start {name}' }, 'swim.members': { members } };
  const nodes = [
    { name: 'n1', isSelf: true, http: 'http://127.0.0.1:7953', reach: 'ok', documents },
    { name: 'n2', reach },
  ];
  const ask = async () => (reach === undefined ? Promise.reject(new Error('no such route')) : { nodes });
  const remedies = await remediesAt({ ask } as unknown as NodeClient, view);
  return viewText(view, remedies, coloursFor({ isTTY: false }, true))
    .split('\n')
    .slice(1, -1);
}

const headline = 'Blocked: n2 does not respond (1 of 2 members). The group needs a majority.';

test('each choice for a member that has ended is a command on its own line', async () => {
  expect(await adviceLines(blocked, 'refused')).toEqual([
    headline,
    'Start n2:',
    '  start n2',
    'If n2 has ended permanently, declare it dead. In a partition, that risks a split brain:',
    '  grp node forget n2 --declare-dead --node 127.0.0.1:7953',
  ]);
});

test('a member that still responds is not to be started or declared dead', async () => {
  expect(await adviceLines(blocked, 'ok')).toEqual([headline, 'Check the network:', '  grp doctor --peer h2:1']);
});

test('all choices are given if nothing is known about the lost member', async () => {
  expect(await adviceLines(blocked)).toEqual([
    headline,
    'Repair the network, or start n2 again.',
    expect.stringContaining('declare it dead'),
    '  grp node forget n2 --declare-dead',
  ]);
});

test('another reason to wait has a line of its own', async () => {
  expect(await adviceLines('it has not joined yet')).toEqual(['Waiting: it has not joined yet.']);
});
