import { sanitizeText } from '@grp/core';
import type { Colours } from '../../../frame/output.ts';
import { swatch, type ColourDepth } from './terminal.ts';
import type { Wall, WallState, WallWorker, WorkerStatus } from './wall.ts';

interface DrawOptions {
  readonly colours: Colours;
  readonly depth: ColourDepth;
  readonly width: number;
  /** The worker that keys act on. */
  readonly selected: string | undefined;
  readonly help: string | undefined;
}

const stripTitle = 'LAST COLOURS';
const blockWidth = 6;

/**
 * The wall as text: one line for each worker, with its present colour and its last ones, and below whether all are
 * equal.
 */
export function drawWall(wall: Wall, options: DrawOptions): string {
  const { colours, depth, width, selected, help } = options;
  const { state } = wall;
  const { workers } = state;
  const nameOf = ({ id, name = id }: WallWorker): string => sanitizeText(name);
  const nameWidth = Math.max('WORKER'.length, ...workers.map((worker) => nameOf(worker).length));
  const titles = `${'STATUS'.padEnd(9)} ${'VIEW'.padStart(6)} ${'SEQUENCE'.padStart(8)} COLOUR  `;
  const beside = `  ${'WORKER'.padEnd(nameWidth)} ${titles}`;
  // A long name gets a line of its own, so that the colours keep their room.
  const isBeside = beside.length + stripTitle.length <= width;
  const title = isBeside ? beside : `  ${titles}`;
  const cell = depth >= 8 ? 1 : 2;
  const room = Math.max(0, Math.floor((width - title.length) / (cell === 1 ? 1 : 3)));
  const newest = Math.max(...workers.map(({ sequence }) => sequence));
  const from = Math.max(1, newest - room + 1);
  const lines = workers.map((worker) => {
    const mark = `${worker.id === selected ? '›' : ' '}${worker.leads ? '★' : ' '}`;
    const status = paint(sanitizeText(worker.status).padEnd(9), worker.status, colours);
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
    lamp(state, colours),
    ...(help === undefined ? [] : [colours.dim(help)]),
  ].join('\n');
}

function lamp({ workers, equal, divergedAt, stuckAt, behind }: WallState, colours: Colours): string {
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

function paint(text: string, status: WorkerStatus, colours: Colours): string {
  if (status === 'joined') return colours.green(text);
  return status === 'gone' || status === 'stuck' ? colours.red(text) : colours.yellow(text);
}
