// Encryption for links. `sealTransport` wraps a datagram transport, and "seals" each datagram: it encrypts and
// authenticates it with AES-GCM, using keys that all nodes share. The links above it need not know about this.
import type { Address, Keyring, Transport } from '@grp/core';
import { checkOptions, checkValue, guarded, is, required, secret, warn } from '@grp/core/internal';
import type { RefusingTransport } from './links.ts';
import { packetTypes, protocolVersion } from './wire.ts';

/** Sealing adds a nonce of 12 bytes and an authentication tag of 16 bytes. */
const overheadBytes = 28;
/**
 * Authenticated along with each datagram, so that data that another protocol has sealed with the same key is rejected.
 */
const purpose = new TextEncoder().encode('grp datagram 1');

/**
 * Returns a datagram for testing whether datagrams of this size reach a node. It is a data packet of a session that
 * does not exist, so the node's links answer it with a short reset.
 * @param bytes the size of the datagram, including any encryption. It must be at least 64.
 */
export function probeDatagram(bytes: number, keyring: Keyring | undefined): Uint8Array {
  const packet = new Uint8Array(keyring === undefined ? bytes : bytes - overheadBytes);
  packet.set([protocolVersion, packetTypes.data]);
  return keyring?.seal(packet, purpose) ?? packet;
}

/** The options of `sealTransport`. */
export interface SealOptions {
  /** Carries the encrypted datagrams. */
  readonly transport: Transport | RefusingTransport;
  readonly keyring: Keyring;
  /** Called for each incoming datagram that none of the keys can decrypt. */
  readonly onUnopened?: (from: Address) => void;
}

/**
 * Returns a transport that encrypts and authenticates all datagrams. It drops incoming datagrams that no key of the
 * keyring can decrypt, including unencrypted ones. It does not detect replays, but links reject those, because they
 * accept each packet number only once per session.
 */
export function sealTransport(options: SealOptions): RefusingTransport {
  const { transport, keyring } = checkOptions('sealTransport', options, {
    transport: required(is.objectWith('send', 'onReceive')),
    keyring: required(secret(is.objectWith('seal', 'open'))),
    onUnopened: is.function,
  });
  const onUnopened = options.onUnopened && guarded(warn, 'onUnopened', options.onUnopened);
  const maxPayloadBytes = transport.maxPayloadBytes - overheadBytes;
  return {
    self: transport.self,
    maxPayloadBytes,
    pathPayloadBytes: (transport.pathPayloadBytes ?? transport.maxPayloadBytes) - overheadBytes,
    delivery: 'best-effort',
    send(to, payload) {
      if (!(payload instanceof Uint8Array)) checkValue('transport.send', 'the payload', payload, is.bytes);
      if (payload.length <= maxPayloadBytes) transport.send(to, keyring.seal(payload, purpose));
    },
    onReceive(listener) {
      checkValue('transport.onReceive', 'the listener', listener, is.function);
      return transport.onReceive((from, sealed) => {
        const payload = keyring.open(sealed, purpose);
        return payload === undefined ? onUnopened?.(from) : listener(from, payload);
      });
    },
    onRefused: (listener) => ('onRefused' in transport ? transport.onRefused(listener) : () => {}),
    close: () => transport.close(),
  };
}
