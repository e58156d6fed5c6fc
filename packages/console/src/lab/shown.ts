import { isPlayground, type LabRequest } from './catalogue.ts';
import { type Diagram, interestingUntil, layOut } from './diagram.ts';
import { type Orders, ordersOf, type Timeline, timelineOf } from './moment.ts';
import type { LabResult } from './simulation.ts';

/** A run and everything that was computed from it once. */
export interface Shown {
  /** The request of the run. For a recording, it is the last request. */
  readonly request: LabRequest;
  readonly result: LabResult;
  readonly diagram: Diagram;
  readonly timeline: Timeline;
  readonly orders: Orders;
  /** Where there is something to see at first. */
  readonly until: number;
}

/** Lays out a run for the page. */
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

/** Lets each lane begin at 0 ms, instead of at its first event: a paused process has none for a long time. */
function runningFromStart(diagram: Diagram): Diagram {
  const lives = diagram.lives.map((life) =>
    diagram.lives.find(({ lane }) => lane === life.lane) === life ? { ...life, from: 0 } : life,
  );
  return { ...diagram, lives: lives.toSorted((a, b) => a.from - b.from) };
}

/** The end of the part that the diagram shows at first. */
function firstInSight(request: LabRequest, result: LabResult, diagram: Diagram): number {
  const until = interestingUntil(diagram);
  if (isRecording(result)) return until;
  // The question is about the pause of n3. In the whole run, single pings would be too close together.
  if (request.scenario === 'suspicion') return 2_000;
  return isPlayground(request) ? 700 : until;
}
