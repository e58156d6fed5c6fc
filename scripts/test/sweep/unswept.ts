// The functions and classes of public entries that have no table, and why.

/** Reason → entry → names. */
export const unswept: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  'A function of its arguments alone. It holds no state, so a wrong value cannot outlast the call.': {
    core: 'formatAddress sanitizeText',
  },
  'It takes no arguments.': {
    core: 'systemRandom',
    tracker: 'nodeCrypto',
    'transport-udp': 'nodeAead',
  },
  'It makes an error.': {
    core: 'defineErrors GrpError invariant',
    grpc: 'StatusError',
  },
  'It encodes or decodes a format. The tests of its package give it corrupt bytes.': {
    chat: 'archiveLines ArchiveReader',
    'memberlist-wire': `decodeSerf decodeTags encodeMessage encodeSerf encodeStream encodeTags isMalformed openDatagram
      sealDatagram StreamReader`,
    raft: 'decodeMapAnswer decodeMapCommand encodeMapCommand',
    storage: 'BackupDecoder BackupEncoder',
  },
  'It declares a setting, a field or a route while a module loads, so a mistake shows before a node runs.': {
    core: 'defineConfig flag fractional setting',
    host: 'choice get optional pairs post serve text texts toggle whole',
  },
  'It runs for each request or message, with values that a swept handle has checked. Checks would slow all of them.': {
    core: 'Deadlines drive',
    grpc: 'serveUnary',
  },
  'It runs only on the thread of a store, and refuses every call elsewhere.': {
    'kv-server': 'serveKvThread',
    node: 'serveKvThread',
  },
  'It records or judges a simulated run, in which no member exists that it could harm.': {
    sim: 'History OperationHistory TypedMessages',
  },
};
