// How the HTTP and gRPC clients of grp treat a web proxy.
/** @ts-ignore: a browser project reads this declaration without the types of Node.js. */
import type * as Https from 'node:https'; // oxlint-disable-line no-restricted-imports -- only types

/**
 * Whether a connection to this host stays on this machine. It then never goes to a web proxy, which cannot reach the
 * host and must not see its secrets.
 */
export function bypassesProxy(host: string): boolean {
  const name = host.replace(/^\[(.*)\]$/, '$1');
  return /^(?:(?:.+\.)?localhost\.?|(?:::ffff:)?127(?:\.\d+){3}|::ffff:7f[\da-f]{2}:[\da-f]+|::1?|0\.0\.0\.0)$/i.test(
    name,
  );
}

/** For each global agent of Node.js, one with the same options and without a proxy. */
const directAgents = new WeakMap<Https.Agent, Https.Agent>();

const ignore = (): void => {};

/**
 * The module of Node.js for requests to this URL. Its `request` follows `bypassesProxy`. The module is not imported,
 * because an `import` of `node:http` also loads `fetch` and `WebSocket`, which takes a tenth of the time of a short command.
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
  // If a request is aborted after its response has arrived, Node.js returns the socket to its pool. The socket's error
  // comes while it has no listener, which would end the process. The request still gets its own errors.
  const request: typeof send = (...args) =>
    send(...args).once('socket', (socket) => socket.off('error', ignore).on('error', ignore));
  return { Agent: builtIn.Agent, request: request as typeof Https.request };
}
