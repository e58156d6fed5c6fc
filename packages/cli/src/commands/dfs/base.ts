import { GrpError, sanitizeText, shellWord } from '@grp/core';
import { dfsApi } from '@grp/dfs-server/api';
import type { Fields, Given, Route } from '@grp/host/api';
import { GrpCommand, type GlobalFlags } from '../../frame/base.ts';
import { invocation } from '../../frame/errors.ts';
import { toGrpError } from '../../frame/exit.ts';
import { reworded } from '../../client/failure.ts';
import { GroupClient } from '../../client/group-client.ts';
import type { NodeClient } from '../../client/http-client.ts';
import { lookUp } from '../../client/cluster-state.ts';
import { checkName, unicodeVariants } from './files.ts';
import { allPages } from './pages.ts';

/** A little longer than the store waits without progress, so that its own error arrives. */
export const transferTimeoutMs = 40_000;

/** The flags without which a command in a hint would ask another store, or none. */
const placeFlags = ['node', 'dir', 'config', 'token-file', 'tls-ca', 'tls-cert', 'tls-key'] as const;

/** The base of the file commands. It chooses the nodes and shows the progress. */
export abstract class DfsCommand extends GrpCommand {
  /** The nodes that the flags name, otherwise all running nodes of the local cluster, so that one of them may fail. */
  async clients(flags: GlobalFlags): Promise<readonly [NodeClient, ...NodeClient[]]> {
    return this.servingClients(
      flags,
      ({ roles, pid }) => roles.includes('dfs') && lookUp(pid)?.paused !== true,
      transferTimeoutMs,
    );
  }

  /** Sends a read request to the nodes until one responds. Names are replaced as in `storedName`. */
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
      ...(Reflect.get(input, 'removed') === false && { removed: undefined }), // nodes up to 0.5.0 refuse the parameter
    };
    const ask = (given: Given<Args, Flags>) => this.ask(flags, (client) => client.ask(route, given));
    let response = await allPages(route, stored, ask);
    for (const form of unicodeVariants(prefix)) {
      if (hasNoFiles(response)) response = await allPages(route, { ...stored, prefix: form }, ask);
    }
    return response;
  }

  /** Tells people that a response comes from a single node. With --json, it has `local`. */
  sayIfLocal(isLocal: boolean | undefined): void {
    if (isLocal) this.say("Read from one node's own replica: the last changes may be missing.");
  }

  /** Asks the nodes until one responds. @param isRepeatable false for a request that changes something */
  async ask<Document extends object>(
    flags: GlobalFlags,
    send: (client: NodeClient) => Promise<Document>,
    isRepeatable = true,
  ): Promise<Document> {
    const group = new GroupClient(await this.clients(flags));
    return group.ask(send, { isRepeatable, timeoutMs: flags.timeout ?? transferTimeoutMs });
  }

  /**
   * The name of a file in the store: as typed, or if there is no such file, with its accents in the other form, which
   * looks the same. An unknown name is not changed.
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
      if (form !== name) this.say(`The store has ${sanitizeText(form)} with its accents in another form: it is taken.`);
      return form;
    }
    return name;
  }

  /**
   * The result of work on one file. If no file has this name, but a directory does, the error says what to do instead.
   * @param advice gets the name of the directory, with its slash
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

  /** Another file command for the same store, for a hint. */
  commandText(words: string, flags: GlobalFlags): string {
    const typed = placeFlags.filter((flag) => this.isTyped(flag));
    return [invocation(), 'dfs', words, ...typed.map((flag) => `--${flag} ${shellWord(flags[flag] ?? '')}`)].join(' ');
  }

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
