import { maelstromWorkloads } from '@grp/lab/internal';
import { expect, test } from 'vitest';
import { labCommands } from '../src/commands/lab/index.ts';

test('the command offers every workload that a node can do', () => {
  expect(labCommands['lab:maelstrom'].flags['workload']).toMatchObject({ options: maelstromWorkloads });
});
