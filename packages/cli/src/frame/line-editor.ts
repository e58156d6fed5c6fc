// The line editor of the chat and the messenger.
import { clearScreenDown, createInterface, cursorTo, moveCursor, type Interface, type Key } from 'node:readline';

/** The prompt is drawn at most once in this time. */
const redrawMs = 30;
const historySize = 200;
/** With more lines in the queue, the input is not read. So a long paste waits, and nothing of it is lost. */
export const linesWaitingMax = 1_000;

/** Bracketed paste: while it is on, the terminal puts `start` and `end` around pasted text. */
const paste = { on: '\u001B[?2004h', off: '\u001B[?2004l', start: '\u001B[200~', end: '\u001B[201~' };

/** How a line was entered. */
export interface Entry {
  /** Its beginning was pasted, so it is no command. */
  readonly isPasted: boolean;
  /** An earlier line was not done yet, so the person has not seen its result. */
  readonly isAhead: boolean;
}

export interface LineEditorOptions {
  readonly input: NodeJS.ReadableStream;
  readonly output: NodeJS.WritableStream & { readonly isTTY?: boolean; readonly columns?: number };
  readonly prompt: () => string;
  /** Default: a tab is text. */
  readonly complete?: (line: string) => [string[], string];
  /** Gets one line at a time, in order. Must not reject. */
  readonly onLine: (line: string, entry: Entry) => Promise<void> | void;
  /** Whether an entered line stays on the screen. Default: no, because it comes back as a message. */
  readonly stays?: (line: string, entry: Entry) => boolean;
  /** Ctrl-C on an empty line. Also Ctrl-D, when all earlier lines are done. */
  readonly onEnd: () => void;
}

export interface LineEditor {
  /** Writes a text above the typed line, which is then drawn again with its cursor. Also works after `close`. */
  readonly print: (text: string) => void;
  /** Draws the prompt again. */
  readonly refresh: () => void;
  /** Names the entered lines that still wait. */
  readonly close: () => void;
}

/** Many texts at once need only one drawing. */
export function openLineEditor(options: LineEditorOptions): LineEditor {
  const { input, output, prompt, complete: completer, onEnd } = options;
  const editor = createInterface({ input, output, terminal: true, historySize, prompt: prompt(), completer });
  const keys = watchKeys(editor, options);
  followResizes(editor, output);
  let waiting = '';
  let timer: NodeJS.Timeout | undefined;
  let state: 'editing' | 'ending' | 'closed' = 'editing';

  const draw = (): void => {
    clearTimeout(timer);
    timer = undefined;
    if (state === 'editing') erase(editor, output);
    output.write(waiting);
    waiting = '';
    if (state !== 'editing') return;
    editor.setPrompt(prompt());
    editor.prompt(true);
  };
  const refresh = (): void => {
    if (state !== 'closed') timer ??= setTimeout(draw, redrawMs);
  };
  const print = (text: string): void => {
    waiting += `${text}\n`;
    if (state === 'closed') draw();
    else refresh();
  };

  let done = Promise.resolve();
  let openCount = 0;
  /** Entered lines that `onLine` has not got yet. */
  const queued: string[] = [];
  editor.on('line', (line) => {
    const entry = { isPasted: keys.isPasted(), isAhead: openCount > 0 };
    if (options.stays?.(line, entry) === true) print(`${editor.getPrompt()}${line}`);
    moveCursor(output, 0, -1); // readline has begun a new row below the erased line
    editor.prompt();

    queued.push(line);
    if (++openCount === linesWaitingMax) input.pause();
    done = done.then(async () => {
      if (queued.shift() !== undefined) await options.onLine(line, entry);
      if (--openCount === 0 && state === 'editing') input.resume();
      refresh();
    });
    refresh();
  });
  editor.on('SIGINT', () => {
    if (editor.line === '') return onEnd();
    editor.write(null, { ctrl: true, name: 'e' });
    editor.write(null, { ctrl: true, name: 'u' }); // drops the line, as a shell does
  });
  editor.on('SIGCONT', refresh); // after Ctrl-Z, readline waits for the next prompt
  editor.on('close', () => {
    keys.release();
    if (state === 'closed') return;
    erase(editor, output);
    state = 'ending';
    void done.then(onEnd);
  });
  editor.prompt();
  return {
    print,
    refresh,
    close() {
      if (state === 'closed') return;
      if (state === 'editing') erase(editor, output);
      state = 'closed';
      draw();
      for (const line of queued.splice(0)) if (line.trim() !== '') print(`Not sent: ${line}`);
      editor.close();
    },
  };
}

/** Sees each key before readline does. Tells pasted text from typed keys, and erases a line when it is entered. */
function watchKeys(editor: Interface, { input, output }: LineEditorOptions) {
  let isAlone = true;
  let isInPaste = false;
  let isPasted = false;
  let lastName: string | undefined;
  const setMode = (mode: string): void => void (output.isTTY === true && output.write(mode));

  const onData = (chunk: Buffer | string): void => void (isAlone = chunk.length === 1);
  const allowCompletion = (key: Key): void => {
    // Only a tab that arrives alone was typed. Without its name, readline takes it as text.
    const isTyped = isAlone && !isInPaste;
    if (key.name === 'tab' && !isTyped) key.name = undefined;
    // Without completion, readline inserts much faster, but correctly only at the end of the line.
    Object.assign(editor, { isCompletionEnabled: isTyped || editor.cursor < editor.line.length });
  };
  const onKey = (text: string | undefined, key: Key): void => {
    const { name, sequence, ctrl = false, meta = false } = key;
    const isEnter = !meta && (name === 'return' || (name === 'enter' && lastName !== 'return'));
    lastName = name;

    allowCompletion(key);

    if (sequence === paste.start || sequence === paste.end) isInPaste = sequence === paste.start;
    else if (isEnter) {
      erase(editor, output);
      Object.assign(editor, { cursor: editor.line.length });
    } else if (text !== undefined && !ctrl && name !== 'backspace') {
      if (editor.line.slice(0, editor.cursor).trim() === '') isPasted = isInPaste;
    } else if (isInPaste && !isAlone) Object.assign(key, { ctrl: true, name: 'none' }); // readline ignores this key
    else if (ctrl && name === 'z') setMode(paste.off);
    else if (editor.line === '' || name === 'up' || name === 'down') isPasted = false;
  };

  input.prependListener('data', onData).prependListener('keypress', onKey);
  editor.on('SIGCONT', () => setMode(paste.on));
  setMode(paste.on);
  return {
    isPasted: () => isPasted,
    release(): void {
      input.off('data', onData).off('keypress', onKey);
      setMode(paste.off);
    },
  };
}

/**
 * After a resize, readline moves up by the rows that the line had at the old width, and erases everything below. But
 * most terminals have wrapped the line again by then. xterm and the Linux console have not.
 */
function followResizes(editor: Interface, output: LineEditorOptions['output']): void {
  const { TERM = '', XTERM_VERSION } = process.env;
  const keepsRows = TERM === 'linux' || (TERM.startsWith('xterm') && XTERM_VERSION !== undefined);
  let width = output.columns ?? 1;

  const onResize = (): void => {
    const [{ rows, cols }, before] = [editor.getCursorPos(), width];
    width = output.columns ?? 1;
    // A terminal can inherit these variables from another one. The smaller number erases no message in either.
    const rowsBefore = Math.floor((rows * width + cols) / before);
    if (!keepsRows && rows > 0 && cols === 0) output.write(' '); // as in `erase`
    Object.assign(editor, { prevRows: keepsRows ? Math.min(rows, rowsBefore) : rows });
  };
  output.prependListener('resize', onResize);
  editor.once('close', () => output.off('resize', onResize));
}

/** Removes the prompt and the typed line from the screen, even if they have several rows. */
function erase(editor: Interface, output: NodeJS.WritableStream): void {
  const { rows, cols } = editor.getCursorPos();
  if (rows > 0 && cols === 0) output.write(' '); // after a full row, a terminal wraps only with the next character
  if (rows > 0) moveCursor(output, 0, -rows);
  cursorTo(output, 0);
  clearScreenDown(output);
  // Otherwise, readline would move up again by the removed rows.
  (editor as { prevRows?: number }).prevRows = 0;
}
