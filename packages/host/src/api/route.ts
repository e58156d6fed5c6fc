import {
  checkOptions,
  checkValue,
  is,
  required,
  tokenRights,
  type OptionChecks,
  type TokenRight,
} from '@grp/core/edge';
import { isField, type Fields, type Input } from './fields.ts';

type Path = `/v1/${string}/${string}`;

/**
 * One request of the HTTP API, and the command that sends it: `/v1/raft/promote` is `grp raft promote`. Both follow
 * from this entry. `Role` is the part of the node that responds.
 */
export interface Route<Role, Args extends Fields, Flags extends Fields, Result> {
  readonly method: 'GET' | 'POST';
  readonly path: Path;
  /** Other paths with the same response, for programs of earlier versions. */
  readonly aliases?: readonly Path[];
  /** One line for the help and for `GET /v1`. */
  readonly summary: string;
  readonly description?: string;
  /** Examples: a description and the command. */
  readonly examples?: Readonly<Record<string, string>>;
  /** Required values: the arguments of the command, in this order. */
  readonly args?: Args;
  /** Optional values: the flags of the command. */
  readonly flags?: Flags;
  /** The default of `--timeout` (5,000). If the request has `timeoutMs`, the node gets this value. */
  readonly waitMs?: number;
  /** Only the leader of the raft group can respond, so the command looks for it. Default: every node can respond. */
  readonly asks?: 'leader';
  /** The least right of a token that may send it (default `all`). */
  readonly right?: TokenRight;
  /** Logs each request that succeeds, with the name of its token and these values. They must not be secrets. */
  readonly logs?: readonly string[];
  /** The status of the response (default 200). 202: the work has started but is not finished. */
  readonly status?: number;
  readonly bodyBytesMax?: number;
  /**
   * Ignores unknown values, and accepts a POST without a body, because programs of earlier versions send such requests.
   * Default: they are refused, but a GET without values ignores its query.
   */
  readonly ignoresUnknown?: boolean;
  /** Runs in the node, and returns the response. @throws GrpError */
  readonly answer: (role: Role, input: Input<Args, Flags>, request: RequestFacts) => Result | Promise<Result>;
  /**
   * Runs in the command line, and returns the response as text. Without it, the command has its own class or does not
   * exist.
   */
  readonly text?: (result: Result, terminal: Terminal) => string;
}

/** Further data about a request. */
interface RequestFacts {
  /** Aborts when the client disconnects before it has its response. */
  readonly signal: AbortSignal;
  /** Calls a function after the response was sent. */
  readonly onAnswered: (run: () => void) => void;
}

/** Functions of the command line to print a response. Without a colour terminal, they return plain text. */
export interface Terminal {
  /** A table with titles. All cells are safe to print. */
  readonly table: <Row>(rows: readonly Row[], columns: readonly Column<Row>[]) => string;
  readonly dim: (text: string) => string;
  readonly red: (text: string) => string;
  /** A word such as `alive` or `down`, in its colour. */
  readonly state: (word: string) => string;
}

/** One column of a table in the terminal. */
export interface Column<Row> {
  readonly title: string;
  readonly text: (row: Row) => string;
  /** Colours the finished cell. */
  readonly paint?: (cell: string, row: Row) => string;
  readonly align?: 'left' | 'right';
}

/** An entry of the table without the parts that `get` and `post` add. */
type Entry<Role, Args extends Fields, Flags extends Fields, Result> = Omit<
  Route<Role, Args, Flags, Result>,
  'method' | 'path'
>;

const isPath = is.such('a path such as /v1/seats/list', (value) => typeof value === 'string' && value.startsWith('/'));

const entryChecks: OptionChecks<Entry<never, Fields, Fields, never>> = {
  aliases: is.listOf(isPath),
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
  ignoresUnknown: is.boolean,
  answer: required(is.function),
  text: is.function,
};

function checkEntry(call: string, path: string, entry: object): void {
  checkValue(call, 'path', path, isPath);
  checkOptions(`${call}('${path}')`, entry, entryChecks, { isKept: true });
}

/** A request that reads. Its input is in the query. */
export function get<Role, Result extends object, Args extends Fields = {}, Flags extends Fields = {}>(
  path: Path,
  entry: Entry<Role, Args, Flags, Result>,
): Route<Role, Args, Flags, Result> {
  checkEntry('get', path, entry);
  return { method: 'GET', path, ...entry };
}

/** A request that changes something. Its input is a JSON object. */
export function post<Role, Result extends object, Args extends Fields = {}, Flags extends Fields = {}>(
  path: Path,
  entry: Entry<Role, Args, Flags, Result>,
): Route<Role, Args, Flags, Result> {
  checkEntry('post', path, entry);
  return { method: 'POST', path, ...entry };
}
