// A node that imports this tells its parent process twice a second for how long it has done nothing else. It counts CPU
// time of the thread, so that other programs of the machine do not matter.
const everyMs = 5;

function threadMs(): number {
  const { user, system } = process.threadCpuUsage();
  return (user + system) / 1_000;
}

let [before, longest] = [threadMs(), 0];
setInterval(() => {
  const now = threadMs();
  longest = Math.max(longest, now - before);
  before = now;
}, everyMs).unref();
setInterval(() => {
  process.send?.(longest);
  longest = 0;
}, 500).unref();
process.channel?.unref?.();
