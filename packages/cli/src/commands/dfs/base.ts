// `DfsCommand`, the base class of the `grp dfs` commands that work with files. It chooses the nodes to ask, fails over
// between them, and adds hints to common errors.
//
// It also hides a difference between operating systems. Unicode can encode an accented letter as one code point or as
// two. Both forms look the same, but they are different names to the store. So if nothing is found under a name or
// prefix as the user typed it, the commands try its other forms (see `unicodeVariants` in files.ts).
import { GrpError } from '@grp/core';
import { escapeName } from '@grp/core/internal';
import { dfsApi } from '@grp/dfs-server/api';
import type { Fields, Given, Route } from '@grp/host/api';
import { GrpCommand, type GlobalFlags } from '../../frame/base.ts';
import { invocation } from '../../frame/errors.ts';
import { toGrpError } from '../../frame/exit.ts';
import { accessFlags, flagWords } from '../../frame/flags.ts';
import { reworded } from '../../client/failure.ts';
import { GroupClient } from '../../client/group-client.ts';
import type { NodeClient } from '../../client/http-client.ts';
import { lookUp } from '../../client/processes.ts';
import { checkName, unicodeVariants } from './files.ts';
import { allPages } from './pages.ts';

/**
 * The default timeout of a request. It is a little longer than the time after which the store gives up on a stalled
 * transfer, so that the user sees the error of the store and not a bare timeout.
 */
export const transferTimeoutMs = 40_000;

/** The flags that select a store and give access to it. A command that is suggested in a hint must repeat them. */
const placeFlags = ['node', 'dir', 'config', ...accessFlags] as const;

export abstract class DfsCommand extends GrpCommand {
  /**
   * Returns clients for the nodes in `--node`. Without that flag, returns them for all file servers of the local
   * cluster that are running and not paused, so that the command can fail over.
   */
  async clients(flags: GlobalFlags): Promise<readonly [NodeClient, ...NodeClient[]]> {
    return this.servingClients(
      flags,
      ({ roles, pid }) => roles.includes('dfs') && lookUp(pid)?.paused !== true,
      transferTimeoutMs,
    );
  }

  /**
   * Sends a read request, with failover. A list without a `limit` is returned with all its pages. If a `name` or a
   * `prefix` in the input matches nothing, its other Unicode forms are tried.
   */
  override async request<Args extends Fields, Flags extends Fields, Result extends object>(
    route: Route<never, Args, Flags, Result>,
    input: Given<Args, Flags>,
    flags: GlobalFlags,
  ): Promise<Result> {
    const { name, prefix = '', local }: { name?: string; prefix?: string; local?: boolean } = input;
    this.sayIfLocal(local);
    const stored = {
      ...input,
      ...(name !== undefined && { name: await this.storedName(flags, name, local) }),
    };
    const ask = (given: Given<Args, Flags>) => this.ask(flags, (client) => client.ask(route, given));
    let response = await allPages(route, stored, ask);
    for (const form of unicodeVariants(prefix)) {
      if (hasNoFiles(response)) response = await allPages(route, { ...stored, prefix: form }, ask);
    }
    return response;
  }

  /**
   * Warns that a result may be stale, because it comes from one node's replica of the metadata. With `--json`, the
   * field `local` of the result says so instead.
   */
  sayIfLocal(isLocal: boolean | undefined): void {
    if (isLocal) this.say("Read from one node's own replica: the last changes may be missing.");
  }

  /**
   * Sends a request, and fails over to other nodes until one responds.
   * @param isRepeatable pass false if the request must not be sent again when its outcome is unknown
   */
  async ask<Document extends object>(
    flags: GlobalFlags,
    send: (client: NodeClient) => Promise<Document>,
    isRepeatable = true,
  ): Promise<Document> {
    const group = new GroupClient(await this.clients(flags));
    return group.ask(send, { isRepeatable, timeoutMs: flags.timeout ?? transferTimeoutMs });
  }

  /**
   * Returns the name under which the store has a file. That is the typed name if such a file exists, and otherwise
   * another Unicode form of it that does. If no form exists, returns the typed name.
   * @throws GrpError DFS_NAME_INVALID
   */
  async storedName(flags: GlobalFlags, typed: string, local?: boolean): Promise<string> {
    const name = await checkName(typed);
    const others = unicodeVariants(name);
    if (others.length === 0) return name;
    for (const form of [name, ...others]) {
      const query = { name: form, limit: 1, local };
      const found = await this.ask(flags, (client) => client.ask(dfsApi.versions, query)).catch((cause: unknown) => {
        if (cause instanceof GrpError && cause.kind === 'not-found') return undefined;
        throw cause;
      });
      if (found === undefined) continue;
      if (form !== name) this.say(`The store has ${escapeName(form)} with its accents in another form: it is taken.`);
      return form;
    }
    return name;
  }

  /**
   * Awaits `work`, an operation on the file `name`. If it fails because there is no such file, but there are files
   * below `name/`, the error gets a hint that tells the user how to handle a directory.
   * @param advice returns that hint. It is called with the name of the directory, including the final slash.
   */
  async unlessDirectory<Result>(
    work: Promise<Result>,
    name: string,
    flags: GlobalFlags & { readonly local?: boolean },
    advice: (prefix: string) => string,
  ): Promise<Result> {
    try {
      return await work;
    } catch (cause) {
      if (!(cause instanceof GrpError) || cause.code !== 'DFS_NOT_FOUND') throw cause;
      const prefix = name.endsWith('/') ? name : `${name}/`;
      const query = { prefix, limit: 1, local: flags.local || undefined };
      const listed = await this.ask(flags, (client) => client.ask(dfsApi.ls, query)).catch(() => undefined);
      if (listed === undefined || hasNoFiles(listed)) throw cause;
      throw reworded(cause, { hint: `${prefix} is a directory. ${advice(prefix)}` });
    }
  }

  /** Returns the command line `grp dfs WORDS` for use in a hint, with the flags that make it reach the same store. */
  commandText(words: string, flags: GlobalFlags): string {
    const typed = placeFlags.filter((flag) => this.isTyped(flag));
    return [invocation(), 'dfs', words, ...typed.flatMap((flag) => flagWords(flag, flags[flag]))].join(' ');
  }

  /** `dfs get` has no flag `-r`. If a user tries it, this adds a hint that points to `dfs export`. */
  protected override async catch(error: Error): Promise<never> {
    const isRecursiveGet = this.id === 'dfs:get' && this.argv.some((word) => /^(?:-[rR]|--recursive)$/.test(word));
    const failure = toGrpError(error);
    if (!isRecursiveGet || failure.code !== 'CLI_UNKNOWN_FLAG') return super.catch(error);
    const hint = `To save the files of a directory, such as photos/: ${invocation()} dfs export copy --prefix photos/`;
    return super.catch(reworded(failure, { hint }));
  }
}

function hasNoFiles(response: { readonly files?: readonly unknown[] }): boolean {
  return response.files?.length === 0;
}
