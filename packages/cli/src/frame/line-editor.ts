// The line editor of the chat and the messenger.
import { clearScreenDown, createInterface, cursorTo, moveCursor, type Interface } from 'node:readline';

/** The prompt is drawn at most once in this time. */
const redrawMs = 30;
const historySize = 200;
/** With more lines in the queue, the input is not read. So a long paste waits, and nothing of it is lost. */
export const linesWaitingMax = 1_000;

export interface LineEditorOptions {
  readonly input: NodeJS.ReadableStream;
  readonly output: NodeJS.WritableStream;
  readonly prompt: () => string;
  /** Default: a tab is text. */
  readonly complete?: (line: string) => [string[], string];
  /** Gets one line at a time, in order. Must not reject. */
  readonly onLine: (line: string) => Promise<void> | void;
  /** Ctrl-C on an empty line. Also Ctrl-D, when all earlier lines are done. */
  readonly onEnd: () => void;
}

export interface LineEditor {
  /** Writes a text above the typed line, which is then drawn again with its cursor. */
  readonly print: (text: string) => void;
  /** Draws the prompt again. */
  readonly refresh: () => void;
  readonly close: () => void;
}

/** Many texts at once need only one drawing. */
export function openLineEditor(options: LineEditorOptions): LineEditor {
  const { input, output, prompt, complete: completer, onEnd } = options;
  const editor = createInterface({ input, output, terminal: true, historySize, prompt: prompt(), completer });
  const release = keepPastedTabs(editor, input);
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

  let done = Promise.resolve();
  let waitingCount = 0;
  editor.on('line', (line) => {
    if (++waitingCount === linesWaitingMax) input.pause();
    done = done.then(async () => {
      if (state !== 'closed') await options.onLine(line);
      if (--waitingCount === 0 && state === 'editing') input.resume();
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
    release();
    if (state === 'closed') return;
    erase(editor, output);
    state = 'ending';
    void done.then(onEnd);
  });
  editor.prompt();
  return {
    print(text) {
      waiting += `${text}\n`;
      refresh();
    },
    refresh,
    close() {
      if (state === 'closed') return;
      if (state === 'editing') erase(editor, output);
      state = 'closed';
      draw();
      editor.close();
    },
  };
}

/** Only a tab that arrives alone was typed. readline knows this rule, but only for the first editor of an input. */
function keepPastedTabs(editor: Interface, input: NodeJS.ReadableStream): () => void {
  let isTyped = true;
  const onData = (chunk: Buffer | string): void => void (isTyped = chunk.length === 1);
  const onKey = (): void => void Object.assign(editor, { isCompletionEnabled: isTyped });
  input.prependListener('data', onData).prependListener('keypress', onKey);
  return () => void input.off('data', onData).off('keypress', onKey);
}

/** Removes the prompt and the typed line from the screen, even if they have several rows. */
function erase(editor: Interface, output: NodeJS.WritableStream): void {
  const { rows } = editor.getCursorPos();
  if (rows > 0) moveCursor(output, 0, -rows);
  cursorTo(output, 0);
  clearScreenDown(output);
  // Otherwise, readline would move up again by the removed rows.
  (editor as { prevRows?: number }).prevRows = 0;
}
