// A role with a state machine of its own, which reports its size.
import { defineRole, post, serve, text, type Replicated } from '@grp/host';

interface Notes {
  readonly notes: Map<string, string>;
  bytes: number;
}

/** An empty note removes the key. */
interface Change {
  readonly key: string;
  readonly note: string;
}

const sizeOf = (key: string, note = ''): number => (note === '' ? 0 : 100 + key.length + note.length);

const api = {
  set: post('/v1/notes/set', {
    summary: 'Set or remove a note',
    args: { key: text('its key', 100) },
    flags: { note: text('its text', 10_000) },
    answer: (state: Replicated<Notes, Change, object>, { key, note = '' }) => state.propose({ key, note }),
  }),
};

// oxlint-disable-next-line import/no-default-export -- `--role FILE` takes it
export default defineRole({
  name: 'notes',
  summary: 'Keeps notes',
  replicated: true,
  open(context) {
    const state = context.replicate<Notes, Change, object>({
      initial: { notes: new Map(), bytes: 0 },
      apply(own, { key, note }) {
        own.bytes += sizeOf(key, note) - sizeOf(key, own.notes.get(key));
        if (note === '') own.notes.delete(key);
        else own.notes.set(key, note);
        return {};
      },
      *snapshot({ notes }) {
        const all = [...notes];
        for (let from = 0; from < all.length; from += 100) yield all.slice(from, from + 100);
      },
      async restore(parts: AsyncIterable<readonly (readonly [string, string])[]>) {
        const own: Notes = { notes: new Map(), bytes: 0 };
        for await (const part of parts) {
          for (const [key, note] of part) {
            own.notes.set(key, note);
            own.bytes += sizeOf(key, note);
          }
        }
        return own;
      },
      memory: { usedBytes: ({ bytes }) => bytes, grows: ({ note }) => note !== '' },
    });
    return { routes: (router) => serve(router, api, state) };
  },
});
