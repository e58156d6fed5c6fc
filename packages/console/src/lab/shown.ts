// Prepares a run for display. Everything that doesn't depend on the time cursor is computed here, once per run.
import { isPlayground, type LabRequest } from './catalogue.ts';
import { type Diagram, interestingUntil, layOut } from './diagram.ts';
import { type Timeline, timelineOf } from './moment.ts';
import { type Orders, ordersOf } from './orders.ts';
import type { LabResult } from './simulation.ts';

/** A run, together with the data that the diagram and the panels derive from it. */
export interface Shown {
  /** The request that produced the run. A recording of real nodes has none, so it carries the page's last request. */
  readonly request: LabRequest;
  readonly result: LabResult;
  readonly diagram: Diagram;
  readonly timeline: Timeline;
  readonly orders: Orders;
  /** The diagram initially shows the run from its start until this time, in ms. */
  readonly until: number;
}

export function shownOf(request: LabRequest, result: LabResult): Shown {
  const laidOut = layOut(result.events, result.lanes);
  const hasNewcomers = request.plan?.steps.some(({ type }) => type === 'join') === true;
  const diagram = isRecording(result) || hasNewcomers ? laidOut : runningFromStart(laidOut);
  return {
    request,
    result,
    diagram,
    until: firstInSight(request, result, diagram),
    timeline: timelineOf(result.events, diagram.lanes),
    orders: ordersOf(result.events, diagram.lanes),
  };
}

function isRecording({ traceHash }: LabResult): boolean {
  return traceHash === '';
}

/**
 * Makes the first life of each process begin at 0 ms instead of at its first event. Otherwise a process that is paused
 * early, and so has no events for a long time, would look as if it had not started.
 */
function runningFromStart(diagram: Diagram): Diagram {
  const lives = diagram.lives.map((life) =>
    diagram.lives.find(({ lane }) => lane === life.lane) === life ? { ...life, from: 0 } : life,
  );
  return { ...diagram, lives: lives.toSorted((a, b) => a.from - b.from) };
}

/** Chooses `Shown.until`. */
function firstInSight(request: LabRequest, result: LabResult, diagram: Diagram): number {
  const until = interestingUntil(diagram);
  if (isRecording(result)) return until;
  // This lesson asks about the pause of n3. If the whole run were shown, the pings would be too dense to tell apart.
  if (request.scenario === 'suspicion') return 2_000;
  return isPlayground(request) ? 700 : until;
}
