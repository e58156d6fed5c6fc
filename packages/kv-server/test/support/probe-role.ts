// A role with which a test acts on the thread of a store.
import { is } from '@grp/core/internal';
import { defineRole } from '@grp/host';

export type Deed = { readonly act: 'exit' | 'fail' | 'warn' } | { readonly act: 'log'; readonly done: Int32Array };

export const probe = defineRole<{ readonly channel: string }>({
  name: 'probe',
  summary: 'Does what a test asks for',
  module: import.meta.url,
  options: { channel: is.string },
  open({ fail, logger }, { channel }) {
    new BroadcastChannel(channel).addEventListener('message', (event) => {
      const deed = (event as MessageEvent).data as Deed;
      if (deed.act === 'exit') process.exit(3);
      if (deed.act === 'fail') fail(new Error('disk on fire'));
      if (deed.act === 'warn') process.emitWarning('careful', { type: 'GrpWarning', code: 'PROBE' });
      if (deed.act !== 'log') return;
      for (let count = 0; count < deed.done.length; count++) logger.log('info', 'probe.line');
      Atomics.store(deed.done, 0, 1);
      Atomics.notify(deed.done, 0);
    });
    return {};
  },
});
