/** The options of the console. */
export interface ConsoleOptions {
  /**
   * The directory that contains the built web page, which is then served at `/`. By default, the node serves only the
   * API routes, which are enough for `grp top`.
   */
  readonly page?: string | undefined;
  /**
   * The value of the dfs role's option `replicas`, which tells the console how many file servers must be running
   * (default 3).
   */
  readonly dfsReplicas?: number | undefined;
}
