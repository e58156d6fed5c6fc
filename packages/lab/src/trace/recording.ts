// Parses the file that a node writes with `grp node start --record`. The writer is `Recorder` in `@grp/host`, and
// merge.ts combines the parsed recordings of several nodes into one trace.
//
// The file has one JSON object per line: a header, then the events, and finally an `end` line that says how many events
// the recorder had to omit. If the node was killed, the `end` line is missing and the last line may be cut short.
import { parseRecord } from '@grp/core/internal';
import type { Operation } from '@grp/sim';
import type { Mark } from '../spacetime/events.ts';

/** The header of a recording, which is the first line that `grp node start --record` writes. */
export interface RecordingHead {
  readonly schema: 'grp.node.recording/1';
  /** The node's name. */
  readonly name: string;
  /** The node's id, which changes each time the node starts. */
  readonly id: string;
  /** The node's clock when the recording started, in Unix ms. The times of the events are relative to it. */
  readonly wallMs: number;
  /** The node's address for each of its roles, such as `gms`. */
  readonly addresses: Readonly<Record<string, string>>;
}

interface Recorded {
  /** The time in ms since the recording started. */
  readonly at: number;
  /** The part of the node that the event comes from, such as `gms` or `raft`. */
  readonly role: string;
  readonly label: string;
}
interface RecordedMessage extends Recorded {
  readonly kind: string;
  /** A digest of the message, which is the same in the sender's and the receiver's recording. */
  readonly key: string;
}
/** A message that the node sent. */
export interface RecordedDeparture extends RecordedMessage {
  readonly type: 'departure';
  /** The receiver's address, or its server id for a Raft message. */
  readonly to: string;
}
/** A message that the node received. */
export interface RecordedArrival extends RecordedMessage {
  readonly type: 'arrival';
  readonly from: string;
}
/** An event inside the node. */
export interface RecordedMark extends Recorded {
  readonly type: 'mark';
  readonly mark: Mark['mark'];
  /** Set if this mark reports a gap: how many events the recorder omitted just before it. */
  readonly missing?: number;
}
/** A client's request and its outcome. Like `at`, its `call` and `return` are relative to the recording's start. */
export type RecordedOperation = { readonly type: 'operation'; readonly at: number; readonly operation: Operation };

export type RecordedEvent = RecordedDeparture | RecordedArrival | RecordedMark | RecordedOperation;

/** The parsed recording of one node. */
export interface NodeRecording {
  readonly head: RecordingHead;
  readonly events: readonly RecordedEvent[];
  /**
   * How many events are missing, because the recorder omitted them or because the parser keeps only the first million.
   * If the node was killed, the count lacks any omissions that the recorder had not yet reported.
   */
  readonly omittedCount: number;
}

const markKinds: readonly Mark['mark'][] = ['send', 'deliver', 'view', 'state', 'crash', 'suspect', 'trouble'];
const eventsMax = 1_000_000;
const textMax = 300;

/**
 * Parses the recording of one node. Returns the recording, or a string that describes the first error. An incomplete
 * last line, which a killed process can leave behind, is ignored.
 */
export function parseRecordingFile(text: string): NodeRecording | string {
  const lines = text.split('\n');
  const isWhole = lines.at(-1) === '';
  if (isWhole) lines.pop();
  const head = parseHead(parseRecord(lines[0] ?? ''));
  if (typeof head === 'string') return head;
  const events: RecordedEvent[] = [];
  let overLimitCount = 0;
  let missingCount = 0;
  let endLineCount: number | undefined;
  for (const [index, line] of lines.slice(1).entries()) {
    const value = parseRecord(line);
    if (value?.['type'] === 'end' && isCount(value['omitted'])) {
      endLineCount = value['omitted'];
      continue;
    }
    const event = value === undefined ? undefined : parseEvent(value);
    if (event === undefined) {
      const isLastLine = index === lines.length - 2;
      if (isLastLine && !isWhole) break;
      return `line ${index + 2} is not an event of a recording`;
    }
    if (event.type === 'mark') missingCount += event.missing ?? 0;
    if (events.length < eventsMax) events.push(event);
    else overLimitCount++;
  }
  // The `end` line has the recorder's total. Without that line, fall back on the sum of the gaps that marks reported.
  return { head, events, omittedCount: overLimitCount + (endLineCount ?? missingCount) };
}

function parseHead(value: Readonly<Record<string, unknown>> | undefined): RecordingHead | string {
  const { schema, name, id, wallMs, addresses } = value ?? {};
  if (schema !== 'grp.node.recording/1') return 'its first line does not have the schema grp.node.recording/1';
  if (!isText(name) || !isText(id)) return 'its first line names no node';
  if (!isTime(wallMs)) return 'its first line has no wallMs';
  const given = typeof addresses === 'object' && addresses !== null ? Object.entries(addresses) : [];
  return { schema, name, id, wallMs, addresses: Object.fromEntries(given.filter(([, address]) => isText(address))) };
}

function parseEvent(value: Readonly<Record<string, unknown>>): RecordedEvent | undefined {
  const { type, at, role, kind, label, key, to, from, mark, operation, missing } = value;
  if (!isTime(at)) return undefined;
  if (type === 'operation') return isOperation(operation) ? { type, at, operation } : undefined;
  if (!isText(role) || !isText(label)) return undefined;
  if (type === 'mark') {
    const known = markKinds.find((one) => one === mark);
    if (known === undefined) return undefined;
    return { type, at, role, mark: known, label, ...(isCount(missing) && { missing }) };
  }
  if (!isText(kind) || !isText(key)) return undefined;
  if (type === 'departure') return isText(to) ? { type, at, role, to, kind, label, key } : undefined;
  if (type === 'arrival') return isText(from) ? { type, at, role, from, kind, label, key } : undefined;
  return undefined;
}

function isOperation(value: unknown): value is Operation {
  if (typeof value !== 'object' || value === null) return false;
  const { process, f, key, call, return: ended, type } = value as Readonly<Record<string, unknown>>;
  const isKnown = type === 'ok' || type === 'fail' || type === 'info';
  return isText(process) && isText(f) && isText(key) && isTime(call) && (ended === null || isTime(ended)) && isKnown;
}

function isText(value: unknown): value is string {
  return typeof value === 'string' && value.length <= textMax;
}

function isTime(value: unknown): value is number {
  return typeof value === 'number' && Number.isFinite(value) && value >= 0;
}

function isCount(value: unknown): value is number {
  return isTime(value) && Number.isInteger(value);
}
