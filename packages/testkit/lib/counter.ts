import { whole, post, defineRole, serve } from '@grp/host';

/**
 * A minimal custom role for tests: a counter that Raft replicates. It rejects an addition that would exceed `limit`.
 */
export const counter = defineRole({
  name: 'counter',
  summary: 'A replicated counter',
  replicated: true,
  options: { limit: { wanted: 'a number', holds: (value) => typeof value === 'number' } },
  open(context, { limit = 100 }: { readonly limit?: number }) {
    const state = context.replicate({
      initial: { count: 0 },
      apply(own, by: number) {
        if (own.count + by > limit) throw new Error(`The limit is ${limit}.`);
        return (own.count += by);
      },
    });
    const api = {
      add: post('/v1/counter/add', {
        summary: 'Add to the counter',
        args: { by: whole('how much', 1, 1_000) },
        answer: async (own: typeof state, { by }) => ({ count: await own.propose(by) }),
      }),
    };
    return {
      service: state,
      routes: (router) => serve(router, api, state),
      metrics: (registry) => registry.add(() => state.local, { counter_value: ['The count.', ({ count }) => count] }),
      summary: () => `count ${state.local.count}`,
    };
  },
});
