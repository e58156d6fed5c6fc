// Lets a role tell the program about itself, even if the server runs on a thread or in another process. `openNode` of
// `@grp/node` learns in this way when the roles are ready, and how to reach the file server.
//
// The role's service is a `Feed`, and the program passes a `Follower` when it opens the store. The values travel as
// thread messages (serve-thread.ts), and as lines of JSON between processes (shared-server.ts).

/** Calls the listener with the current value, and again after each change, until the returned function is called. */
export type Feed = (listener: (value: unknown) => void) => () => void;

/** The program's end of a feed. After a takeover by another process, the values come from that process's server. */
export interface Follower {
  /** The name of the role whose service is the feed. */
  readonly role: string;
  readonly onValue: (value: unknown) => void;
}
