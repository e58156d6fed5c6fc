import { fnv1a } from '@grp/core/wire';

/** The colours of a terminal in bits, as from `getColorDepth` of Node.js. 1: no colours. */
export type ColourDepth = 1 | 8 | 24;

/** A cell of `width` columns in the colour `#rrggbb`. Without colours, it shows letters that depend on the colour. */
export function swatch(hex: string, width: number, depth: ColourDepth): string {
  if (depth === 1) return lettersOf(hex, width);
  const [red, green, blue] = channels(hex);
  const code = depth === 24 ? `2;${red};${green};${blue}` : `5;${cubeIndex(red, green, blue)}`;
  return `\u001B[48;${code}m${' '.repeat(width)}\u001B[0m`;
}

/** The colour depth of a stream, which may not be a terminal. */
export function depthOf(stream: { readonly isTTY?: boolean; getColorDepth?(): number }, off: boolean): ColourDepth {
  if (off || stream.isTTY !== true || stream.getColorDepth === undefined) return 1;
  const depth = stream.getColorDepth();
  return depth >= 24 ? 24 : depth >= 8 ? 8 : 1;
}

function channels(hex: string): [number, number, number] {
  const value = Number.parseInt(hex.slice(1), 16);
  return [(value >> 16) & 0xff, (value >> 8) & 0xff, value & 0xff];
}

/** The nearest of the 6 × 6 × 6 colours that follow the sixteen named ones. */
function cubeIndex(red: number, green: number, blue: number): number {
  const step = (channel: number): number => Math.round((channel / 255) * 5);
  return 16 + 36 * step(red) + 6 * step(green) + step(blue);
}

/**
 * Letters from a hash of the colour: the same colour always gives the same letters, and different ones nearly always
 * different letters.
 */
function lettersOf(hex: string, width: number): string {
  const hash = fnv1a(hex);
  let text = '';
  for (let index = 0; index < width; index++) text += String.fromCharCode(65 + (((hash >>> (index * 5)) & 0x1f) % 26));
  return text;
}
