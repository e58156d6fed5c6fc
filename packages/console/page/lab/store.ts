// The state of the lab, the part of the console that teaches protocols by simulating them in the browser. The lab's
// components render the signals of one `LabStore`, and call its methods.
//
// A "request" names a lesson (`scenario`), a "level" (a variant of the protocol), a seed and a "plan" (a script of
// writes and faults). The simulator turns a request into a complete "run", and the same request always gives the same
// run. Each change therefore simulates the run again, while playback only moves the "cursor" through its virtual time.
// In place of a run, the store can also show a "recording" of real nodes, which comes from files that the user has
// chosen or from the nodes of a live cluster.
//
// A lesson first stops its run part of the way through, and asks the user to predict the outcome. `reveal` saves the
// guess and shows the rest. The "course" is a fixed sequence of such questions about Raft, and the "playground" is a
// Raft cluster whose plan starts out empty.
//
// The request and the cursor are mirrored in the URL's fragment, so that a link reproduces what the user sees. `open`
// applies a parsed URL (a "route") to the store, and `#writeUrl` does the reverse. One person's answers form a "sheet",
// and sheets are kept in localStorage.
import { causeText } from '@grp/core/internal';
import type { Plan } from '@grp/lab/internal';
import { batch, computed, effect, signal, type Signal } from '@preact/signals';
import {
  parseBeside,
  besideText,
  type Catalogue,
  isOwnPlan,
  isPlayground,
  type LabRequest,
  lessonOf,
  playgroundName,
  requestOf,
  requestOfStep,
} from '../../src/lab/catalogue.ts';
import { course, nameOfStep, stepOfName, type CourseStep } from '../../src/lab/course.ts';
import { askAt, type MessageLine, neighbour } from '../../src/lab/diagram.ts';
import { type Shown, shownOf } from '../../src/lab/shown.ts';
import type { LabResult } from '../../src/lab/simulation.ts';
import {
  classText,
  edition,
  emptySheet,
  parseClass,
  parseSheet,
  sheetText,
  unpackSheet,
  withAnswer,
  withSheets,
} from '../../src/lab/sheet.ts';
import { fitted, type Viewport } from '../../src/lab/viewport.ts';
import { clockText } from '../../src/words.ts';
import { formatRoute, type Route } from '../../src/route.ts';
import { forgetOrRemember, remembered } from '../browser.ts';
import { mayPlayUnasked, play } from './play.ts';
import type { Simulator } from './simulator.ts';

/** The names and contents of recording files. */
type Texts = readonly { readonly name: string; readonly text: string }[];

/** Fetches what the nodes of a live cluster recorded in a time range, given in Unix ms. */
export type Recorded = (stretch: { readonly from: number; readonly to: number }) => Promise<Texts>;

export interface LabParts {
  readonly route: Route & { readonly page: 'lab' };
  /** All lessons, with their default settings. */
  readonly catalogue: Catalogue;
  readonly simulator: Simulator;
  /** Undefined if the page has no live console, as in the static site. */
  readonly recorded?: Recorded | undefined;
}

/** After this long, the page reports that the recordings are late. It keeps waiting, because they can be large. */
const lateMs = 5_000;

// The keys in localStorage.
const asksKey = 'grp-ask-first';
const sheetKey = 'grp-lab-answers';
const classKey = 'grp-lab-class';

/**
 * Returns a signal whose value is kept in localStorage. It picks up changes from other tabs, so that the next write
 * from this tab doesn't undo them.
 */
function storedSignal<Value>(
  key: string,
  parse: (text: string) => Value,
  format: (value: Value) => string,
): Signal<Value> {
  let stored = parse(remembered(key) ?? '');
  const value = signal(stored);
  effect(() => {
    if (value.value === stored) return;
    stored = value.value;
    forgetOrRemember(key, format(stored));
  });
  addEventListener('storage', (event) => {
    if (event.key !== key) return;
    // Set `stored` first, so that the effect above doesn't write the value back.
    stored = parse(remembered(key) ?? '');
    value.value = stored;
  });
  return value;
}

/** Returns the page that a URL names. `recorded` is a time range of recordings to fetch from the nodes. */
function placeOf({ scenario, recorded }: Route & { readonly page: 'lab' }): 'run' | 'lessons' | 'answers' {
  if (recorded !== undefined) return 'run';
  return scenario === '' ? 'lessons' : scenario === 'answers' ? 'answers' : 'run';
}

/** Holds the lab's state, runs the simulations that the user requests, and keeps the URL up to date. */
export class LabStore {
  readonly catalogue: Catalogue;
  /** What the page shows: a run, the list of all lessons, or students' answers. */
  readonly place: Signal<'run' | 'lessons' | 'answers'>;
  /** The user's own answers. */
  readonly sheet = storedSignal(sheetKey, (text) => parseSheet(text) ?? emptySheet, sheetText);
  /** The answer sheets of students, which a teacher has opened in this browser. */
  readonly class = storedSignal(classKey, parseClass, classText);
  /** A status message that reports the result of the last action on the answers, such as copying their link. */
  readonly said = signal('');
  readonly lesson = computed(() => lessonOf(this.catalogue, this.request.value.scenario));
  /** The title of the recording that is shown, or an empty string for a simulated run. */
  readonly recording = signal('');
  readonly request: Signal<LabRequest>;
  /** The run on screen. It can lag behind `request` while the simulator is working. */
  readonly shown = signal<Shown | undefined>(undefined);
  /** An error message for the user, or an empty string. */
  readonly problem = signal('');
  readonly isBusy = signal(false);
  /** The cursor, in virtual ms. */
  readonly at: Signal<number>;
  readonly isPlaying = signal(false);
  /** The playback speed, in virtual ms per real second. */
  readonly speed = signal(50);
  /** The kinds of message that the diagram leaves out. */
  readonly hidden = signal<ReadonlySet<string>>(new Set(['ack']));
  /** The name of the selected process. Each process has a row in the diagram, called its "lane". */
  readonly selected = signal<string | undefined>(undefined);
  /** A second process. A fault that the user adds to a link applies between `selected` and this process. */
  readonly peer = signal<string | undefined>(undefined);
  /** The message that the user has clicked on. */
  readonly message = signal<MessageLine | undefined>(undefined);
  /**
   * The visible time range. When two runs are compared, their diagrams share it. The initial value is a placeholder
   * until a diagram has measured its width.
   */
  readonly view = signal<Viewport>(fitted(900, 0, 100, 100));
  /** A run that the user has kept on screen, to compare it with `shown`. */
  readonly beside = signal<Shown | undefined>(undefined);
  /** The index of the open step of the course, or undefined outside the course. */
  readonly step: Signal<number | undefined>;
  /** Whether a question is open. The rest of the run is hidden until the user answers or skips it. */
  readonly isAsking: Signal<boolean>;
  /** The index of the option that the user has chosen. */
  readonly guessed = signal<number | undefined>(undefined);
  /** Whether lessons begin with their question. Steps of the course ignore this preference. */
  readonly asksFirst = signal(remembered(asksKey) !== 'no');
  /** Whether the diagram shows the possible causes and effects of the selected instant. */
  readonly showsCone = signal(false);
  /** Whether the list of guarantees is expanded. */
  readonly showsChecks = signal(false);
  readonly isPlayground = computed(() => isPlayground(this.request.value));
  /** The virtual time at which the run stops for its question. */
  readonly #askedAt = signal(0);
  /** How far the cursor can go. */
  readonly endsAt = computed(() =>
    this.isAsking.value ? this.#askedAt.value : (this.shown.value?.diagram.endsAt ?? 0),
  );
  /** Whether the request has the lesson's original plan. */
  readonly isOwnPlan = computed(() => isOwnPlan(this.catalogue, this.request.value));
  readonly #simulator: Simulator;
  readonly #recorded: Recorded | undefined;
  /** The time range of the recordings that were requested from the nodes. While it is set, the URL is left alone. */
  #recordedRange: Parameters<Recorded>[0] | undefined;
  /** Incremented by each call of `show`, so that the results of superseded calls can be ignored. */
  #lastRunId = 0;
  /** The lesson whose default speed and hidden messages were last applied. */
  #defaultsAppliedFor = '';
  /** Where to put the cursor when the requested run arrives. Undefined selects the default. */
  #wantedAt: number | undefined;
  #urlTimer: ReturnType<typeof setTimeout> | undefined;
  /**
   * The URL fragment that this store last read or wrote. If the page has a different one, the user has just followed a
   * link that `open` has not seen yet, and `#writeUrl` must not overwrite it.
   */
  #hash = location.hash;

  constructor({ route, catalogue, simulator, recorded }: LabParts) {
    this.catalogue = catalogue;
    this.#simulator = simulator;
    this.#recorded = recorded;
    this.place = signal(placeOf(route));
    this.request = signal(requestOf(catalogue, route));
    this.step = signal(stepOfName(route.scenario));
    this.isAsking = signal(this.step.value !== undefined);
    this.at = signal(route.at ?? 0);
    this.#wantedAt = route.at;

    effect(() => (this.isPlaying.value ? this.#play() : undefined));
    effect(() => {
      const state = this.#urlState();
      // Debounce the update. The cursor moves in every frame of a playback, and browsers limit how often a page may
      // change its URL.
      clearTimeout(this.#urlTimer);
      this.#urlTimer = setTimeout(() => this.#writeUrl(state), 200);
    });

    if (route.recorded !== undefined) void this.#openRecorded(route.recorded);
    else if (this.place.value === 'run') void this.#runRoute(route);
    else void this.#openSheet(route.sheet);
  }

  /** Adds the answer sheet that is packed into a student's link to `class`. */
  async #openSheet(packed: string | undefined): Promise<void> {
    const sheet = packed === undefined ? undefined : await unpackSheet(packed);
    if (sheet !== undefined) this.class.value = withSheets(this.class.value, [sheet]);
    this.problem.value = packed !== undefined && sheet === undefined ? 'This link has no answers in it.' : '';
  }

  /** Shows what a URL names. The page calls this when its URL changes. */
  open(route: Route & { readonly page: 'lab' }): void {
    this.#hash = location.hash;
    const wasElsewhere = this.place.value !== 'run';
    this.place.value = placeOf(route);
    this.said.value = '';

    // Handle the routes that need no simulation: the lessons, the answers, and recordings.
    if (this.place.value !== 'run') {
      this.isPlaying.value = false;
      return void this.#openSheet(route.sheet);
    }
    if (route.recorded !== undefined) return void this.#openRecorded(route.recorded);

    // Handle a new step of the course, and a route that at most moves the cursor.
    const wasRecording = this.#recordedRange !== undefined;
    this.#recordedRange = undefined;
    const wanted = requestOf(this.catalogue, route);
    const step = stepOfName(route.scenario);
    if (step !== undefined && step !== this.step.value) return this.openStep(step);
    const isSameRun =
      !wasRecording &&
      !wasElsewhere &&
      step === this.step.value &&
      JSON.stringify(wanted) === JSON.stringify(this.request.value);
    if (isSameRun) {
      if (route.at !== undefined) this.at.value = route.at;
      return;
    }

    // Simulate the run that the route names.
    this.#wantedAt = route.at;
    batch(() => {
      // Immediately clear the old run and the old guess. Otherwise the page would show the new lesson's answer while
      // its run is being simulated.
      const isSameLesson = subjectOf(wanted) === subjectOf(this.request.value) && step === this.step.value;
      if (!isSameLesson || wasRecording) {
        this.shown.value = this.guessed.value = undefined;
        this.recording.value = this.problem.value = '';
      }
      this.isPlaying.value = false;
      this.step.value = step;
      this.request.value = wanted;
    });
    return void this.#runRoute(route);
  }

  /** Opens a step of the course. If `index` is undefined, opens the lesson `raft` instead. */
  openStep(index: number | undefined): void {
    this.place.value = 'run';
    const step = course[index ?? -1];
    this.#recordedRange = undefined;
    this.#wantedAt = undefined;
    batch(() => {
      this.isPlaying.value = false;
      this.beside.value = undefined;
      this.guessed.value = undefined;
      this.step.value = index;
      // Open the question immediately, so that the answer isn't visible while the run is being simulated.
      this.isAsking.value = step !== undefined;
      this.request.value = step === undefined ? requestOf(this.catalogue, { scenario: 'raft' }) : requestOfStep(step);
    });
    void this.#run();
  }

  /** Toggles the comparison: keeps the current run as `beside`, or drops the run that was kept. */
  compare(): void {
    const shown = this.shown.value;
    this.beside.value = this.beside.value === undefined && this.recording.value === '' ? shown : undefined;
  }

  /**
   * Closes the question, saves the guess, and shows the rest of the run. `guess` is undefined if the user skipped it.
   */
  reveal(guess: number | undefined): void {
    const right = course[this.step.value ?? -1]?.answer ?? this.shown.value?.result.answer;
    if (guess !== undefined && right !== undefined) {
      // `right` belongs to the run on screen, so save the level and seed of that run, even if a newer request is being
      // simulated. A step of the course has a fixed run, and needs neither. `edition` is the questions' version.
      const { level, seed } = this.shown.value?.request ?? this.request.value;
      const runSettings = this.step.value === undefined && { level, seed };
      this.sheet.value = withAnswer(this.sheet.value, {
        question: this.#question(),
        chosen: guess,
        right,
        edition,
        ...runSettings,
      });
    }
    batch(() => {
      this.guessed.value = guess;
      this.isAsking.value = false;
      // The course plays the rest of the run, unless the user prefers reduced motion. A lesson jumps to the outcome.
      this.isPlaying.value = this.step.value !== undefined && mayPlayUnasked();
      this.at.value = this.isPlaying.value ? this.#askedAt.value : this.#answerAt();
    });
  }

  /** Returns the name of the current question in the user's answer sheet. */
  #question(): string {
    const step = this.step.value;
    return step === undefined ? this.request.value.scenario : nameOfStep(step);
  }

  /**
   * Updates the page's URL and returns it. Use this instead of `location.href`, which is out of date during playback
   * because its updates are debounced.
   */
  url(): URL {
    this.#writeUrl(this.#urlState());
    return new URL(location.href);
  }

  /** Attaches a link to the current run to the user's answer to the current question. */
  addRunToAnswer(): void {
    this.sheet.value = withAnswer(this.sheet.value, { question: this.#question(), run: this.url().hash });
    this.said.value = 'Added to your answers.';
  }

  /**
   * Returns where the cursor jumps to reveal the outcome: the end of the run in the course, and otherwise the end of
   * its interesting part (`until`), which leaves out a tail of periodic messages.
   */
  #answerAt(): number {
    const { until, diagram } = this.shown.value ?? {};
    return (this.step.value === undefined ? until : diagram?.endsAt) ?? this.at.value;
  }

  /** Returns the open step of the course, unless the user has changed that step's request. */
  #stepOfRun(): CourseStep | undefined {
    const step = course[this.step.value ?? -1];
    const isUnchanged =
      step !== undefined && JSON.stringify(requestOfStep(step)) === JSON.stringify(this.request.value);
    return isUnchanged ? step : undefined;
  }

  /** Saves whether lessons begin with their question. Turning this off also skips a question that is open. */
  setAsksFirst(asks: boolean): void {
    this.asksFirst.value = asks;
    forgetOrRemember(asksKey, asks ? undefined : 'no');
    if (!asks && this.isAsking.value) this.reveal(undefined);
  }

  /**
   * Changes parts of the request, pauses the playback, and simulates the new run. If `at` is given, the cursor is put
   * there, and the lesson doesn't ask its question again.
   */
  ask(change: Partial<Omit<LabRequest, 'scenario'>>, at?: number): void {
    this.#recordedRange = undefined;
    this.#wantedAt = at;
    this.isPlaying.value = false;
    const { plan, ...rest } = { ...this.request.value, ...change };
    // In the lesson about quorums, each level has its own quorum sizes. Drop any sizes that the user has set, because
    // they would override those of the new level.
    const next = change.level === undefined || plan === undefined ? plan : withoutSizes(plan);
    this.request.value = { ...rest, ...(next !== undefined && { plan: next }) };
    void this.#run();
  }

  /** Moves the cursor to the next or the previous event. */
  move(direction: 1 | -1): void {
    const diagram = this.shown.value?.diagram;
    if (diagram !== undefined) this.seek(neighbour(diagram, this.at.value, direction));
  }

  /** Moves the cursor, but not beyond `endsAt`. */
  seek(at: number): void {
    this.at.value = Math.min(at, this.endsAt.value);
  }

  /** Starts or pauses the playback. If the cursor is at the end, rewinds it first. */
  togglePlay(): void {
    if (this.at.value >= this.endsAt.value) this.at.value = 0;
    this.isPlaying.value = !this.isPlaying.value;
  }

  /** Runs a request without showing it. */
  async simulate(request: LabRequest): Promise<Shown> {
    return shownOf(request, await this.#simulator({ type: 'run', request }));
  }

  /**
   * Removes as much from the plan as possible while the run still violates the guarantee named `checker`, and shows the
   * result.
   */
  async shrink(checker: string): Promise<void> {
    const { plan, ...request } = this.request.value;
    if (plan === undefined) return;
    this.isBusy.value = true;
    try {
      this.ask({ plan: await this.#simulator({ type: 'shrink', request: { ...request, plan }, checker }) });
    } finally {
      this.isBusy.value = false;
    }
  }

  /** Shows recording files that the user has chosen. */
  async openFiles(files: readonly File[]): Promise<void> {
    this.beside.value = this.#recordedRange = undefined;
    const read = await Promise.all(files.map(async (file) => ({ name: file.name, text: await file.text() })));
    await this.#showTexts(Promise.resolve(read), read.map(({ name }) => name).join(', '));
  }

  /** Fetches and shows what the nodes recorded in a time range, unless that range is already open. */
  async #openRecorded(stretch: Parameters<Recorded>[0]): Promise<void> {
    const { from, to } = stretch;
    if (this.#recordedRange?.from === from && this.#recordedRange.to === to) return;
    this.#recordedRange = stretch;
    const title = `${clockText(from)} to ${clockText(to)}`;
    batch(() => {
      this.shown.value = this.beside.value = this.step.value = undefined;
      this.isPlaying.value = false;
      this.problem.value = '';
      this.recording.value = title;
    });
    await this.#showTexts(this.#askNodes(stretch), title);
  }

  /** Fetches the recordings, and tells the user if that takes longer than `lateMs`. */
  async #askNodes(stretch: Parameters<Recorded>[0]): Promise<Texts> {
    if (this.#recorded === undefined) throw new Error('No node serves this page, so there is no recording.');
    const timer = setTimeout(() => {
      if (this.#recordedRange === stretch) {
        this.problem.value = 'The node has not sent the recordings yet. The page still waits.';
      }
    }, lateMs);
    try {
      return await this.#recorded(stretch);
    } catch (cause) {
      throw new Error(`The recordings could not be loaded: ${causeText(cause)}`, { cause });
    } finally {
      clearTimeout(timer);
    }
  }

  /** Whether the page is showing, or waiting for, recordings from the nodes of a live cluster. */
  get isFromNodes(): boolean {
    return this.#recordedRange !== undefined;
  }

  /** Retries fetching the recordings. */
  askNodesAgain(): void {
    const stretch = this.#recordedRange;
    this.#recordedRange = undefined;
    // Pass a copy, so that the timer of the earlier attempt, which compares by identity, sees that it is superseded.
    if (stretch !== undefined) void this.#openRecorded({ ...stretch });
  }

  /** Has the simulator merge recording files into one run, and shows it. */
  async #showTexts(texts: Promise<Texts>, title: string): Promise<void> {
    const run = texts.then((files) => {
      if (files.length === 0) throw new Error('No node has a recording of this time.');
      return this.#simulator({ type: 'recordings', files });
    });
    await this.show(run, title);
  }

  /** Runs the current request, and then the request that the URL names for comparison, if there is one. */
  async #runRoute({ beside: text }: Route & { readonly page: 'lab' }): Promise<void> {
    const beside = parseBeside(this.catalogue, this.request.value.scenario, text);
    this.beside.value = undefined;
    const run = this.#run();
    const runId = this.#lastRunId;
    await run;
    if (beside === undefined) return;
    try {
      const other = await this.simulate(beside);
      if (runId === this.#lastRunId) this.beside.value = other;
    } catch (cause) {
      this.problem.value = causeText(cause);
    }
  }

  async #run(): Promise<void> {
    await this.show(this.#simulator({ type: 'run', request: this.request.value }), '');
  }

  /**
   * Waits for a result and shows it, unless `show` has been called again in the meantime. A failure is reported in
   * `problem`.
   * @param recording the title of a recording or an exported trace, or an empty string for a simulated run
   */
  async show(run: Promise<LabResult>, recording: string): Promise<void> {
    const runId = ++this.#lastRunId;
    this.isBusy.value = true;
    try {
      const result = await run;
      if (runId !== this.#lastRunId) return;

      const shown = shownOf(this.request.value, result);
      const { diagram, until } = shown;
      const step = recording === '' ? this.#stepOfRun() : undefined;
      // An unchanged step of the course always asks its question. A lesson asks only if the user wants that.
      const asks = step !== undefined || (this.asksFirst.value && this.#isUnseen(recording));
      batch(() => {
        this.problem.value = '';
        this.recording.value = recording;
        this.shown.value = shown;
        this.isAsking.value = asks;
        this.guessed.value = undefined;
        this.#applyLessonDefaults(shown);
        // `toldAt` is when the diagram starts to give the answer away, so the question has to come before it.
        this.#askedAt.value = step?.askAt ?? askAt(diagram, result.toldAt);
        // By default, the cursor is at the end of the interesting part. The playground starts at 0, ready to be played.
        const firstAt = recording === '' && this.isPlayground.value ? 0 : until;
        this.at.value = asks ? this.#askedAt.value : Math.min(this.#wantedAt ?? firstAt, diagram.endsAt);
        this.#resetSelection(diagram.lanes);
      });
    } catch (cause) {
      if (runId === this.#lastRunId) this.problem.value = causeText(cause);
    } finally {
      if (runId === this.#lastRunId) this.isBusy.value = false;
    }
  }

  /**
   * Whether the run is presumably new to the user, so that its question is worth asking. A user who opens a specific
   * instant, has changed the plan or is comparing runs has seen it before. Recordings have no question.
   */
  #isUnseen(recording: string): boolean {
    return recording === '' && this.#wantedAt === undefined && this.isOwnPlan.value && this.beside.value === undefined;
  }

  /** Sets the hidden messages and the speed when the lesson changes. Within a lesson, the user's choices stay. */
  #applyLessonDefaults({ request, diagram }: Shown): void {
    if (this.#defaultsAppliedFor === subjectOf(request)) return;
    this.#defaultsAppliedFor = subjectOf(request);
    // The playground shows heartbeats, because nothing else happens until the user does something.
    this.hidden.value = new Set(isPlayground(request) ? ['ack'] : this.lesson.value.hidden);
    // A run of more than 10 s plays at a fifth of real time, and a shorter one at a twentieth.
    this.speed.value = diagram.endsAt > 10_000 ? 200 : 50;
  }

  /** Deselects the message, and replaces `selected` and `peer` if the new run has no such process. */
  #resetSelection(lanes: readonly string[]): void {
    this.message.value = undefined;
    if (!lanes.includes(this.selected.value ?? '')) this.selected.value = lanes[0];
    if (!lanes.includes(this.peer.value ?? '')) this.peer.value = lanes.find((lane) => lane !== this.selected.value);
  }

  /** Starts advancing the cursor, and returns a function that stops it. */
  #play(): () => void {
    return play({
      at: this.at,
      speed: () => this.speed.value,
      endsAt: () => this.endsAt.value,
      onEnd: () => (this.isPlaying.value = false),
    });
  }

  #urlState(): UrlState {
    // Omit the cursor while a question is open, because a URL with a cursor skips the question.
    const at = this.isAsking.value ? undefined : this.at.value;
    return { request: this.request.value, at, other: this.beside.value?.request };
  }

  /** Mirrors a run in the URL, without adding an entry to the browser's history. */
  #writeUrl({ request, at, other }: UrlState): void {
    if (location.hash !== this.#hash || !this.#hash.startsWith('#/lab')) return;
    if (this.place.value !== 'run' || this.#recordedRange !== undefined) return;
    const { scenario, level, seed, plan } = request;
    const editedPlan = isOwnPlan(this.catalogue, request) ? {} : { plan: JSON.stringify(plan) };
    const beside = other === undefined ? {} : { beside: besideText(this.catalogue, other) };
    const run = { scenario, level, seed, ...(at !== undefined && { at }), ...editedPlan, ...beside };
    // An unchanged step of the course is identified by its name alone.
    const step = this.#stepOfRun() === undefined ? undefined : this.step.value;
    const route = step === undefined ? run : { scenario: nameOfStep(step) };
    history.replaceState(null, '', formatRoute({ page: 'lab', ...route }));
    this.#hash = location.hash;
  }
}

/** The state that is encoded in the URL of a run. */
interface UrlState {
  readonly request: LabRequest;
  readonly at: number | undefined;
  /** The request of the run that is kept for comparison. */
  readonly other: LabRequest | undefined;
}

/** Returns the name of a request's lesson. The playground is treated as a separate lesson, although it uses `raft`. */
function subjectOf(request: LabRequest): string {
  return isPlayground(request) ? playgroundName : request.scenario;
}

function withoutSizes({ quorum: _sizes, ...plan }: Plan): Plan {
  return plan;
}
