// Shows arbitrary RGB colours on a terminal, for `grp gms workers`. It falls back to the 256-colour palette, and then
// to letters.
import { fnv1a } from '@grp/core/internal';

/** A terminal's colour depth in bits, as in Node's `getColorDepth`. 1 means no colours. */
export type ColourDepth = 1 | 8 | 24;

/** Returns a block of `width` columns in the colour `#rrggbb`. At depth 1, letters stand in for the colour. */
export function swatch(hex: string, width: number, depth: ColourDepth): string {
  if (depth === 1) return lettersOf(hex, width);
  const [red, green, blue] = channels(hex);
  const code = depth === 24 ? `2;${red};${green};${blue}` : `5;${cubeIndex(red, green, blue)}`;
  return `\u001B[48;${code}m${' '.repeat(width)}\u001B[0m`;
}

/**
 * Returns a stream's colour depth. It is 1 if colours are `off`, or if the stream is not a terminal or has fewer than
 * 256 colours.
 */
export function depthOf(stream: { readonly isTTY?: boolean; getColorDepth?(): number }, off: boolean): ColourDepth {
  if (off || stream.isTTY !== true || stream.getColorDepth === undefined) return 1;
  const depth = stream.getColorDepth();
  return depth >= 24 ? 24 : depth >= 8 ? 8 : 1;
}

function channels(hex: string): [number, number, number] {
  const value = Number.parseInt(hex.slice(1), 16);
  return [(value >> 16) & 0xff, (value >> 8) & 0xff, value & 0xff];
}

/** Approximates a colour in the 256-colour palette, whose entries 16 to 231 form a 6 × 6 × 6 RGB cube. */
function cubeIndex(red: number, green: number, blue: number): number {
  const step = (channel: number): number => Math.round((channel / 255) * 5);
  return 16 + 36 * step(red) + 6 * step(green) + step(blue);
}

/** Hashes a colour to letters. The same colour always gives the same letters, and different colours rarely do. */
function lettersOf(hex: string, width: number): string {
  const hash = fnv1a(hex);
  let text = '';
  for (let index = 0; index < width; index++) text += String.fromCharCode(65 + (((hash >>> (index * 5)) & 0x1f) % 26));
  return text;
}
