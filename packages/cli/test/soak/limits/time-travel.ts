// A node that imports this does its hourly work twice a second. Its wall clock is ahead by the milliseconds in the last
// message of its parent.
import { syncBuiltinESMExports } from 'node:module';
import timers from 'node:timers/promises';

const now = Date.now.bind(Date);
const pause = timers.setTimeout;
let aheadMs = 0;

Date.now = () => now() + aheadMs;
timers.setTimeout = (ms, value, options) => pause(ms === 3_600_000 ? 500 : ms, value, options);
syncBuiltinESMExports();
process.on('message', (ms) => (aheadMs = Number(ms)));
