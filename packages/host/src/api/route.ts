// Declares the routes of the HTTP API.
//
// A role describes its API as a table of routes, which it creates with `get` and `post`. Each route is used on both
// sides of the connection. In the node, `serve` (http/serve.ts) registers it, so that requests are validated and passed
// to `answer`. The command line builds a command from the same route, which sends the request and prints the response
// with `text`.
import type { TokenRight } from '@grp/core';
import { checkOptions, checkValue, is, required, tokenRights, type OptionChecks } from '@grp/core/internal';
import { isField, type Fields, type Input } from './fields.ts';

type Path = `/v1/${string}/${string}`;

/**
 * Describes one request of the HTTP API and the command that sends it. For example, the route `/v1/raft/promote` also
 * defines `grp raft promote`. `Role` is the type of the object in the node that handles the request.
 */
export interface Route<Role, Args extends Fields, Flags extends Fields, Result> {
  readonly method: 'GET' | 'POST';
  readonly path: Path;
  /** A one-line summary, shown in the command's help and by `GET /v1`. */
  readonly summary: string;
  readonly description?: string;
  /** Examples for the help. Each key is a description, and its value is the command line. */
  readonly examples?: Readonly<Record<string, string>>;
  /** The parameters that become positional arguments, in this order. They are required unless marked `optional`. */
  readonly args?: Args;
  /** The optional parameters, which become the flags of the command. */
  readonly flags?: Flags;
  /**
   * The default of `--timeout` (5,000 if omitted). If a POST route has the flag `timeoutMs`, the command also sends the
   * timeout to the node.
   */
  readonly waitMs?: number;
  /** Set this if only the leader of the Raft group can respond, so that the command looks for the leader. */
  readonly asks?: 'leader';
  /** The weakest right that a token needs for this request (default `all`). */
  readonly right?: TokenRight;
  /**
   * If set, each successful request is logged with the name of its token and the values of these parameters. Don't list
   * parameters that contain secrets.
   */
  readonly logs?: readonly string[];
  /** The HTTP status of a success (default 200). Use 202 if the work continues after the response. */
  readonly status?: number;
  /** The size limit of the request body (default: the host's setting `bodyBytesMax`). */
  readonly bodyBytesMax?: number;
  /** Whether a POST without a body is accepted, as if it had no parameters (default: false). */
  readonly mayOmitBody?: boolean;
  /** Handles the request in the node, and returns the body of the response. It throws a `GrpError` to fail. */
  readonly answer: (role: Role, input: Input<Args, Flags>, request: RequestFacts) => Result | Promise<Result>;
  /** Formats the response for the command line. Omit it if the route has a hand-written command, or no command. */
  readonly text?: (result: Result, terminal: Terminal) => string;
}

/** What `answer` is told about a request, in addition to its parameters. */
interface RequestFacts {
  /** Aborts when the client disconnects before it has its response. */
  readonly signal: AbortSignal;
  /** Registers a function to run after the response has been sent. */
  readonly onAnswered: (run: () => void) => void;
}

/** The helpers that a route's `text` uses for formatting. If the terminal has no colours, they return plain text. */
export interface Terminal {
  /** Formats a table with column titles. The cells are sanitized, so they may contain untrusted text. */
  readonly table: <Row>(rows: readonly Row[], columns: readonly Column<Row>[]) => string;
  readonly dim: (text: string) => string;
  readonly red: (text: string) => string;
  /** Colours a state, such as `alive` or `down`, according to its meaning. */
  readonly state: (word: string) => string;
}

/** One column of a table in the terminal. */
export interface Column<Row> {
  readonly title: string;
  readonly text: (row: Row) => string;
  /** Adds colour to a cell that is already formatted. */
  readonly paint?: (cell: string, row: Row) => string;
  readonly align?: 'left' | 'right';
}

/** A route without the properties that `get` and `post` fill in. */
type Entry<Role, Args extends Fields, Flags extends Fields, Result> = Omit<
  Route<Role, Args, Flags, Result>,
  'method' | 'path'
>;

const isPath = is.such('a path such as /v1/seats/list', (value) => typeof value === 'string' && value.startsWith('/'));

const entryChecks: OptionChecks<Entry<never, Fields, Fields, never>> = {
  summary: is.string,
  description: is.string,
  examples: is.recordOf(is.string),
  args: is.recordOf(isField),
  flags: is.recordOf(isField),
  waitMs: is.duration,
  asks: is.oneOf('leader'),
  right: is.oneOf(...tokenRights),
  logs: is.listOf(is.string),
  status: is.whole({ min: 100, max: 599 }),
  bodyBytesMax: is.whole({ min: 1 }),
  mayOmitBody: is.boolean,
  answer: required(is.function),
  text: is.function,
};

function checkEntry(call: string, path: string, entry: object): void {
  checkValue(call, 'path', path, isPath);
  checkOptions(`${call}('${path}')`, entry, entryChecks, { isKept: true });
}

/** Declares a route that only reads. Its parameters are sent in the query string. */
export function get<Role, Result extends object, Args extends Fields = {}, Flags extends Fields = {}>(
  path: Path,
  entry: Entry<Role, Args, Flags, Result>,
): Route<Role, Args, Flags, Result> {
  checkEntry('get', path, entry);
  return { method: 'GET', path, ...entry };
}

/** Declares a route that changes something. Its parameters are sent as a JSON object in the body. */
export function post<Role, Result extends object, Args extends Fields = {}, Flags extends Fields = {}>(
  path: Path,
  entry: Entry<Role, Args, Flags, Result>,
): Route<Role, Args, Flags, Result> {
  checkEntry('post', path, entry);
  return { method: 'POST', path, ...entry };
}
