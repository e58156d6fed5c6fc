// `KvCommand`, the base class of the `grp kv` and `grp job` commands. It finds the servers of the key-value store,
// opens a client and, if the store is unavailable, tries to tell the user why.
import { GrpError } from '@grp/core';
import type { Kv } from '@grp/kv';
import { cliError } from '../../frame/errors.ts';
import { GrpCommand, type GlobalFlags } from '../../frame/base.ts';
import { missingApiHint, reworded } from '../../client/failure.ts';
import { nodeStatus } from '../../client/node-status.ts';
import type { kvApi } from '@grp/node/api';
import { NodeClient, type ResponseOf } from '../../client/http-client.ts';
import { storeTransport } from '../../client/store-transport.ts';
import { waitingText, watchTransport } from '../../client/waiting.ts';
import { entryText } from '../../frame/output.ts';
import { firstResponse } from '../../client/group-client.ts';

const timeoutMsDefault = 10_000;
/** The timeout for probing a server with a status request. A running server needs only a few milliseconds. */
const responseTimeoutMs = 2_000;

type Status = ResponseOf<typeof kvApi.status>;
/** Every field of this type becomes part of the documented output of `kv members --json`. */
type Server = Omit<Status['servers'][number], 'name' | 'address'>;
/** A node's report on the store. `notReady` says why it cannot serve. */
type StatusDocument = Omit<Status, 'servers'> & { readonly servers: readonly Server[] };

/**
 * Asks one node for the status of the store. The path is spelled out instead of taken from `kvApi`, because importing
 * `@grp/node/api` would load the route tables of all roles just to explain why a command has failed.
 */
function storeStatus(client: NodeClient): Promise<StatusDocument> {
  return client.get('/v1/kv/status');
}

/** The base class of the commands that use the store. */
export abstract class KvCommand extends GrpCommand {
  /**
   * Opens a client of the store, runs `work` with it, and closes it. If `work` reaches no store, probes the
   * servers in order to give the error a more specific message and hint.
   */
  async withKv<Value>(flags: GlobalFlags, work: (kv: Kv) => Promise<Value>): Promise<Value> {
    const { connectWithBytes } = await import('@grp/kv/api');
    const urls = (await this.#clients(flags)).map(({ url }) => url);
    const servers = urls.map((url) => new URL(url).host);
    const timeoutMs = flags.timeout ?? timeoutMsDefault;

    // `watchTransport` tells the user what a slow command is waiting for, and tracks whether it ever had a connection.
    const http = await storeTransport(this.access(flags), urls, flags['token-file']);
    const transport = watchTransport(http, servers, (what) => this.say(waitingText(what, timeoutMs)));
    const kv = connectWithBytes({ servers, transport, timeoutMs }, transport.postBytes);
    try {
      return await work(kv);
    } catch (cause) {
      if (!(cause instanceof GrpError) || !['KV_UNAVAILABLE', 'TLS_REFUSED'].includes(cause.code)) throw cause;
      const probes = urls.map((url) => NodeClient.using(this.access(flags), url, responseTimeoutMs));
      const explanation = await explainFailure(probes, flags, transport.mayHaveSent());
      throw explanation === undefined ? cause : reworded(cause, explanation);
    } finally {
      await kv.close();
    }
  }

  /** Asks the servers for the status of the store, one after another until one responds. */
  async askStatus(flags: GlobalFlags): Promise<StatusDocument> {
    return firstResponse(await this.#clients(flags), storeStatus);
  }

  /**
   * Returns an HTTP client for each node that `--node` names. Without that flag, it uses the running
   * nodes of the local cluster that have the role kv or, if there are none, the default address.
   */
  async #clients(flags: GlobalFlags): ReturnType<GrpCommand['namedClients']> {
    return this.servingClients(flags, ({ roles }) => roles.includes('kv'));
  }

  /** Returns whether the server at the address `http` responds right now, or undefined if its address is unknown. */
  async answers(flags: GlobalFlags, http: string | null): Promise<boolean | undefined> {
    if (http === null) return undefined;
    const client = await this.client({ ...flags, node: http, timeout: responseTimeoutMs });
    return nodeStatus(client).then(
      () => true,
      () => false,
    );
  }
}

/**
 * Finds out why the store is unavailable, by asking every server for its status. The store's client reports
 * KV_UNAVAILABLE whatever the cause, be it a missing majority or a stopped node.
 *
 * Returns an error that describes the cause, or undefined if some server responds and none reports being unready.
 * @param mayHaveSent whether the failed command ever had a connection, so that its request may have reached a server
 */
async function explainFailure(
  clients: readonly NodeClient[],
  flags: GlobalFlags,
  mayHaveSent: boolean,
): Promise<GrpError | undefined> {
  const { timeout: timeoutMs = timeoutMsDefault } = flags;
  const probes = await Promise.allSettled(clients.map(storeStatus));
  const failures = probes.flatMap((one) => (one.status === 'rejected' ? [one.reason as GrpError] : []));
  const [problem] = probes.flatMap((one) => (one.status === 'fulfilled' && one.value.notReady) || []);
  if (problem !== undefined) {
    return (await import('@grp/kv/api')).kvError('KV_UNAVAILABLE', { context: { problem: entryText(problem) } });
  }
  if (failures.length < clients.length) return undefined;

  // Every probe has failed. Prefer an error that tells the user more than a failed connection does: a TLS problem, or
  // an error without a `reason`, such as a rejected token or a timeout.
  const failure =
    failures.find(({ context }) => context['isTls'] === true || context['reason'] === undefined) ?? failures[0];
  if (failure?.kind !== 'unreachable' || failure.context['isTls'] === true) return failure;

  // No server could be reached. If the connection was refused, a node may be running there without the HTTP API.
  const isRefused = failure.context['reason'] === 'connection refused';
  const apiHint = isRefused ? await missingApiHint(String(failure.context['url'])) : undefined;
  const advice = apiHint === undefined ? failure.hint : `${apiHint} ${failure.hint}`;
  // A node that is down now may have received the request before it went down.
  const hint = mayHaveSent ? `${advice} A write without a response may still take effect.` : advice;
  if (failure.code !== 'CLI_NODE_TIMEOUT') return reworded(failure, { hint });
  // Report the timeout of the command, not that of the probe.
  return cliError('CLI_NODE_TIMEOUT', { context: { ...failure.context, timeoutMs }, hint });
}
