/**
 * The web page for chat and files, as a role for `@grp/host`.
 *
 * Put {@link webPage} into the list of roles.
 *
 * @module
 */
import { tryParseAddress, is, isLoopback, required, requireProtection } from '@grp/core/internal';
import { defineRole } from '@grp/host';
import { invalidOption, nodeError } from '@grp/host/api';
import { allowList, type InternalRoleContext } from '@grp/host/internal';
import { webHelp, type WebPageOptions } from './options.ts';

export type { WebPageOptions } from './options.ts';

/**
 * The role that serves the web page where people chat and share files. It can use any chat server of the cluster, but
 * offers files only if this node has the role dfs.
 */
export const webPage = defineRole<WebPageOptions>({
  ...webHelp,
  options: { address: required(is.string), page: required(is.string) },
  isFrontEnd: true,
  check({ tls, keyring, isInsecure }, { address, page, behindProxy = false, proxies = [] }) {
    const at = tryParseAddress(address);
    if (at === undefined) throw invalidOption('web', `${JSON.stringify(address)} is not host:port`);
    if (page === '') throw invalidOption('web', 'the files of the page are missing: say where they are with `console`');
    const isProtected = (tls ?? keyring) !== undefined;
    if (behindProxy) {
      requireProtection({ address, isProtected, insecure: isInsecure, what: 'the web page' });
      allowList(proxies); // throws for an invalid range
      if (proxies.length > 0 || isLoopback(at.host)) return;
      throw nodeError('NODE_WEB_PROXY_MISSING', { context: { host: at.host } });
    }
    if (proxies.length > 0) throw invalidOption('webProxies', 'it needs webBehindProxy');
    // With `insecure`, a port with a derived certificate also accepts plain connections, which passwords must not use.
    const requiresTls = tls !== undefined || (keyring !== undefined && !isInsecure);
    if (!requiresTls && !isLoopback(at.host)) {
      throw nodeError('NODE_WEB_PLAIN', { context: { host: at.host } });
    }
  },
  module: import.meta.url,
  open: async (context: InternalRoleContext, options) => (await import('./role.ts')).openWebRole(context, options),
});
