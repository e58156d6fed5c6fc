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
 * Splits `host:port` or `[v6]:port`. With a default port, the host alone is enough. A port alone is not.
 * @throws GrpError ADDRESS_INVALID
 */
export function parseAddress(text: string, defaultPort?: number): HostPort {
  const parsed = tryParseAddress(text, defaultPort);
  if (parsed !== undefined) return parsed;
  checkValue('parseAddress', 'the address', text, is.string);
  throw invalidAddress(text, defaultPort || 7_946);
}

/** The error for a text that is no address. Its hint has examples with this port. */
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

/** The longest name in DNS, with its final dot. */
const hostLengthMax = 254;

/** Whether a text is a host without a port, so that a client adds its default ports. */
export function isBareHost(text: string): boolean {
  const hasPort = tryParseAddress(text) !== undefined;
  return !hasPort && text.length <= hostLengthMax && tryParseAddress(text, 0) !== undefined;
}

/**
 * As a host, 7976 would be the IP address 0.0.31.40. Other numbers stay hosts: `0` is all addresses, and the name of a
 * container may have only digits.
 */
function isBarePort(text: string): boolean {
  return /^[1-9]\d{0,4}$/.test(text) && Number(text) <= 65_535;
}

const loopback4 = /^127(?:\.(?:25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d)){3}$/;
const loopback6 = /^(?:(?:0{1,4}:){7}|(?:(?:0{1,4}:){1,6}|:):(?:0{1,4}:){0,6})0{0,3}1$/;

/** True for `localhost`, 127.0.0.0/8 and `::1`, also with its zeros written out. The host has no brackets and no port. */
export function isLoopback(host: string): boolean {
  return loopback4.test(host) || loopback6.test(host) || host.toLowerCase() === 'localhost';
}
