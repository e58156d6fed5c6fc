// A role of your own: seats that are never sold twice, even if a node crashes.
import { defineRole, get, post, serve, text, whole } from '@grp/host';

/** Every node applies the same commands in the same order. So this must not use clocks, random numbers or flags. */
function apply(state, { guest, capacity }) {
  if (!state.guests.includes(guest)) {
    if (state.guests.length >= capacity) throw new Error(`all ${capacity} seats are taken.`);
    state.guests.push(guest);
  }
  return { guest, seat: state.guests.indexOf(guest) + 1 };
}

const api = {
  book: post('/v1/seats/book', {
    summary: 'Book a seat. A guest who asks again gets the same one',
    args: { guest: text('name of the guest', 100) },
    // Responds when a majority of the nodes has the command on disk.
    answer: ({ seats, capacity }, { guest }) => seats.propose({ guest, capacity }),
  }),
  list: get('/v1/seats/list', {
    summary: 'List the guests in the order of their seats',
    answer: ({ seats }) => seats.read((state) => ({ guests: [...state.guests] })),
  }),
};

export default defineRole({
  name: 'seats',
  summary: 'Books seats',
  flags: { capacity: whole('how many seats there are (default: 100)', 1, 10_000) },
  replicated: true,
  open(context, { capacity = 100 }) {
    const seats = context.replicate({ initial: { guests: [] }, apply });
    const booked = () => seats.local.guests.length;
    return {
      routes: (router) => serve(router, api, { seats, capacity }),
      metrics: (registry) => registry.add(booked, { seats_booked: ['Seats that are taken.', (count) => count] }),
      summary: () => `${booked()} of ${capacity} seats booked`,
    };
  },
});
