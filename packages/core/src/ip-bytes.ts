// Converts an IP address from text to the bytes that gossip messages and certificates contain.
const octet = String.raw`(25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d)`;
const ipv4 = new RegExp(`^${octet}\\.${octet}\\.${octet}\\.${octet}$`);

/** Returns the 4 or 16 bytes of an IP address without its IPv6 zone, or undefined if `host` is not an IP address. */
export function ipBytesOf(host: string): Uint8Array | undefined {
  const bare = host.replace(/%.*$/, '');
  return parseIpv4(bare) ?? parseIpv6(bare);
}

function parseIpv4(host: string): Uint8Array | undefined {
  const octets = ipv4.exec(host)?.slice(1);
  return octets && Uint8Array.from(octets, Number);
}

/** Accepts the three forms of RFC 4291 §2.2: full, shortened with `::`, and ending in an IPv4 address. */
function parseIpv6(host: string): Uint8Array | undefined {
  if (!host.includes(':')) return undefined;
  const halves = host.split('::');
  if (halves.length > 2) return undefined;
  const head = parseGroups(halves[0] as string);
  const tail = halves.length === 2 ? parseGroups(halves[1] as string) : [];
  if (head === undefined || tail === undefined) return undefined;
  const missing = 8 - head.length - tail.length;
  if (halves.length === 1 ? missing !== 0 : missing < 1) return undefined;
  const groups = [...head, ...Array.from({ length: missing }, () => 0), ...tail];
  return Uint8Array.from(groups.flatMap((group) => [group >> 8, group & 0xff]));
}

/** Parses colon-separated 16-bit groups. The last word may be an IPv4 address, which yields two groups. */
function parseGroups(text: string): number[] | undefined {
  if (text === '') return [];
  const groups: number[] = [];
  const words = text.split(':');
  for (const [index, word] of words.entries()) {
    if (/^[0-9a-f]{1,4}$/i.test(word)) groups.push(Number.parseInt(word, 16));
    else {
      const octets = index === words.length - 1 ? parseIpv4(word) : undefined;
      if (octets === undefined) return undefined;
      const [a = 0, b = 0, c = 0, d = 0] = octets;
      groups.push((a << 8) | b, (c << 8) | d);
    }
  }
  return groups;
}
