import { text, texts, toggle } from '@grp/host/api';

/** The options of the web page. */
export interface WebPageOptions {
  /** The `host:port` to listen on. Any address other than loopback requires a cluster key or a certificate. */
  readonly address: string;
  /** The directory of the built page. */
  readonly page: string;
  /**
   * Whether everybody with a chat account can read and change the files of the role dfs (default false). Files in rooms
   * and buckets keep their own access rules.
   */
  readonly files?: boolean | undefined;
  /**
   * Whether browsers reach the page through a proxy that provides TLS (default false). The port is then plain, unless
   * the node has `tlsCert`.
   */
  readonly behindProxy?: boolean | undefined;
  /**
   * With `behindProxy`, the IP addresses or CIDR ranges of the proxies on other hosts. Only they and loopback may use the
   * page's port. Required unless `address` is on loopback.
   */
  readonly proxies?: readonly string[] | undefined;
}

/** The role's name, summary and flags, for the command line and its help. */
export const webHelp = {
  name: 'web',
  summary: 'The web page where people chat',
  flags: {
    address: { ...text('address of the web page where people chat (default: none)', 300, 'H:P'), typedAs: 'web' },
    files: {
      ...toggle(
        'let every chat account read and change all dfs files on the web page, except those in rooms and buckets',
      ),
      typedAs: 'web-files',
    },
    behindProxy: {
      ...toggle('declare that browsers reach the web page through a proxy that provides TLS'),
      typedAs: 'web-behind-proxy',
    },
    proxies: {
      ...texts('with --web-behind-proxy, the address or network of a proxy on another host', 'CIDR', 64),
      typedAs: 'web-proxy',
    },
  },
  aliases: { web: 'address', webFiles: 'files', webBehindProxy: 'behindProxy', webProxies: 'proxies' },
};
