import { Findings, type Checker } from '@grp/sim';

/** Events of clients and of the log, for the checkers. */
export type DfsObservation =
  | { readonly type: 'began'; readonly client: string; readonly name: string }
  | { readonly type: 'ended'; readonly client: string }
  /** A client has read or written this version. */
  | {
      readonly type: 'seen';
      readonly client: string;
      readonly name: string;
      readonly version: number;
      readonly digest: string;
      readonly by: 'get' | 'put';
    }
  /** The log has responded to a put or a removal with this version. */
  | { readonly type: 'committed'; readonly requestId: string; readonly version: number }
  /** The good replicas of an acknowledged version that the log still has. */
  | { readonly type: 'left'; readonly name: string; readonly version: number; readonly goodCopies: number };

/** All clients read the same bytes in one version. */
export function oneDigestPerVersion(): Checker<DfsObservation> {
  const findings = new Findings('one digest per version');
  const digests = new Map<number, { readonly file: string; readonly digest: string }>();
  return findings.checker((event) => {
    if (event.type !== 'seen') return;
    const known = digests.get(event.version);
    digests.set(event.version, known ?? { file: event.name, digest: event.digest });
    if (known === undefined || (known.digest === event.digest && known.file === event.name)) return;
    findings.add(`${event.client} saw other bytes in version ${event.version} of ${event.name} than others did.`);
  });
}

/** An operation that begins after another of the same file has ended never ends with an older version. */
export function versionsOnlyGrow(): Checker<DfsObservation> {
  const findings = new Findings('versions only grow');
  const newest = new Map<string, number>();
  const floors = new Map<string, number>();
  return findings.checker((event) => {
    if (event.type === 'began') floors.set(event.client, newest.get(event.name) ?? 0);
    if (event.type === 'ended') floors.delete(event.client);
    if (event.type !== 'seen') return;
    const floor = floors.get(event.client) ?? 0;
    // A repeated put returns the version of its first success, which may be older than others by now.
    if (event.by === 'get' && event.version < floor) {
      findings.add(`${event.client} got version ${event.version} of ${event.name} after ${floor} had been seen.`);
    }
    newest.set(event.name, Math.max(newest.get(event.name) ?? 0, event.version));
  });
}

/** A put or a removal makes at most one version, however often the log has it. */
export function oneEffectPerRequest(): Checker<DfsObservation> {
  const findings = new Findings('one effect per request');
  const versions = new Map<string, number>();
  return findings.checker((event) => {
    if (event.type !== 'committed') return;
    const first = versions.get(event.requestId) ?? event.version;
    versions.set(event.requestId, first);
    if (first === event.version) return;
    findings.add(`the request ${event.requestId} has made version ${first}, and then version ${event.version}.`);
  });
}

/** An acknowledged version has a good replica as long as the log has the version. */
export function acknowledgedIsKept(): Checker<DfsObservation> {
  const findings = new Findings('acknowledged is kept');
  const lost = new Set<number>();
  return findings.checker((event) => {
    if (event.type !== 'left' || event.goodCopies > 0 || lost.has(event.version)) return;
    lost.add(event.version);
    findings.add(`no server has a good replica of version ${event.version} of ${event.name} any more.`);
  });
}
