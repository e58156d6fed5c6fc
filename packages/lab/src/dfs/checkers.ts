// The safety checkers of the simulated file store. `DfsRun` (run.ts) passes them every observation, and collects their
// violations at the end of the run. Version numbers are log positions, so they are unique across all files.
import type { Checker } from '@grp/sim';
import { Findings } from '@grp/sim/internal';

/** An event that the clients or the run report to the checkers. `name` is the name of a file. */
export type DfsObservation =
  /** A client has started an operation. Each client runs one operation at a time. */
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
  /** Applying a put or a removal from the log has returned this version. */
  | { readonly type: 'committed'; readonly requestId: string; readonly version: number }
  /**
   * How many good replicas are left of a version that the metadata still lists. `DfsRun.inspect` reports this only if
   * none is left and the injected faults do not explain the loss.
   */
  | { readonly type: 'left'; readonly name: string; readonly version: number; readonly goodCopies: number };

/** Checks that all clients that read or write a version see the same content, under the same file name. */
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

/** Checks that a get never returns an older version of a file than any client had seen when the get began. */
export function versionsOnlyGrow(): Checker<DfsObservation> {
  const findings = new Findings('versions only grow');
  const newest = new Map<string, number>();
  /** For each busy client, the newest version of its file that had been seen when its operation began. */
  const floors = new Map<string, number>();
  return findings.checker((event) => {
    if (event.type === 'began') floors.set(event.client, newest.get(event.name) ?? 0);
    if (event.type === 'ended') floors.delete(event.client);
    if (event.type !== 'seen') return;
    const floor = floors.get(event.client) ?? 0;
    // Puts are exempt: a retried put returns the version of its first success, which may be outdated by now.
    if (event.by === 'get' && event.version < floor) {
      findings.add(`${event.client} got version ${event.version} of ${event.name} after ${floor} had been seen.`);
    }
    newest.set(event.name, Math.max(newest.get(event.name) ?? 0, event.version));
  });
}

/** Checks that a put or a removal creates at most one version, even if retries put it into the log several times. */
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

/** Checks that an acknowledged version has a good replica for as long as the metadata lists it. */
export function acknowledgedIsKept(): Checker<DfsObservation> {
  const findings = new Findings('acknowledged is kept');
  const lost = new Set<number>();
  return findings.checker((event) => {
    if (event.type !== 'left' || event.goodCopies > 0 || lost.has(event.version)) return;
    lost.add(event.version);
    findings.add(`no server has a good replica of version ${event.version} of ${event.name} any more.`);
  });
}
