// The functions and classes of stable entries that have no table, and why. Deprecated exports need no line here.

/** Reason → entry → names. */
export const unswept: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  'A function of its arguments alone. It holds no state, so a wrong value cannot outlast the call.': {
    core: `below causeText chance decideFounding decodeText defined foreignNotation formatAddress fraction freeMemory
      isGranted isRecord isSetback listText loggerOf nodeOfServer parseRecord pick plural problemOf sample sanitizeText
      shellWord shuffle systemErrorCode tryParseAddress unlessMissing`,
    chat: 'addressKey parseClusterFile',
    'console-server': 'provePeer',
    dfs: 'assertName',
    host: 'isRoleFactory',
    kv: 'eventOf linesOf',
    lab: 'parsePlan parseRecording',
    node: 'raftFactsOf',
    s3: 'hasRight restoredAttributes versionIdOf',
    sim: 'checkEvents',
    storage: 'isUnreadable',
  },
  'It takes no arguments.': {
    core: 'systemRandom',
    'tracker/node': 'nodeCrypto',
    'transport-udp': 'HandshakeMeter nodeAead',
  },
  'It makes an error.': {
    chat: 'archiveError chatError',
    'chat/cluster-file': 'clusterFileError',
    core: 'defineErrors GrpError invariant InvariantError textError',
    dfs: 'dfsError',
    grpc: 'StatusError',
    jobs: 'jobError',
    kv: 'kvError',
    node: 'recoveryError',
    s3: 's3Error',
  },
  'It encodes or decodes a format. The tests of its package give it corrupt bytes.': {
    chat: 'archiveLines ArchiveReader',
    core: 'TextLines',
    'memberlist-wire': `datagramOverheadBytes decodeCoordinatePayload decodeFilter decodeSerf decodeTags
      encodeCoordinatePayload encodeFilter encodeMessage encodeSerf encodeStream encodeTags isMalformed openDatagram
      sealDatagram StreamReader typeNameOf`,
    raft: 'decodeMapAnswer decodeMapCommand encodeMapCommand',
    storage: 'BackupDecoder BackupEncoder',
  },
  'It declares a setting, a field or a route while a module loads, so a mistake shows before a node runs.': {
    core: 'defineConfig flag fractional setting',
    host: 'asDocument choice get optional pairs post serve text texts toggle whole',
  },
  'It runs for each request or message, with values that a swept handle has checked. Checks would slow all of them.': {
    core: 'callServers Deadlines drive FailoverBackoff FailoverMachine',
    grpc: 'serveUnary',
    kv: 'answerKvRequest watchLines',
  },
  'It runs only on the thread of a store, and refuses every call elsewhere.': {
    'kv-server': 'serveKvThread',
    node: 'serveKvThread',
  },
  'It is the command grp as a function. The tests of the command give it wrong arguments.': { cli: 'runCli' },
  'It records or judges a simulated run, in which no member exists that it could harm.': {
    lab: 'MaelstromNode runGroupPlan',
    sim: 'Findings History OperationHistory TypedMessages',
  },
};
