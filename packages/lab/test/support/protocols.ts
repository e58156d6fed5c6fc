import { simProtocols, type SimProtocol } from '../../src/protocols.ts';

/** The protocols of the catalogue. Unlike an entry of `simProtocols`, none of these has the type `undefined`. */
export const { swim, gms, ordering, raft, dfs } = simProtocols as Readonly<
  Record<'swim' | 'gms' | 'ordering' | 'raft' | 'dfs', SimProtocol>
>;
