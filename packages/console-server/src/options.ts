/** The options of the console. */
export interface ConsoleOptions {
  /** The directory of the built page, which is then served at `/` (default: only the routes, as `grp top` needs them). */
  readonly page?: string | undefined;
  /** The option `replicas` of the role dfs, so that the console knows how many file servers must run (default 3). */
  readonly dfsReplicas?: number | undefined;
}
