// The types that describe a study, and helpers for reading its report. A study is a lesson of `grp lab` that runs the
// same events under several variants of a protocol, for example with FIFO, causal and total order. The studies
// themselves are in ../studies.
//
// The command line and the browser show a run as a space-time diagram, in which messages are arrows between processes.
// A "mark" is any other event in that diagram, such as a delivery or a crash.
import type { SpaceTimeEvent } from '../spacetime/events.ts';
import type { LabTrace } from '../trace/trace.ts';
import type { Plan } from './plan.ts';

/** One measurement or observation of a study. */
export interface StudyFact {
  readonly what: string;
  readonly value: string;
}

/** A snapshot of one server of a replicated log. It is valid from `at` until the server's next snapshot. */
export interface ServerState {
  /** The time of the snapshot, in ms since the start of the trace. */
  readonly at: number;
  readonly node: string;
  readonly role: 'follower' | 'pre-candidate' | 'candidate' | 'leader' | 'stopped';
  readonly term: number;
  /** The candidate that this server voted for in this term. */
  readonly vote: string | undefined;
  /** The servers that voted for this server in this term. */
  readonly votes: readonly string[];
  readonly log: readonly { readonly index: number; readonly term: number; readonly text: string }[];
  /** The index of the last entry that is on this server's disk. */
  readonly durable: number;
  /** The index of the last entry that this server knows to be committed. */
  readonly commit: number;
  /** When the server's timer fires. A leader then sends a heartbeat, and any other server starts an election. */
  readonly timerAt: number | undefined;
}

/** The result of a run of a study. */
export interface StudyReport {
  readonly variant: string;
  readonly seed: number;
  /** The SHA-256 of all events of the run, in hex. A replay must produce the same hash. */
  readonly traceHash: string;
  readonly violations: readonly {
    readonly checker: string;
    readonly message: string;
    readonly at?: number | undefined;
    readonly node?: string | undefined;
  }[];
  /**
   * Set if the faults don't allow the system to recover, so that only safety was checked and not progress. It is the
   * reason, as a clause such as "the link n1 – n2 is never repaired".
   */
  readonly unchecked?: string | undefined;
  /** The measurements and observations, in the order of the explanation. */
  readonly facts: readonly StudyFact[];
  readonly trace: LabTrace;
  /** Every state of every server, in order of time, if the study is about a replicated log. */
  readonly servers?: readonly ServerState[];
}

/** A multiple-choice question that the user answers before the run reveals the outcome. */
export interface StudyGuess {
  readonly question: string;
  readonly options: readonly string[];
  /** Returns the index of the correct option, given the report of a run with the study's unchanged plan. */
  readonly answer: (report: Pick<StudyReport, 'facts' | 'violations'>) => number;
  /**
   * Returns the time at which the diagram starts to give the answer away, in ms since the start of the trace. The
   * question has to be asked before then.
   */
  readonly toldAt: (report: Pick<StudyReport, 'trace' | 'violations'>) => number;
}

/** A lesson that runs the same events under two or more variants of a protocol, so that users can compare them. */
export interface LabStudy {
  readonly name: string;
  /** A question for the user to think about before the run. */
  readonly question: string;
  /** The answer to `question`. */
  readonly explanation: string;
  readonly guess: StudyGuess;
  /** The default seed. `expect` describes the runs with this seed, and other seeds may behave differently. */
  readonly seed: number;
  /** The default variant. */
  readonly variant: string;
  /** Maps the name of each variant to a short description. */
  readonly variants: Readonly<Record<string, string>>;
  /** For each variant, the names of the checkers that are expected to report a violation. */
  readonly expect: Readonly<Record<string, readonly string[]>>;
  /** The variants that must keep their guarantees under every plan. A violation under one of them is a bug in grp. */
  readonly sound: readonly string[];
  /** The kinds of messages that the diagram hides by default. */
  readonly hidden: readonly string[];
  /** Selects the important marks, which the diagram keeps when it has to omit rows. */
  readonly isKey?: (event: SpaceTimeEvent & { readonly type: 'mark' }) => boolean;
  /** The default plan, if the study lets users change its steps. */
  readonly plan?: Plan;
  /**
   * True if the study's events are scripted in code, so that the plan only adds faults. By default, the plan describes
   * everything that happens.
   */
  readonly isStory?: boolean;
  /** Runs the study, by default with its own plan. The same arguments always give the same report and hash. */
  run(variant: string, seed: number, plan?: Plan): StudyReport | Promise<StudyReport>;
}

/** Returns the time of the first mark that satisfies `holds`, or `Infinity` if there is none. */
export function firstMark(
  { trace }: Pick<StudyReport, 'trace'>,
  holds: (mark: SpaceTimeEvent & { readonly type: 'mark' }) => boolean,
): number {
  return trace.events.find((event) => event.type === 'mark' && holds(event))?.at ?? Infinity;
}

/** Returns the time of the earliest violation, or `Infinity` if no violation has a time. */
export function firstViolation({ violations }: Pick<StudyReport, 'violations'>): number {
  return Math.min(...violations.map(({ at }) => at ?? Infinity));
}

/** Returns the value of the first fact whose `what` begins with `start`, or an empty string if there is none. */
export function factOf({ facts }: Pick<StudyReport, 'facts'>, start: string): string {
  return facts.find(({ what }) => what.startsWith(start))?.value ?? '';
}
