// One worker of a pool: node worker.js NAME [HOST:PORT [OTHER…]]
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { openSwim } from '@grp/swim';

const [name, bind = '127.0.0.1:0', ...others] = process.argv.slice(2);
if (name === undefined) {
  console.error('Give this worker a name: node worker.js NAME [HOST:PORT [OTHER…]]');
  process.exit(2);
}

/** @type {string[]} */
const jobs = JSON.parse(readFileSync('jobs.json', 'utf8'));
let mine = '';

// 'local' finds a dead worker within two seconds. Between hosts use 'lan'.
const swim = await openSwim({ name, bind, tags: { role: 'worker' }, preset: 'local' });
for (const type of /** @type {const} */ (['join', 'update', 'suspect', 'alive', 'down', 'leave'])) {
  swim.on(type, ({ member }) => {
    if (member.name !== name) console.log(`${member.name}: ${type}`);
    share();
  });
}
await swim.join(others);
console.log(`${name} listens on ${swim.self.address}`);
share();
const timer = setInterval(() => myJobs().forEach(work), 1_000);

for (const signal of ['SIGINT', 'SIGTERM']) {
  process.once(signal, async () => {
    clearInterval(timer);
    await swim.leave(); // the others take over at once
  });
}

/** Do the work here. It is called once a second for each job of this worker. */
function work(job) {
  void job;
}

/** Each worker finds out by itself who does a job: the one with the highest hash of job and name. */
function myJobs() {
  const workers = swim
    .members()
    .filter(({ status, tags }) => (status === 'alive' || status === 'suspect') && tags.role === 'worker');
  return jobs.filter((job) => {
    const ranked = workers.map((worker) => ({ name: worker.name, rank: rankOf(job, worker.name) }));
    return ranked.reduce((best, one) => (one.rank > best.rank ? one : best)).name === name;
  });
}

function rankOf(job, worker) {
  return createHash('sha256')
    .update(JSON.stringify([job, worker]))
    .digest('hex');
}

function share() {
  const list = myJobs().join(', ') || 'nothing';
  if (list !== mine) console.log(`${name} does: ${list}`);
  mine = list;
}
