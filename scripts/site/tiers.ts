/** Published packages that are shown together. */
export interface Tier {
  readonly title: string;
  /** In `packages/`. */
  readonly folders: readonly string[];
}

/** The packages that each implement one protocol. */
export const seven: Tier = {
  title: 'The seven packages',
  folders: ['gms', 'ordering', 'tracker', 'transport-udp', 'raft', 'swim', 'dfs'],
};
const builtOnThem: Tier = {
  title: 'Built on them',
  folders: 'kv kv-server jobs messenger chat dfs-server s3 host node cli sim lab'.split(' '),
};
const parts: Tier = {
  title: 'Parts',
  folders: [
    ...'core link storage grpc memberlist-wire'.split(' '),
    ...'swim gms tracker raft chat http console web'.split(' ').map((role) => `${role}-server`),
  ],
};

/** The order in which the README, the site, the API reference and the pages on npm show the packages. */
export const tiers: readonly Tier[] = [seven, builtOnThem, parts];

/** Adds to the README of a package what a reader on npm cannot see: where the package stands among the others. */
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
