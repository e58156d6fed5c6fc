// Renders the wall (wall.ts), the display of `grp gms workers`, as text for a terminal.
//
// Each worker gets a row with its status, its current colour, and a "strip" of its colours after the latest messages.
// All strips cover the same range of messages, so a disagreement shows as different colours within one column.
import { sanitizeText } from '@grp/core';
import type { Colours } from '../../../frame/output.ts';
import { swatch, type ColourDepth } from './terminal.ts';
import type { Wall, WallState, WallWorker, WorkerStatus } from './wall.ts';

interface DrawOptions {
  readonly colours: Colours;
  readonly depth: ColourDepth;
  readonly width: number;
  /** The id of the worker that the keys act on. */
  readonly selected: string | undefined;
  /** The last line, which lists the keys. */
  readonly help: string | undefined;
}

const stripTitle = 'LAST COLOURS';
/** The width of the block that shows a worker's current colour. */
const blockWidth = 6;

/** Returns a row for each worker, followed by a line that says whether they all agree. */
export function drawWall(wall: Wall, options: DrawOptions): string {
  const { colours, depth, width, selected, help } = options;
  const { state } = wall;
  const { workers } = state;
  const nameOf = ({ id, name = id }: WallWorker): string => sanitizeText(name);
  const nameWidth = Math.max('WORKER'.length, ...workers.map((worker) => nameOf(worker).length));
  const titles = `${'STATUS'.padEnd(9)} ${'VIEW'.padStart(6)} ${'SEQUENCE'.padStart(8)} COLOUR  `;
  const beside = `  ${'WORKER'.padEnd(nameWidth)} ${titles}`;
  // If the names would leave too little room for the strips, each name gets a line of its own.
  const isBeside = beside.length + stripTitle.length <= width;
  const title = isBeside ? beside : `  ${titles}`;
  // Each message takes one coloured column or, on a terminal without colours, two letters and a space.
  const cell = depth >= 8 ? 1 : 2;
  const room = Math.max(0, Math.floor((width - title.length) / (cell === 1 ? 1 : 3)));
  const newest = Math.max(...workers.map(({ sequence }) => sequence));
  const from = Math.max(1, newest - room + 1);
  const lines = workers.map((worker) => {
    const mark = `${worker.id === selected ? '›' : ' '}${worker.leads ? '★' : ' '}`;
    const status = colourByStatus(sanitizeText(worker.status).padEnd(9), worker.status, colours);
    const head = `${mark}${isBeside ? `${nameOf(worker).padEnd(nameWidth)} ` : `${nameOf(worker)}\n  `}${status}`;
    if (worker.status === 'unknown') return `${head} ${colours.dim(sanitizeText(worker.reason ?? ''))}`;
    const view = (worker.view === null ? '–' : `v${worker.view}`).padStart(6);
    const strip = wall
      .strip(worker.id, from, room)
      .map((colour) => (colour === undefined ? ' '.repeat(cell) : swatch(colour, cell, depth)))
      .join(cell === 1 ? '' : ' ');
    return `${head} ${view} ${String(worker.sequence).padStart(8)} ${swatch(worker.colour, blockWidth, depth)}  ${strip}`;
  });
  return [
    colours.dim(title + stripTitle),
    ...lines,
    '',
    verdictLine(state, colours),
    ...(help === undefined ? [] : [colours.dim(help)]),
  ].join('\n');
}

function verdictLine({ workers, equal, divergedAt, stuckAt, behind }: WallState, colours: Colours): string {
  if (divergedAt !== undefined) return colours.red(`● DIVERGED: different colours after message ${divergedAt}`);
  if (stuckAt !== undefined) return colours.red(`● STUCK: a worker waits in vain for message ${stuckAt}`);
  const names = behind.map(({ id, name = id }) => sanitizeText(name));
  if (names.length > 0) {
    return colours.yellow(`○ equal so far, but the last messages are missing at ${names.join(', ')}`);
  }
  if (equal === undefined) return colours.dim('○ nothing to compare yet');
  if (workers.every(({ status }) => status === 'unknown' || status === 'gone')) {
    return colours.yellow('○ equal so far, but no worker responds now');
  }
  return colours.green('● all equal: the same colour after every message');
}

function colourByStatus(text: string, status: WorkerStatus, colours: Colours): string {
  if (status === 'joined') return colours.green(text);
  return status === 'gone' || status === 'stuck' ? colours.red(text) : colours.yellow(text);
}
