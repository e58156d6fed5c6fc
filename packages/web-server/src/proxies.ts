// The checks of a page that is behind a proxy. Its port is plain, and it believes the visitor's address that the proxy
// reports in `X-Forwarded-For`, on which the limits for wrong passwords depend.
import type { Logger } from '@grp/core';
import { isLoopback } from '@grp/core/internal';
import { httpError } from '@grp/host/api';
import { allowList } from '@grp/host/internal';
import { isLivenessProbe } from '@grp/http-server/internal';
import type { FastifyInstance } from 'fastify';

/** Refuses all requests but liveness probes, unless they come from loopback or from one of these ranges. */
export function admitOnlyProxies(app: FastifyInstance, ranges: readonly string[]): void {
  const proxies = allowList(ranges);
  app.addHook('onRequest', async (request) => {
    const { remoteAddress: address = '' } = request.socket;
    if (isLoopback(address) || proxies.has(address) || isLivenessProbe(request)) return;
    throw httpError('NODE_WEB_NOT_PROXY', { context: { address } });
  });
}

/**
 * Logs one warning if `X-Forwarded-For` has more entries than the configured number of proxies. If there really are
 * more proxies, a proxy's address is mistaken for the visitor's, and all visitors share one rate limit.
 */
export function warnOfLongerChain(app: FastifyInstance, hops: number, logger: Logger): void {
  let hasWarned = false;
  app.addHook('onRequest', async ({ headers, ip }) => {
    const entries = hasWarned ? 0 : String(headers['x-forwarded-for'] ?? '').split(',').length;
    if (entries <= hops) return;
    hasWarned = true;
    const hint = 'If this address belongs to a proxy of yours, raise the setting host.webProxyHops.';
    logger.log('warn', 'web.proxy-chain', { entries, hops, address: ip.slice(0, 64), hint });
  });
}
