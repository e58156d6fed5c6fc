import { drawSpaceTime, spaceTimeLegend } from '../spacetime/draw.ts';
import type { SpaceTimeEvent } from '../spacetime/events.ts';
import { packTrace } from './pack.ts';
import type { LabTrace } from './trace.ts';

/** The formats in which a trace can be written. */
export const exportFormats = ['html', 'shiviz', 'perfetto', 'porcupine'] as const;
/** The name of a format that a trace can be written in. */
export type ExportFormat = (typeof exportFormats)[number];

/**
 * Writes a trace in one of these formats, as the text of a file.
 * @param page for `html`: the trace page of the console (default: a page that shows the diagram as text)
 */
export function exportTrace(trace: LabTrace, format: ExportFormat, page?: string): string {
  if (format === 'html') return htmlPage(trace, page);
  if (format === 'shiviz') return shivizLog(trace);
  return `${JSON.stringify(format === 'perfetto' ? perfettoTrace(trace) : porcupineOperations(trace))}\n`;
}

/** The most messages and marks in a page: under 500 KB when compressed. Later ones are left out. */
const eventsMax = 120_000;

/** A page that shows the diagram as text. It has the placeholders into which `htmlPage` writes the trace. */
const textPage = `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title></title>
</head>
<body>
<pre></pre>
<script type="application/json" id="trace"></script>
</body>
</html>
`;

/**
 * One page with the whole trace in it, which opens without a server.
 * @param page the trace page of the console (default: one that shows the diagram as text)
 */
function htmlPage(trace: LabTrace, page = textPage): string {
  const data = JSON.stringify(packTrace(trace, eventsMax)).replaceAll('<', '\\u003c');
  const written = page
    .replace('<title></title>', () => `<title>${escaped(trace.title)}</title>`)
    .replace('id="trace"></script>', () => `id="trace">${data}</script>`);
  return page === textPage ? written.replace('<pre></pre>', () => `<pre>${escaped(textOf(trace))}</pre>`) : written;
}

function textOf({ title, events, lanes }: LabTrace): string {
  const lines = drawSpaceTime(events, lanes, { width: 16 * lanes.length + 10, rowsMax: 2_000 });
  const drawn = lines.map((line) => line.map(({ text }) => text).join(''));
  return [title, '', ...drawn, '', spaceTimeLegend()].join('\n');
}

function escaped(text: string): string {
  return text.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('>', '&gt;');
}

/** One event of the Chrome trace format, which ui.perfetto.dev and chrome://tracing read. Times in µs. */
type ChromeEvent = Readonly<Record<'ph' | 'name' | 'pid' | 'tid', unknown> & Record<string, unknown>>;

const messageUs = 20;
const nsUs = 0.001;
// Perfetto rounds down to whole ns. With this distance, the order of events stays right.
const tickUs = 2 * nsUs;

// In Perfetto, each tid must be unique in the whole trace. A tid that equals the pid is the main thread.
const messagesOf = (pid: number): number => 2 * pid;
const stateOf = (pid: number): number => 2 * pid + 1;

/** A process per lane: its messages with arrows to where they arrive, its marks, and how long each view or term lasted. */
function perfettoTrace(trace: LabTrace): { readonly traceEvents: readonly ChromeEvent[] } {
  const { events, lanes } = trace;
  const pids = new Map(lanes.map((lane, index) => [lane, index + 1]));
  const departures = new Map(events.flatMap((event) => (event.type === 'departure' ? [[event.serial, event]] : [])));
  const arrived = new Set(events.flatMap((event) => (event.type === 'arrival' ? [event.serial] : [])));
  const out: ChromeEvent[] = lanes.flatMap((lane, index) => names(lane, index + 1));
  for (const { event, ts, dur } of laidOut(events)) {
    const pid = pids.get(event.lane) ?? 0;
    const position = { pid, tid: messagesOf(pid), ts };
    if (event.type === 'mark') {
      const scope = event.lane === '' ? 'g' : 't';
      out.push({ ph: 'i', s: scope, name: `${event.mark} ${event.label}`, cat: event.mark, ...position });
      continue;
    }
    const departure = departures.get(event.serial);
    const { label, kind } = departure ?? { label: '?', kind: 'message' };
    const isPaired = departure !== undefined && arrived.has(event.serial);
    const isSent = event.type === 'departure';
    // The newer form of an arrow. It belongs to its own slice, even if others start at the same time.
    const arrow = isPaired && {
      bind_id: `0x${event.serial.toString(16)}`,
      ...(isSent ? { flow_out: true } : { flow_in: true }),
    };
    const args = isSent ? { to: event.to, lost: !isPaired } : { from: event.from };
    const name = isSent ? label : `← ${label}`;
    out.push({ ph: 'X', name, cat: kind, ...position, dur, args, ...arrow });
  }
  return { traceEvents: [...out, ...bands(trace, pids)] };
}

/**
 * The start and the length of each slice. Perfetto drops slices that overlap on one thread without nesting. So each
 * slice ends before the next one begins, and slices of the same instant are 2 ns apart.
 */
function laidOut(events: readonly SpaceTimeEvent[]) {
  const laid: { readonly event: SpaceTimeEvent; readonly ts: number; dur: number }[] = [];
  const last = new Map<string, (typeof laid)[number]>();
  const sentAt = new Map<number, number>();
  for (const event of events) {
    const before = last.get(event.lane);
    const earliest = Math.max(
      before === undefined ? 0 : before.ts + tickUs,
      event.type === 'arrival' ? (sentAt.get(event.serial) ?? 0) + tickUs : 0,
    );
    const ts = us(Math.max(event.at * 1_000, earliest));
    if (before !== undefined) before.dur = us(Math.min(before.dur, ts - before.ts - nsUs));
    const one = { event, ts, dur: messageUs };
    if (event.type === 'departure') sentAt.set(event.serial, ts);
    last.set(event.lane, one);
    laid.push(one);
  }
  return laid;
}

/** Views, terms and roles: each lasts until the next of its process. */
function bands({ events }: LabTrace, pids: ReadonlyMap<string, number>): readonly ChromeEvent[] {
  const open = new Map<string, { readonly name: string; readonly at: number }>();
  const out: ChromeEvent[] = [];
  const close = (lane: string, at: number): void => {
    const begun = open.get(lane);
    if (begun === undefined) return;
    const ts = us(begun.at * 1_000);
    const pid = pids.get(lane) ?? 0;
    const dur = us(Math.max(0, us(at * 1_000) - ts - nsUs));
    out.push({ ph: 'X', name: begun.name, cat: 'view', pid, tid: stateOf(pid), ts, dur });
    open.delete(lane);
  };
  for (const event of events) {
    if (event.type !== 'mark' || event.lane === '') continue;
    if (event.mark === 'view' || event.mark === 'crash') close(event.lane, event.at);
    if (event.mark === 'view') open.set(event.lane, { name: event.label, at: event.at });
  }
  const endsAt = events.at(-1)?.at ?? 0;
  for (const lane of open.keys()) close(lane, endsAt);
  return out;
}

function names(lane: string, pid: number): readonly ChromeEvent[] {
  const named = [
    ['process_name', messagesOf(pid), lane],
    ['thread_name', messagesOf(pid), 'messages'],
    ['thread_name', stateOf(pid), 'view or term'],
  ] as const;
  return named.map(([name, tid, text]) => ({ ph: 'M', name, pid, tid, args: { name: text } }));
}

/** Whole nanoseconds. */
function us(time: number): number {
  return Math.round(time * 1_000) / 1_000;
}

/**
 * The operations of the clients, for Porcupine (Athalye 2017), as its Go type `Operation` reads them from JSON. Times in µs. Operations that certainly failed are left out.
 * Operations with an unknown result return after all others, so that the checker may place them at any later time.
 */
function porcupineOperations({ operations, events }: LabTrace) {
  const clients = new Map<string, number>();
  let lastAt = events.at(-1)?.at ?? 0;
  for (const operation of operations) lastAt = Math.max(lastAt, operation.return ?? operation.call);
  return operations
    .filter(({ type }) => type !== 'fail')
    .map((operation) => {
      const { process, f, key, value, call, out, type } = operation;
      const client = clients.get(process) ?? clients.size;
      clients.set(process, client);
      const isKnown = type === 'ok' && operation.return !== null;
      return {
        ClientId: client,
        Input: { op: f, key, value },
        Call: Math.round(call * 1_000),
        // Null: it is unknown whether the operation took effect. A model must accept both.
        Output: isKnown ? { value: out } : null,
        Return: Math.round((isKnown ? operation.return : lastAt + 1) * 1_000),
      };
    });
}

/** The default pattern of ShiViz. It reads a file with the pattern in the first line. */
const format = '(?<event>.*)\\n(?<host>\\S*) (?<clock>{.*})';

/**
 * A log for ShiViz (Beschastnikh et al. 2016): its pattern, an empty line, and then two lines for each event: a
 * description, and the process with its vector clock. Events of the whole system are left out.
 */
function shivizLog({ events }: LabTrace): string {
  const labels = new Map<number, string>();
  for (const event of events) if (event.type === 'departure') labels.set(event.serial, event.label);
  const lines = [format, ''];
  for (const { event, clock } of vectorClocks(events)) {
    const named = Object.fromEntries(Object.entries(clock).map(([lane, count]) => [host(lane), count]));
    lines.push(eventText(event, labels).replaceAll(/\s+/g, ' '), `${host(event.lane)} ${JSON.stringify(named)}`);
  }
  return `${lines.join('\n')}\n`;
}

function eventText(event: SpaceTimeEvent, labels: ReadonlyMap<number, string>): string {
  const at = `${event.at.toFixed(1)} ms`;
  if (event.type === 'departure') return `sends ${event.label} to ${event.to} (${at})`;
  if (event.type === 'arrival') return `receives ${labels.get(event.serial) ?? '?'} from ${event.from} (${at})`;
  return `${event.mark} ${event.label} (${at})`;
}

/** A process without a blank, which would end its name. */
function host(lane: string): string {
  return lane.replaceAll(/\s+/g, '_');
}

/**
 * The vector clock of every event with a lane, in order: how many events of each process come before this one, including
 * itself (Mattern 1989, Fidge 1988). Each event is one step of its process. An arrival also
 * includes the clock of its departure, which must come first.
 */
function* vectorClocks(
  events: readonly SpaceTimeEvent[],
): Generator<{ readonly event: SpaceTimeEvent; readonly clock: Readonly<Record<string, number>> }> {
  const clocks = new Map<string, Map<string, number>>();
  const departed = new Map<number, ReadonlyMap<string, number>>();
  for (const event of events) {
    if (event.lane === '') continue;
    const clock = clocks.get(event.lane) ?? new Map<string, number>();
    clocks.set(event.lane, clock);
    if (event.type === 'arrival') {
      for (const [lane, count] of departed.get(event.serial) ?? []) {
        clock.set(lane, Math.max(clock.get(lane) ?? 0, count));
      }
    }
    clock.set(event.lane, (clock.get(event.lane) ?? 0) + 1);
    if (event.type === 'departure') departed.set(event.serial, new Map(clock));
    yield { event, clock: Object.fromEntries(clock) };
  }
}
