import { checkValue, is } from './edge/checks.ts';
import { GrpError } from './errors.ts';
import type { Address } from './ports.ts';

/** Joins host and port: `10.0.0.1:7946`. An IPv6 host gets brackets. */
export function formatAddress(host: string, port: number): Address {
  return (host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`) as Address;
}

/** The two parts of an address. */
export interface HostPort {
  /** A name, an IPv4 address, or an IPv6 address without brackets. */
  readonly host: string;
  /** 0 … 65,535. */
  readonly port: number;
}

/**
 * Splits `host:port` or `[v6]:port` into host and port. If `defaultPort` is given, the text may be just a host. A port
 * without a host is invalid.
 * @throws GrpError ADDRESS_INVALID
 */
export function parseAddress(text: string, defaultPort?: number): HostPort {
  const parsed = tryParseAddress(text, defaultPort);
  if (parsed !== undefined) return parsed;
  checkValue('parseAddress', 'the address', text, is.string);
  throw invalidAddress(text, defaultPort || 7_946);
}

/** Creates the error for a text that is not a valid address. The examples in its hint use `port`. */
export function invalidAddress(text: string, port: number): GrpError {
  return new GrpError({
    code: 'ADDRESS_INVALID',
    kind: 'usage',
    message: `${JSON.stringify(text.slice(0, 80))} is not host:port.`,
    hint: isBarePort(text)
      ? `Add the host, such as 127.0.0.1:${text}.`
      : `Write 10.0.0.1:${port}, node.example:${port} or [::1]:${port}; ports are 0 to 65535.`,
  });
}

/** Like `parseAddress`, but returns undefined for an invalid address. */
export function tryParseAddress(text: string, defaultPort?: number): HostPort | undefined {
  const match = /^(?:\[([0-9a-fA-F:.]+(?:%[\w.-]+)?)\]|([^:[\]\s]*))(?::(\d{1,5}))?$/.exec(text);
  const host = match?.[1] ?? match?.[2];
  const port = match?.[3] === undefined ? defaultPort : Number(match[3]);
  if (host === undefined || host === '' || port === undefined || port > 65_535) return undefined;
  return isBarePort(text) ? undefined : { host, port };
}

/** The maximum length of a DNS name, including its final dot. */
const hostLengthMax = 254;

/** Whether the text is a host without a port. Clients add their default ports to such a host. */
export function isBareHost(text: string): boolean {
  const hasPort = tryParseAddress(text) !== undefined;
  return !hasPort && text.length <= hostLengthMax && tryParseAddress(text, 0) !== undefined;
}

/**
 * Whether the text is just a port number. It must not be accepted as a host, because "7976" would resolve to the IP
 * address 0.0.31.40. Numbers outside the range of ports are valid hosts: `0` means all addresses, and a container's
 * name may consist only of digits.
 */
function isBarePort(text: string): boolean {
  return /^[1-9]\d{0,4}$/.test(text) && Number(text) <= 65_535;
}

const loopback4 = /^127(?:\.(?:25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d)){3}$/;
const loopback6 = /^(?:(?:0{1,4}:){7}|(?:(?:0{1,4}:){1,6}|:):(?:0{1,4}:){0,6})0{0,3}1$/;
/** Matches an IPv4 address in IPv6 notation, and captures what follows `ffff:`. */
const mapped4 = /^(?:(?:0{1,4}:){5}|(?:(?:0{1,4}:){1,4}|:):(?:0{1,4}:){0,4})ffff:(.+)$/;
const loopback4InHex = /^7f[\da-f]{2}:[\da-f]{1,4}$/;

/**
 * Whether the host is `localhost`, `::1` (even with its zeros written out), or an address in 127.0.0.0/8, which may be
 * in IPv6 notation (`::ffff:127.0.0.1`, `::ffff:7f00:1`). Pass the host without brackets or a port.
 *
 * The rules about access rely on this function, and no other function may decide what loopback is. It looks up no
 * names, so a name that merely resolves to 127.0.0.1 is not loopback.
 */
export function isLoopback(host: string): boolean {
  const text = host.toLowerCase();
  const mapped = mapped4.exec(text)?.[1];
  if (mapped !== undefined) return loopback4.test(mapped) || loopback4InHex.test(mapped);
  return loopback4.test(text) || loopback6.test(text) || text === 'localhost';
}

/**
 * Whether a token may go to a URL that a member has announced. A member can announce any port, so the URL may lead to
 * some other server. The token is therefore sent only to this machine, or over HTTPS, where the server has to present a
 * certificate.
 */
export function maySendToken(url: string): boolean {
  const host = tryParseAddress(url.replace(/^http:\/\//, ''), 80)?.host;
  return url.startsWith('https:') || (host !== undefined && isLoopback(host));
}
