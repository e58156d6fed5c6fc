import { ChatMachine, stateConfig } from '@grp/chat';
import type { LimitedParts } from '@grp/host/raft';

/** A chat whose limits come from its log. */
export function limitedChat(): LimitedParts & { readonly machine: ChatMachine } {
  // The machine reads this object each time that it restores a snapshot.
  const config = {};
  const machine = new ChatMachine(config);
  return {
    machine,
    table: stateConfig,
    use: (limits) => void Object.assign(config, limits),
    builtIn: Object.keys(stateConfig.table),
    memory: {
      usedBytes: () => machine.view.sizeBytes,
      within: (limits, budgetBytes) => ({
        ...limits,
        stateBytesMax: Math.min(Number(limits['stateBytesMax']), budgetBytes),
      }),
    },
  };
}
