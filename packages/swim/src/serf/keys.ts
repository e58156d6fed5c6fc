// Answers Serf's internal queries, whose names begin with `_serf_` and which the application never sees. Most of them
// manage the encryption keys: a member asks all members to list, install, use or remove a key, and `reportKeys` sums up
// their responses.
//
// A key must not be removed from some members while another still encrypts with it, or would load it from its key file
// after a restart. So a removal is preceded by a "trial", to which each member responds with its objection, if it has
// one. The trial is a `list-keys` query that names the key. Serf agents, and members that know no trials, ignore the
// key and list their keys, which counts as consent. Members check again at the removal itself, because the member that
// asks may have skipped the trial.
import { GrpError, type Keyring } from '@grp/core';
import { equalBytes } from '@grp/core/internal';
import { decodeSerf, encodeSerf, isMalformed, type SerfMessage } from '@grp/memberlist-wire';
import type { KeyReport, QueryResult } from '../api.ts';
import type { Removal } from '../protocol/effects.ts';
import type { SwimState } from '../protocol/state.ts';
import { responseBytes, responseBytesMax } from './limits.ts';
import { refuse } from './send.ts';

export type KeyAction = keyof typeof keyQueries;

/** The name of the internal query for each key action, without the prefix `_serf_`. */
export const keyQueries = { list: 'list-keys', install: 'install-key', use: 'use-key', remove: 'remove-key' } as const;

const noKeyring = 'no keyring: this member does not encrypt';

type KeyResponseFields = Omit<Extract<SerfMessage, { type: 'key-response' }>, 'type'>;

function keyIn(request: Uint8Array): Uint8Array | undefined {
  const decoded = decodeSerf(request);
  return isMalformed(decoded) || decoded.type !== 'key-request' ? undefined : decoded.key;
}

/** Returns the removal that an internal query asks for, or undefined if it asks for something else. */
export function removalIn(name: string, payload: Uint8Array): Removal | undefined {
  if (name !== keyQueries.remove && name !== keyQueries.list) return undefined;
  const key = keyIn(payload);
  return key === undefined || key.length === 0 ? undefined : { key, isTrial: name === keyQueries.list };
}

/**
 * Removes a key, or for a trial only says whether it would. Returns the encoded response.
 * @param objection why this member's owner must keep the key, if it must
 */
export function respondToRemoval({ keyring }: SwimState, { key, isTrial }: Removal, objection?: string): Uint8Array {
  if (keyring === undefined) return failed(noKeyring);
  if (objection !== undefined) return failed(objection);
  // The keyring refuses to remove its primary key, so that attempt is harmless in a trial, and yields the error.
  const isPrimary = equalBytes(key, keyring.keys()[0] as Uint8Array);
  return isTrial && !isPrimary ? succeeded() : changeKeyring(keyring, 'remove', key);
}

/** Applies a key request to this node's keyring. Returns the encoded response, which reports success or failure. */
function changeKeyring(keyring: Keyring, action: Exclude<KeyAction, 'list'>, key: Uint8Array | undefined): Uint8Array {
  if (key === undefined) return failed('the key request cannot be read');
  try {
    keyring[action](key);
  } catch (cause) {
    if (!(cause instanceof GrpError)) throw cause;
    // As in Serf, removing an unknown key succeeds. So a removal that one member missed can be repeated without errors.
    if (action !== 'remove' || cause.code !== 'KEY_UNKNOWN') return failed(cause.message);
  }
  return succeeded();
}

/** Returns a response with this node's keys, the primary key first. Keys that do not fit are left out. */
function listKeys(keyring: Keyring, self: string): Uint8Array {
  const all = keyring.keys().map((key) => btoa(String.fromCharCode(...key)));
  const primaryKey = all[0] ?? '';
  for (let count = all.length; count > 0; count--) {
    const message = count === all.length ? '' : `too long: only the first ${count} of ${all.length} keys`;
    const response = encodeResponse({ result: true, message, keys: all.slice(0, count), primaryKey });
    if (responseBytes(self, response) <= responseBytesMax) return response;
  }
  return failed('no key fits into a response');
}

function succeeded(): Uint8Array {
  return encodeResponse({ result: true, message: '', keys: [] });
}

function failed(message: string): Uint8Array {
  return encodeResponse({ result: false, message, keys: [] });
}

/** Sums up the responses to a key request: how many members have each key, and which members reported errors. */
export function reportKeys(responses: QueryResult['responses'], members: number): KeyReport {
  const keys = new Map<string, number>();
  const errors = new Map<string, string>();
  for (const { from, payload } of responses) {
    const response = decodeSerf(payload);
    if (isMalformed(response) || response.type !== 'key-response') {
      errors.set(from, 'the response cannot be read');
      continue;
    }
    if (!response.result) errors.set(from, response.message);
    for (const key of new Set(response.keys)) keys.set(key, (keys.get(key) ?? 0) + 1);
  }
  return { answered: responses.length, members, keys: Object.fromEntries(keys), errors: Object.fromEntries(errors) };
}

function encodeResponse(response: KeyResponseFields): Uint8Array {
  return encodeSerf({ type: 'key-response', ...response });
}

/**
 * Executes an internal query other than a removal. Returns the response, or undefined if none should be sent.
 * @param name the name of the query, without the prefix `_serf_`
 */
export function respondToInternal(swim: SwimState, name: string, payload: Uint8Array): Uint8Array | undefined {
  const { keyring } = swim;
  if (name === 'ping') return undefined; // its acknowledgement is the response
  if (name === 'conflict') return whoIs(swim, new TextDecoder().decode(payload));
  const action = (Object.keys(keyQueries) as KeyAction[]).find((one) => keyQueries[one] === name);
  if (action === undefined) {
    refuse(swim, 'internal-query');
    return undefined;
  }
  if (keyring === undefined) return failed(noKeyring);
  return action === 'list' ? listKeys(keyring, swim.self.name) : changeKeyring(keyring, action, keyIn(payload));
}

/**
 * Answers the query with which a Serf agent resolves a name conflict, by saying which member this node lists under the
 * name. This node has no vote if the name is its own.
 */
function whoIs(swim: SwimState, name: string): Uint8Array | undefined {
  const member = name === swim.self.name ? undefined : swim.list.get(name);
  if (member === undefined) return undefined;
  const { address, tags, versions, status } = member;
  return encodeSerf({ type: 'conflict', member: { name, address, tags, versions, status: statuses[status] } });
}

/** Translates a member's status into Serf's terms. Serf does not know suspects, and treats them as alive. */
const statuses = { alive: 'alive', suspect: 'alive', down: 'failed', left: 'left' } as const;
