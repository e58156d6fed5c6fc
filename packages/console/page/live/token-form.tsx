import { useSignal } from '@preact/signals';
import type { JSX } from 'preact';
import { tokenIn } from '../../src/live/token.ts';
import { clockText } from '../../src/words.ts';
import type { LiveStore } from './store.ts';

/** Explains both ways in after the node has refused a request, and asks for a token. */
export function TokenForm({ store }: { readonly store: LiveStore }): JSX.Element {
  const typed = useSignal('');
  const failover = store.failover.value;
  return (
    <form
      class="gate panel"
      onSubmit={(event) => {
        event.preventDefault();
        const token = tokenIn(typed.value);
        if (token !== '') store.setToken(token);
      }}
    >
      <h2>This node wants a key or a token</h2>
      {failover !== undefined && (
        <p>
          The page lost its connection to {failover.from} at {clockText(failover.since)}, so it has moved to this node.
        </p>
      )}
      <p>
        If you have the cluster key, open this page with <code>grp console --key-file cluster.key</code>.
      </p>
      <p>
        If the node has a token file, enter one of its tokens, or run <code>grp console --token-file FILE</code>. The
        token stays in this tab.
      </p>
      <label class="tools">
        Token
        <input type="password" autocomplete="off" onInput={(event) => (typed.value = event.currentTarget.value)} />
        <button class="primary">Open</button>
      </label>
      <p class="tone-warn" role="status">
        {store.tokenNote.value}
      </p>
    </form>
  );
}
