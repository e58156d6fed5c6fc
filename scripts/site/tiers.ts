// Sorts the published packages into three "tiers" for presentation: the protocols, the packages that are built on them,
// and the parts that users get as dependencies.

/** Published packages that are shown together. */
export interface Tier {
  readonly title: string;
  /** The names of the packages' directories in `packages/`. */
  readonly folders: readonly string[];
}

/** The packages that each implement one protocol. */
export const seven: Tier = {
  title: 'The seven packages',
  folders: ['gms', 'ordering', 'tracker', 'transport-udp', 'raft', 'swim', 'dfs'],
};
const builtOnThem: Tier = {
  title: 'Built on them',
  folders: 'kv kv-server jobs messenger chat dfs-server s3 host node client cli sim lab'.split(' '),
};
const parts: Tier = {
  title: 'Parts',
  folders: [
    ...'core link storage grpc certificates memberlist-wire'.split(' '),
    ...'swim gms tracker raft chat http console web'.split(' ').map((role) => `${role}-server`),
  ],
};

/** The order in which docs/packages.md, the site, the API reference and the pages on npm show the packages. */
export const tiers: readonly Tier[] = [seven, builtOnThem, parts];

/**
 * Returns a package's README as it is published on npm, where the reader doesn't see the rest of the repository.
 * Appends a list of grp's main packages. A package in the tier "Parts" also gets a note below its title.
 */
export function withPlaceInGrp(readme: string, folder: string): string {
  const list = ({ folders }: Tier): string => folders.map((one) => `\`@grp/${one}\``).join(', ');
  const note = '> This is a part that gets installed with [the packages of grp](#the-packages-of-grp).\n\n';
  return `${parts.folders.includes(folder) ? readme.replace('\n\n', `\n\n${note}`) : readme}
## The packages of grp

- **${seven.title}:** ${list(seven)}.
- **${builtOnThem.title}:** ${list(builtOnThem)}.

All other packages are parts that get installed with these.
`;
}
