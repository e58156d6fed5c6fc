import { text, toggle } from '@grp/host/api';

/** The options of the web page. */
export interface WebPageOptions {
  /** `host:port`. Other hosts may reach it only with TLS, or behind a proxy. */
  readonly address: string;
  /** The directory of the built page. */
  readonly page: string;
  /** Whether everybody with a chat account can read and change all files of the role dfs (default false). */
  readonly files?: boolean | undefined;
  /** Whether a proxy in front of the page uses TLS to browsers (default false). */
  readonly behindProxy?: boolean | undefined;
}

/** The web page in the help of the command line. */
export const webHelp = {
  name: 'web',
  summary: 'The web page where people chat',
  flags: {
    address: { ...text('address of the web page where people chat (default: none)', 300, 'H:P'), typedAs: 'web' },
    files: {
      ...toggle(
        'on that page, every chat account may read and change all files of the role dfs, except those in rooms and buckets',
      ),
      typedAs: 'web-files',
    },
    behindProxy: { ...toggle('a proxy in front of that page uses TLS'), typedAs: 'web-behind-proxy' },
  },
  aliases: { web: 'address', webFiles: 'files', webBehindProxy: 'behindProxy' },
};
