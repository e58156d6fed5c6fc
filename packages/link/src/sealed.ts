import type { Address, Keyring, Transport } from '@grp/core';
import { checkOptions, checkValue, guarded, is, required, secret, warn } from '@grp/core/edge';
import type { RefusingTransport } from './links.ts';
import { packetTypes, protocolVersion } from './wire.ts';

/** Nonce and tag of AES-GCM. */
const overheadBytes = 28;
// Part of every seal, so that messages that another protocol has sealed with the same key are rejected here.
const purpose = new TextEncoder().encode('grp datagram 1');

/** A datagram of this length, at least 64 bytes, that all links respond to with a short one. It tests a path. */
export function probeDatagram(bytes: number, keyring: Keyring | undefined): Uint8Array {
  // Data of a session that does not exist.
  const packet = new Uint8Array(keyring === undefined ? bytes : bytes - overheadBytes);
  packet.set([protocolVersion, packetTypes.data]);
  return keyring?.seal(packet, purpose) ?? packet;
}

/** Which datagrams are sealed, and with what keys. */
export interface SealOptions {
  /** Carries the encrypted datagrams. */
  readonly transport: Transport | RefusingTransport;
  readonly keyring: Keyring;
  /** Called for each datagram that no key opens. */
  readonly onUnopened?: (from: Address) => void;
}

/**
 * Seals all datagrams of a transport, and drops those that no key of the ring opens, also unsealed ones. Replayed
 * datagrams open, but the links reject them, because they accept each packet number once per session.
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
    // Reports closed ports, if the transport notices them.
    onRefused: (listener) => ('onRefused' in transport ? transport.onRefused(listener) : () => {}),
    close: () => transport.close(),
  };
}
