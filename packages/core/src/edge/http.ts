// Keeps grp's HTTP and gRPC clients from sending local connections through a web proxy.
/** @ts-ignore: a browser project reads this declaration without the types of Node.js. */
import type * as Https from 'node:https'; // oxlint-disable-line no-restricted-imports -- only types
import { isLoopback } from '../address.ts';

/**
 * Whether `host` refers to the local machine. Such a connection must bypass any web proxy, which could not reach the
 * host and must not see the secrets in the requests.
 */
export function bypassesProxy(host: string): boolean {
  const name = host.replace(/^\[(.*)\]$/, '$1');
  // A connection to a wildcard address or to a name below `localhost` also stays on this machine.
  return isLoopback(name) || /^(?:(?:.+\.)?localhost\.?|::|0\.0\.0\.0)$/i.test(name);
}

/** Maps each of Node's global agents to an agent with the same options, but without a proxy. */
const directAgents = new WeakMap<Https.Agent, Https.Agent>();

const ignore = (): void => {};

/**
 * Returns `Agent` and `request` from `node:http` or `node:https`, depending on the URL. This `request` bypasses the
 * proxy for local hosts, unless the caller passes its own agent.
 *
 * The module is not imported, because importing `node:http` also loads `fetch` and `WebSocket`. That takes about a
 * tenth of the run time of a short CLI command.
 */
export function httpModule(url: string): Pick<typeof Https, 'Agent' | 'request'> {
  const builtIn = globalThis.process.getBuiltinModule(
    url.startsWith('https:') ? 'node:https' : 'node:http',
  ) as typeof Https;
  const send = (target: string | URL, options: Https.RequestOptions, onResponse?: () => void) => {
    const isPlain = typeof options === 'object' && options.agent === undefined && URL.canParse(String(target));
    if (!isPlain || !bypassesProxy(new URL(target).hostname)) return builtIn.request(target, options, onResponse);
    const { Agent, globalAgent } = builtIn;
    const direct = { ...globalAgent.options, proxyEnv: undefined };
    const agent = directAgents.get(globalAgent) ?? new Agent(direct);
    directAgents.set(globalAgent, agent);
    return builtIn.request(target, { ...options, agent }, onResponse);
  };
  // If a request is aborted after its response has arrived, Node.js returns the socket to its pool. The socket then
  // emits an error while it has no listener, which would crash the process. So give each socket one listener that
  // ignores errors. The request still emits its own errors.
  const request: typeof send = (...args) =>
    send(...args).once('socket', (socket) => socket.off('error', ignore).on('error', ignore));
  return { Agent: builtIn.Agent, request: request as typeof Https.request };
}
