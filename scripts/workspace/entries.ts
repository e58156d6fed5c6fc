// Reads the entries of the published packages, and the names that they export. An "entry" is a module that can be
// imported, such as `@grp/raft/protocol`. It is public unless it is only for grp's own packages.
import { readFileSync } from 'node:fs';
import { dirname, join, posix } from 'node:path';
import { entryFiles, publicPackages } from './packages.ts';

/** An entry that users may import. */
export interface PublicEntry {
  /** The name to import, such as `@grp/raft/protocol`. */
  readonly name: string;
  /** The directory of its package. */
  readonly folder: string;
  /** The source file that Node.js loads. */
  readonly source: string;
  /** The built declarations. */
  readonly types: string;
}

/** Matches the entries for grp's own packages. docs/compatibility.md has the same list. */
const ownEntry = /\/(?:internal(?:\/.*)?|api)$/;

/** Returns the entries that users may import, sorted by package. */
export function publicEntries(root: string): readonly PublicEntry[] {
  const entries = publicPackages(root).flatMap(({ folder, manifest }) =>
    Array.from(entryFiles(manifest), ([path, files]) => ({
      name: posix.join(manifest.name, path),
      folder,
      source: join(folder, files['@grp/source']),
      types: join(folder, files.types),
    })),
  );
  return entries.filter(({ name }) => !ownEntry.test(name));
}

/** Returns a module's exports, each as `value NAME` or `type NAME`. Follows `export * from` to relative paths. */
export function readNames(file: string): readonly string[] {
  const text = readFileSync(file, 'utf8').replaceAll(/\/\*[\s\S]*?\*\/|\/\/.*$/gm, '');
  const starExports = [...text.matchAll(/^export \* from '(\.[^']+)'/gm)].flatMap(([, path = '']) =>
    readNames(join(dirname(file), path)),
  );
  const listExports = [...text.matchAll(/^export (type )?\{([^}]*)\}/gm)].flatMap(([, isType, names = '']) =>
    names
      .split(',')
      .map((one) => one.trim())
      .filter((one) => one !== '')
      .map((one) => {
        const kind = isType !== undefined || one.startsWith('type ') ? 'type' : 'value';
        return `${kind} ${one.replace(/^type /, '').replace(/^.* as /, '')}`;
      }),
  );
  const declared = [
    ...text.matchAll(/^export (?:declare )?(?:async |abstract )?(const|function\*?|class|enum|type|interface) (\w+)/gm),
  ].map(([, kind = '', name = '']) => `${['type', 'interface'].includes(kind) ? 'type' : 'value'} ${name}`);
  return [...starExports, ...listExports, ...declared];
}
