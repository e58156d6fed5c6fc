import { isLong } from '@grp/testkit/long';
import { expect, test } from 'vitest';
import { freePorts } from '@grp/testkit/free-ports';
import { MixedCluster, portsNeeded } from './support/serf-cluster.ts';
import { serfVersion } from './support/serf-command.ts';
import { newKey } from './support/serf-keys.ts';
import { departures, exchanges, loss, noFindings, quiet } from './support/serf-story.ts';
import type { Violation } from './support/serf-watch.ts';

const version = serfVersion();
if (version === undefined) {
  process.stderr.write('skipped: no `serf` on the PATH (Debian: apt-get install serf); CI has it\n');
}

/** Goes once through what the soak repeats for ten minutes; gives whatever should not have been. */
async function violations(key: string | undefined): Promise<readonly Violation[]> {
  // The ports are neighbours. Other tests look for free ranges, so they rarely take the port of a stopped member.
  const [first = 0] = await freePorts(1, portsNeeded);
  const ports = Array.from({ length: portsNeeded }, (_, offset) => first + offset);
  const cluster = await MixedCluster.open({ key, ports });
  const findings = noFindings();
  try {
    const context = { cluster, findings, round: 'r0' };
    await exchanges(context);
    await quiet(context, 8_000);
    await loss(context, 8_000);
    await departures(context, 0);
    await cluster.untilWhole();
  } finally {
    await cluster.close();
    const watched = cluster.watch.report();
    const title = `${key === undefined ? 'plain' : 'encrypted'}, with serf ${version}`;
    process.stdout.write(`${title}: ${JSON.stringify({ ...findings, ...watched })}\n`);
  }
  return cluster.watch.report().violations;
}

// Everything that this one tries is in the other one, too.
test.skipIf(version === undefined || !isLong).concurrent(
  'three Serf agents and three grp nodes are one cluster, without a key (npm run soak -- long-tests)',
  async () => {
    expect(await violations(undefined)).toEqual([]);
  },
  240_000,
);

test.skipIf(version === undefined).concurrent(
  'three Serf agents and three grp nodes are one cluster, with everything encrypted',
  async () => {
    expect(await violations(newKey(16))).toEqual([]);
  },
  240_000,
);
