import { COMMANDS } from '../../src/commands.ts';
import type { Traits } from '../../src/frame/traits.ts';

/** The traits that the command with this id declares. */
export function traitsOf(id: string): Traits {
  return (Reflect.get(COMMANDS, id) as { readonly traits: Traits }).traits;
}
