// Turns the events in one node's history into readable lines, which overview.ts passes on to the console. An event's
// `noun` names its source: `swim` (the membership), `gms` (the multicast group), `raft`, or the `node` itself.
import { logName } from '../cluster/group-reports.ts';
import { number, record, text, type Json } from '../cluster/read.ts';
import { durationText } from '../duration-text.ts';
import { lastingReasons, leaderIn } from './event-fields.ts';

/** An event as a line of text, for the console's list of events. */
export interface EventLine {
  readonly at: number;
  readonly words: string;
  readonly tone: 'plain' | 'good' | 'warn' | 'bad';
}

/** For each type of membership event, the words that follow the member's name, and the tone of the line. */
const memberWords: Readonly<Record<string, readonly [words: string, tone: EventLine['tone']]>> = {
  join: ['has joined', 'good'],
  alive: ['responds again', 'good'],
  suspect: ['is slow to respond', 'warn'],
  down: ['is down', 'bad'],
  leave: ['has left', 'plain'],
  conflict: ['is the name of two nodes', 'bad'],
};

/**
 * Describes the events of one node, the newest first. Leaves out transient states, such as an election in progress, and
 * events that only repeat what an earlier line has said.
 */
export function eventLines(events: readonly Json[]): readonly EventLine[] {
  const shown: Shown = { leaders: new Map(), isReady: false };
  const lines: EventLine[] = [];
  for (const event of events) {
    const line = lineOf(shown, event);
    if (line !== undefined) lines.push({ at: number(event['at']), ...line });
  }
  return lines.toReversed();
}

/** What earlier lines have said, so that later ones do not repeat it. */
interface Shown {
  readonly leaders: Map<string, string>;
  isReady: boolean;
}

/** A line without its time, or undefined if the event gets no line. */
type Line = Omit<EventLine, 'at'> | undefined;

function lineOf(shown: Shown, event: Json): Line {
  const type = text(event['type']);
  switch (event['noun']) {
    case 'swim': {
      if (!Object.hasOwn(memberWords, type)) return undefined;
      const [words, tone] = memberWords[type] as (typeof memberWords)[string];
      return { words: `${text(record(event['member'])['name'], text(event['name']))} ${words}`, tone };
    }
    case 'gms':
      return type === 'excluded' ? { words: 'The multicast group has excluded this node', tone: 'bad' } : undefined;
    case 'raft':
      return type === 'role' ? leaderLine(shown, event) : undefined;
    case 'node':
      return type === 'absent' ? absenceLine(event) : readinessLine(shown, event);
    default:
      return undefined;
  }
}

function leaderLine({ leaders }: Shown, event: Json): Line {
  const group = text(event['group'], 'raft');
  const leader = leaderIn(event);
  if (leader === '' || leaders.get(group) === leader) return undefined;
  leaders.set(group, leader);
  return { words: `${leader} leads ${logName(group)}`, tone: 'plain' };
}

function absenceLine({ cause, forMs }: Json): Line {
  const what = cause === 'pause' ? 'was frozen' : 'did not run';
  return { words: `This node ${what} for ${durationText(number(forMs))}`, tone: cause === 'stop' ? 'plain' : 'bad' };
}

function readinessLine(shown: Shown, event: Json): Line {
  if (event['type'] === 'stopping') {
    shown.isReady = false;
    return { words: 'This node stops', tone: 'plain' };
  }
  const reasons = lastingReasons(event);
  if (reasons.length > 0) {
    shown.isReady = false;
    return { words: `This node is not ready: ${reasons.join('; ')}`, tone: 'bad' };
  }
  if (event['type'] !== 'ready' || shown.isReady) return undefined;
  shown.isReady = true;
  return { words: 'This node is ready', tone: 'good' };
}
