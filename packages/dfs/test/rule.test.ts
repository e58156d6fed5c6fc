// Enumerates the states of one version on five servers in three zones, and every step that the rule allows in them.
import { expect, test } from 'vitest';
import { decide, type RunningServer, type Verdict } from '../src/master/rule.ts';

const conditions = ['ready', 'full', 'retiring', 'unheard', 'away'] as const;
const contents = ['none', 'good', 'corrupt'] as const;

interface Server {
  readonly id: string;
  readonly zone: string;
  readonly condition: (typeof conditions)[number];
  readonly content: (typeof contents)[number];
}

const kinds = conditions.flatMap((condition) => contents.map((content) => ({ condition, content })));

/** States that differ only in the order of the servers within a zone come once. */
function forEachState(zones: string, visit: (servers: Server[]) => void, servers: Server[] = [], from = 0): void {
  const zone = zones[servers.length];
  if (zone === undefined) return visit(servers);
  for (let kind = zone === servers.at(-1)?.zone ? from : 0; kind < kinds.length; kind++) {
    const { condition, content } = kinds[kind] as Server;
    forEachState(zones, visit, [...servers, { id: 'vwxyz'[servers.length] as string, zone, condition, content }], kind);
  }
}

const isGood = ({ content }: Server): boolean => content === 'good';
const isCorrupt = ({ content }: Server): boolean => content === 'corrupt';
const isHeard = ({ condition }: Server): boolean => condition !== 'unheard' && condition !== 'away';
const stays = (one: Server): boolean => isGood(one) && one.condition !== 'retiring';
const idsOf = (servers: readonly Server[]): string[] => servers.map(({ id }) => id);
const zoneCount = (servers: readonly Server[]): number =>
  servers.filter(({ zone }, at) => zone !== servers[at - 1]?.zone).length;

function runningOf(servers: readonly Server[]): Map<string, RunningServer> {
  const running = new Map<string, RunningServer>();
  for (const one of servers) {
    const { id, zone, condition } = one;
    const [isRetiring, roomBytes] = [condition === 'retiring', condition === 'full' ? 99 : 100];
    if (condition !== 'away') running.set(id, { id, zone, isHeard: isHeard(one), isRetiring, roomBytes, heldBytes: 0 });
  }
  return running;
}

/** Every step must raise it, so there is no cycle: staying replicas, then their zones, then fewer bytes on the disks. */
function scoreOf(servers: readonly Server[], factor: number): number {
  const staying = servers.filter(stays);
  const stored = servers.filter(({ content }) => content !== 'none');
  return 100 * Math.min(factor, staying.length) + 10 * Math.min(factor, zoneCount(staying)) - stored.length;
}

function withContent(servers: readonly Server[], id: string, content: Server['content']): Server[] {
  return servers.map((one) => (one.id === id ? { ...one, content } : one));
}

/** The servers that have a replica that stays, or could get one. */
function possibleOf(servers: readonly Server[]): Server[] {
  return servers.filter((one) => stays(one) || one.condition === 'ready');
}

function dropProblem(servers: readonly Server[], factor: number, verdict: Extract<Verdict, { kind: 'drop' }>) {
  const after = withContent(servers, verdict.node, 'none');
  // One retained replica is verified before a drop. That is enough for a corrupt replica, but a surplus one relies on all.
  const mayKeep = (one: Server): boolean => (verdict.need === 'corrupt' ? one.condition !== 'away' : isHeard(one));
  const left = idsOf(after.filter(isGood).filter(mayKeep));
  if (verdict.retained.length === 0 || verdict.retained.some((id) => !left.includes(id))) {
    return 'no good replica is retained';
  }
  if (scoreOf(after, factor) <= scoreOf(servers, factor)) return 'the drop costs a replica or a zone';
  if (servers.some((one) => one.id === verdict.node && isCorrupt(one))) return undefined;

  const certain = after.filter(stays).filter(isHeard);
  if (certain.length < factor) return 'the drop relies on a server that is silent or retires';
  const allowed = servers.filter(stays).every(isHeard) ? possibleOf(servers) : servers.filter(stays).filter(isHeard);
  return zoneCount(certain) < Math.min(factor, zoneCount(allowed)) ? 'the drop leaves too few zones' : undefined;
}

function copyProblem(servers: readonly Server[], factor: number, verdict: Extract<Verdict, { kind: 'copy' }>) {
  const { sources, targets } = verdict;
  if (sources.length === 0 || targets.length === 0) return 'no source or target';
  for (const { id, content, condition } of servers) {
    if (sources.includes(id) && (content !== 'good' || condition === 'away')) return 'a bad source';
    if (!targets.includes(id)) continue;
    if (content !== 'none' || (condition !== 'ready' && condition !== 'unheard')) return 'a bad target';
    if (scoreOf(withContent(servers, id, 'good'), factor) <= scoreOf(servers, factor)) return 'the copy gains nothing';
  }
  return undefined;
}

/** A silent holder is soon heard or declared down, which is another state. Without one, the end must be the best one. */
function endProblem(servers: readonly Server[], factor: number, { kind }: Verdict) {
  if (servers.some((one) => one.content !== 'none' && !isHeard(one))) return undefined;
  const [staying, possible] = [servers.filter(stays), possibleOf(servers)];
  if (servers.some(isCorrupt)) return 'a corrupt replica stays';
  if (staying.length !== Math.min(factor, possible.length)) return 'too few or too many replicas';
  if (zoneCount(staying) < Math.min(factor, zoneCount(possible))) return 'too few zones';
  if (staying.length === factor && servers.filter(isGood).length > factor) return 'a server cannot retire';

  const zones = zoneCount(servers.filter(({ condition }) => condition === 'ready' || condition === 'full'));
  const isHealthy = staying.length === factor && zoneCount(staying) === Math.min(factor, zones);
  return isHealthy === (kind === 'healthy') ? undefined : 'the report is wrong';
}

function problemOf(servers: readonly Server[], factor: number, verdict: Verdict): string | undefined {
  if (servers.some(isGood) === (verdict.kind === 'lost')) return 'the report of a loss is wrong';
  if (verdict.kind === 'drop') return dropProblem(servers, factor, verdict);
  if (verdict.kind === 'copy') return copyProblem(servers, factor, verdict);
  return verdict.kind === 'lost' ? undefined : endProblem(servers, factor, verdict);
}

test.each([
  ['aabbc', 216_000],
  ['aaabc', 153_000],
])(
  'in the zones %s, each of %i states reaches the best one by safe steps, with each factor',
  (zones, stateCount) => {
    let count = 0;
    forEachState(zones, (servers) => {
      const [running, good, corrupt] = [
        runningOf(servers),
        idsOf(servers.filter(isGood)),
        idsOf(servers.filter(isCorrupt)),
      ];
      const check = (factor: number, verified?: string, leaving?: string): Verdict => {
        const verdict = decide({ factor, bytes: 100, good, corrupt, verified, leaving }, running);
        const isUnproved = verified !== undefined && !(verdict.kind === 'drop' && verdict.retained.includes(verified));
        const problem = isUnproved ? 'the verified replica goes' : problemOf(servers, factor, verdict);
        if (problem !== undefined) throw new Error(`${problem}: ${JSON.stringify({ factor, servers, verdict })}`);
        return verdict;
      };

      count++;
      // All higher factors are alike: a replica is missing.
      for (let factor = 1; factor <= good.length + 1; factor++) {
        const verdict = check(factor);
        if (verdict.kind !== 'drop' || verdict.need !== 'surplus') continue;
        for (const verified of verdict.retained) for (const leaving of good) check(factor, verified, leaving);
      }
    });
    expect(count).toBe(stateCount);
  },
  60_000,
);
