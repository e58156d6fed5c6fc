import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

/** A `@deprecated` tag in the sources of a package. */
export interface Deprecation {
  readonly file: string;
  readonly note: string;
  /** The first word of the code after the comment: in a list of exports, the deprecated name. */
  readonly name: string;
}

/** An export to which a deprecation note sends programs. */
export interface Replacement {
  readonly file: string;
  /** What programs import, such as `@grp/raft/protocol`. */
  readonly entry: string;
  readonly name: string;
}

export function readDeprecations(root: string): readonly Deprecation[] {
  return globSync('packages/*/src/**/*.ts', { cwd: root }).flatMap((file) => {
    const tags = readFileSync(join(root, file), 'utf8').matchAll(
      /@deprecated\b([^]*?)\*\/\s*(?:type )?(?:\w+ as )?(\w*)/g,
    );
    return Array.from(tags, ([, text = '', name = '']) => {
      const [note = ''] = text.replaceAll(/\s*\n\s*\*?\s*/g, ' ').split(/ @(?:throws|example|param)\b/);
      return { file, note: note.trim(), name };
    });
  });
}

/** A note names an export in one of two ways: "Import it from `ENTRY`", or "`NAME` from `ENTRY`" (also "of"). */
export function replacementsOf({ file, note, name }: Deprecation): readonly Replacement[] {
  const found = note.matchAll(/(?:Import it|`(\w+)`) (?:from|of) `(@grp\/[\w./-]+)`/g);
  return Array.from(found, ([, other, entry = '']) => ({ file, entry, name: other ?? name }));
}

export function replacementsIn(root: string): readonly Replacement[] {
  return readDeprecations(root).flatMap(replacementsOf);
}
