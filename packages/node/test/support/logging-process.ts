// Logs numbered lines, says on stdout how many were dropped, and ends when stdin does, or is killed: `logging-process.ts LINES END [FILE]`.
import { once } from 'node:events';
import { writeSync } from 'node:fs';
import { createLogger } from '../../src/logging.ts';

const [lines, end, file] = process.argv.slice(2);
const logger = createLogger({ format: 'json', file });
process.on('exit', () => writeSync(1, 'later listener\n'));
for (let number = 0; number < Number(lines); number++) logger.log('info', 'line', { number, text: 'x'.repeat(1_000) });
writeSync(1, `${logger.droppedLines()}\n`);

if (end !== 'kill') await once(process.stdin.resume(), 'end');
logger.log('error', 'last');
if (end === 'kill') process.kill(process.pid, 'SIGKILL');
if (end === 'throw') throw new Error('the fatal error');
if (end === 'exit') process.exit(5);
process.exitCode = 6;
