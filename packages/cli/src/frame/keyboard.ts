import { emitKeypressEvents, type Key } from 'node:readline';

const showCursor = '\u001B[?25h';
const stopMs = 50;

/**
 * Reads single keys from the terminal until the returned function is called. Ctrl-C and Ctrl-Z send their signals, as they
 * would without raw mode.
 */
export function readKeys<Action>(
  actions: Readonly<Record<string, Action>>,
  onAction: (action: Action) => void,
): () => void {
  const { stdin } = process;
  let timer: NodeJS.Timeout | undefined;
  const suspend = (): void => {
    stdin.setRawMode(false);
    process.stdout.write(showCursor);
    process.kill(0, 'SIGTSTP'); // the whole job of the shell
    // No timer runs while the process is stopped. Without job control, it is not stopped, and gets no SIGCONT.
    timer = setTimeout(() => stdin.setRawMode(true), stopMs);
  };
  const onKey = (_: string | undefined, key: Key): void => {
    if (key.ctrl === true && key.name === 'c') process.kill(process.pid, 'SIGINT');
    if (key.ctrl === true && key.name === 'z' && process.platform !== 'win32') suspend();
    const action = key.name === undefined ? undefined : actions[key.name];
    if (action !== undefined && key.ctrl !== true) onAction(action);
  };
  emitKeypressEvents(stdin);
  stdin.setRawMode(true);
  stdin.on('keypress', onKey);
  stdin.resume();
  return () => {
    clearTimeout(timer);
    stdin.off('keypress', onKey);
    stdin.setRawMode(false);
    stdin.pause();
  };
}
