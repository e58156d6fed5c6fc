// Applies the conditional headers of a request, such as `If-Match`, to the versions of a file, for file-routes.ts. A
// read only compares them with the version's "manifest", its record in the metadata. An upload or a deletion becomes a
// compare-and-swap on the version number: see `changeIf`.
import { GrpError } from '@grp/core';
import type { ConditionalRequest, Validators } from '@grp/core/internal';
import { dfsError, type Manifest } from '@grp/dfs/internal';
import { evaluate, hasConditions } from './http-conditions.ts';

/** Evaluates the conditional headers of a GET or HEAD. @throws GrpError DFS_CONFLICT if a condition is not met */
export function checkConditions(conditional: ConditionalRequest, manifest: Manifest): 'holds' | 'not-modified' {
  const verdict = evaluate(conditional, validatorsOf(manifest));
  if (verdict === 'failed') throw preconditionFailed(manifest);
  return verdict;
}

/** A condition that the metadata's log checks atomically when it applies a put or a removal. */
export interface LogCondition {
  readonly ifVersion?: number;
  readonly ifAbsent?: boolean;
}

/** A put or a removal, as `changeIf` needs it. */
export interface ConditionalChange<Result> {
  readonly request: ConditionalRequest;
  /** Returns the file's newest version, or undefined if the file does not exist. */
  readonly lookUp: () => Promise<Manifest | undefined>;
  /** Makes the change. Rejects with DFS_CONFLICT if the condition does not hold. */
  readonly run: (condition: LogCondition) => Promise<Result>;
  /** The query parameter `if-version`. It must hold in addition to the headers. */
  readonly ifVersion: number | undefined;
  /** Whether `run` can be called again. False for a streamed upload, whose body can be read only once. */
  readonly isRepeatable: boolean;
  /** Whether the request has a `request-id`. If so, it may be a retry of a change that was already applied. */
  readonly isNamed: boolean;
}

/** How many times `changeIf` tries a change that keeps losing the race against other changes. */
const triesMax = 10;
/** No version has this number, so a condition on it never holds. */
const neverVersion = Number.MAX_SAFE_INTEGER;

/**
 * Makes a change only if the request's conditional headers, such as `If-Match`, hold.
 *
 * The log knows nothing of ETags or dates. So this function evaluates the headers against the newest version, and has
 * the log apply the change only if that version is still the newest. If another change gets in between, it evaluates
 * the headers again, and retries if it can.
 *
 * A request with an id may be a retry whose first attempt succeeded, and thereby made its own headers false. It is
 * therefore sent to the log even if the headers do not hold, but with `neverVersion`. The log then returns the result
 * that it remembers for the id, or else reports a conflict without changing anything.
 * @throws GrpError DFS_CONFLICT. Its context has `precondition` if the headers do not hold. It lacks that field if they
 * hold, but the log has rejected the change and no retry is possible.
 */
export async function changeIf<Result>(change: ConditionalChange<Result>): Promise<Result> {
  const { request, lookUp, run, ifVersion, isNamed } = change;
  if (!hasConditions(request.headers)) return run(ifVersion === undefined ? {} : { ifVersion });
  const isRepeatable = change.isRepeatable && !isNamed && ifVersion === undefined;
  let conflict: GrpError | undefined;
  for (let tries = 1; ; tries++) {
    const current = await lookUp();
    // Deleting a missing file fails with "not found" anyway, so the conditions are ignored (RFC 9110 §13.2.1).
    const isNothingToDelete = request.method === 'DELETE' && current === undefined;
    const holds = isNothingToDelete || evaluate(request, validatorsOf(current)) === 'holds';

    // After a conflict, this round first decides which error to report: 412 if the headers no longer hold, or else the
    // conflict itself if no retry is possible.
    if (!holds && (!isNamed || conflict !== undefined)) throw preconditionFailed(current);
    if (holds && conflict !== undefined && (!isRepeatable || tries > triesMax)) throw conflict;
    try {
      return await run(holds ? unchangedCondition(current, ifVersion) : { ifVersion: neverVersion });
    } catch (cause) {
      if (!(cause instanceof GrpError) || cause.code !== 'DFS_CONFLICT') throw cause;
      conflict = cause;
    }
  }
}

/** Returns a version's ETag and modification time, which the conditional headers are compared with. */
export function validatorsOf(manifest: Manifest): Validators;
export function validatorsOf(manifest: Manifest | undefined): Validators | undefined;
export function validatorsOf(manifest: Manifest | undefined): Validators | undefined {
  // For an object in parts, `sha256` is not the hash of the content. The suffix keeps clients from taking it for that.
  return manifest && { tag: manifest.sha256 + (manifest.parts ? '-parts' : ''), modifiedAtMs: manifest.at };
}

/** The error for a conditional header that does not hold. It is sent with status 412. */
function preconditionFailed(current: Manifest | undefined): GrpError {
  const hint = 'Read the file again, and decide anew with its ETag.';
  return dfsError('DFS_CONFLICT', { context: { version: current?.version ?? 0, precondition: true }, hint });
}

/**
 * Returns the condition that the file is still in the state `current`, combined with the query's `ifVersion`. If the
 * two name different versions, the condition can never hold.
 */
function unchangedCondition(current: Manifest | undefined, ifVersion: number | undefined): LogCondition {
  if (current === undefined) return { ifAbsent: true, ...(ifVersion !== undefined && { ifVersion }) };
  const { version } = current;
  return { ifVersion: ifVersion === undefined || ifVersion === version ? version : neverVersion };
}
