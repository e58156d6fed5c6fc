import { parseRecord } from '@grp/core';
import type { Operation } from '@grp/sim';
import type { Mark } from '../spacetime/events.ts';

/** The first line of what `grp node start --record` writes. */
export interface RecordingHead {
  readonly schema: 'grp.node.recording/1';
  /** The node's name, and its id for this start. */
  readonly name: string;
  readonly id: string;
  /** Its clock at `at: 0`, in Unix ms. */
  readonly wallMs: number;
  /** Its addresses, by role. */
  readonly addresses: Readonly<Record<string, string>>;
}

interface Recorded {
  readonly at: number;
  readonly role: string;
  readonly label: string;
}
interface RecordedMessage extends Recorded {
  readonly kind: string;
  /** The same in both recordings of a message. */
  readonly key: string;
}
/** A message that left. */
export interface RecordedDeparture extends RecordedMessage {
  readonly type: 'departure';
  /** An address, or for raft a server's id. */
  readonly to: string;
}
export interface RecordedArrival extends RecordedMessage {
  readonly type: 'arrival';
  readonly from: string;
}
/** An event inside the node. */
export interface RecordedMark extends Recorded {
  readonly type: 'mark';
  readonly mark: Mark['mark'];
  /** How many events before this one are missing in the file. */
  readonly missing?: number;
}
/** A request of a client and its response; `call` and `return` are times like `at`. */
export type RecordedOperation = { readonly type: 'operation'; readonly at: number; readonly operation: Operation };

export type RecordedEvent = RecordedDeparture | RecordedArrival | RecordedMark | RecordedOperation;

/** One node's file. */
export interface NodeRecording {
  readonly head: RecordingHead;
  readonly events: readonly RecordedEvent[];
  /**
   * Events that the recorder left out, from the last line. A killed node has no last line; then the other lines count.
   */
  readonly omittedCount: number;
}

const markKinds: readonly Mark['mark'][] = ['send', 'deliver', 'view', 'state', 'crash', 'suspect', 'trouble'];
const eventsMax = 1_000_000;
const textMax = 300;

/**
 * Reads the recording of one node. Returns the recording, or a description of the first error. An incomplete last line,
 * as a killed process leaves it, is ignored.
 */
export function parseRecordingFile(text: string): NodeRecording | string {
  const lines = text.split('\n');
  const isWhole = lines.at(-1) === '';
  if (isWhole) lines.pop();
  const head = parseHead(parseRecord(lines[0] ?? ''));
  if (typeof head === 'string') return head;
  const events: RecordedEvent[] = [];
  let beyondCount = 0;
  let missingCount = 0;
  let saidCount: number | undefined;
  for (const [index, line] of lines.slice(1).entries()) {
    const value = parseRecord(line);
    if (value?.['type'] === 'end' && isCount(value['omitted'])) {
      saidCount = value['omitted'];
      continue;
    }
    const event = value === undefined ? undefined : parseEvent(value);
    if (event === undefined) {
      if (index === lines.length - 2 && !isWhole) break;
      return `line ${index + 2} is not an event of a recording`;
    }
    if (event.type === 'mark') missingCount += event.missing ?? 0;
    if (events.length < eventsMax) events.push(event);
    else beyondCount++;
  }
  return { head, events, omittedCount: beyondCount + (saidCount ?? missingCount) };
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
