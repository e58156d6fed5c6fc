import { pairs } from '@grp/host/api';
import type { Swim, SwimConfig, SwimOptions, SwimPorts, Tags } from '@grp/swim';

/** The options of the role swim. The seeds, the key, the label and the preset are options of the host. */
export interface SwimRoleOptions {
  /** Other members see them. */
  readonly tags?: Tags | undefined;
  /** Settings that differ from the preset. */
  readonly config?: Partial<SwimConfig> | undefined;
  /** Creates the member, for tests (default: `createSwim` of `@grp/swim`). */
  readonly create?: ((ports: SwimPorts, options: SwimOptions) => Swim) | undefined;
}

/** The role swim in the help of the command line. */
export const swimHelp = {
  name: 'swim',
  summary: 'Membership and failure detection',
  flags: { tags: { ...pairs('tags of the member, separated by commas'), typedAs: 'tag' } },
  aliases: { tags: 'tags', swim: 'config' },
};
