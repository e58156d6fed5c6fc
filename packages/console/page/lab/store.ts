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
// applies a parsed URL (a "route") to the store, and url-mirror.ts does the reverse. One person's answers form a
// "sheet", and sheets are kept in localStorage.
import { causeText, defined } from '@grp/core/internal';
import { parsePlan, type Plan } from '@grp/lab/internal';
import { batch, computed, effect, signal, type Signal } from '@preact/signals';
import {
  parseBeside,
  besideText,
  type Catalogue,
  damageOf,
  isPlayground,
  type LabRequest,
  lessonOf,
  playgroundName,
  requestOf,
} from '../../src/lab/catalogue.ts';
import { narrate } from '../../src/lab/compare.ts';
import { course, nameOfStep, stepOfName } from '../../src/lab/course.ts';
import { askAt, type MessageLine, neighbour } from '../../src/lab/diagram.ts';
import { parseSavedRun } from '../../src/lab/saved-run.ts';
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
import type { LabRoute } from '../../src/route.ts';
import { forgetOrRemember, remembered } from '../browser.ts';
import { mayPlayUnasked, play } from './play.ts';
import type { Simulator } from './simulator.ts';
import { storedSignal } from './stored-signal.ts';
import { UrlMirror } from './url-mirror.ts';

/** The names and contents of recording files. */
type Texts = readonly { readonly name: string; readonly text: string }[];

/** A range of wall-clock time, in Unix ms. */
interface TimeRange {
  readonly from: number;
  readonly to: number;
}

/** Fetches what the nodes of a live cluster recorded in a time range. */
export type Recorded = (range: TimeRange) => Promise<Texts>;

export interface LabParts {
  readonly route: LabRoute;
  /** All lessons, with their default settings. */
  readonly catalogue: Catalogue;
  readonly simulator: Simulator;
  /** Undefined if the page has no live console, as in the static site. */
  readonly recorded?: Recorded | undefined;
}

/** The parts of a route that say how a run is shown, rather than which run it is. */
type Presentation = Pick<LabRoute, 'at' | 'isAsking' | 'hidden' | 'causes'>;

/** While a question is open, the rest of the run is hidden. `guess` is the index of the option that the user chose. */
type Question = { readonly phase: 'open' } | { readonly phase: 'closed'; readonly guess?: number | undefined };

/** What a route leads to. */
type Destination =
  | { readonly type: 'run' | 'lessons' | 'answers' }
  | { readonly type: 'recordings'; readonly range: TimeRange }
  | { readonly type: 'damaged'; readonly damage: string };

/** After this long, the page reports that the recordings are late. It keeps waiting, because they can be large. */
const lateMs = 5_000;

// The keys in localStorage.
const asksKey = 'grp-ask-first';
const sheetKey = 'grp-lab-answers';
const classKey = 'grp-lab-class';

/** Holds the lab's state, runs the simulations that the user requests, and keeps the URL up to date. */
export class LabStore {
  readonly catalogue: Catalogue;
  /** What the page shows: a run, the list of all lessons, students' answers, or the `problem` of a damaged link. */
  readonly place = signal<'run' | 'lessons' | 'answers' | 'damaged'>('lessons');
  /** The user's own answers. */
  readonly sheet = storedSignal(sheetKey, (text) => parseSheet(text) ?? emptySheet, sheetText);
  /** The answer sheets of students, which a teacher has opened in this browser. */
  readonly class = storedSignal(classKey, parseClass, classText);
  /** Reports the result of the last action on the answers, such as copying their link. */
  readonly statusText = signal('');
  readonly lesson = computed(() => lessonOf(this.catalogue, this.request.value.scenario));
  /** The title of the recording that is shown, or undefined for a simulated run. */
  readonly recordingTitle = signal<string | undefined>(undefined);
  readonly isSimulated = computed(() => this.recordingTitle.value === undefined);
  readonly request: Signal<LabRequest>;
  /** The run on screen. It can lag behind `request` while the simulator is working. */
  readonly shown = signal<Shown | undefined>(undefined);
  /** An error message for the user, or an empty string. */
  readonly problem = signal('');
  readonly isBusy = signal(false);
  /** The cursor, in virtual ms. */
  readonly at = signal(0);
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
  readonly step = signal<number | undefined>(undefined);
  readonly #question = signal<Question>({ phase: 'closed' });
  readonly isAsking = computed(() => this.#question.value.phase === 'open');
  /** The index of the option that the user has chosen, unless the question is open or was skipped. */
  readonly guessed = computed(() => (this.#question.value.phase === 'closed' ? this.#question.value.guess : undefined));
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
  /** The name of what is open: a step of the course, the playground, or a lesson. Answers are saved under this name. */
  readonly #subject = computed(() => {
    if (this.step.value !== undefined) return nameOfStep(this.step.value);
    return this.isPlayground.value ? playgroundName : this.request.value.scenario;
  });
  /** The plan with which the subject begins. */
  readonly originalPlan = computed(() => requestOf(this.catalogue, { scenario: this.#subject.value }).plan);
  /** Whether the user has edited the plan. */
  readonly isChanged = computed(
    () => JSON.stringify(this.request.value.plan) !== JSON.stringify(this.originalPlan.value),
  );
  readonly #simulator: Simulator;
  readonly #recorded: Recorded | undefined;
  readonly #urlMirror: UrlMirror;
  /** The time range of the recordings that were requested from the nodes, until the user opens something else. */
  #recordedRange: TimeRange | undefined;
  /** Identifies the run that the page is showing or waiting for, so that the results of earlier ones can be ignored. */
  #lastRunId = 0;
  /** The lesson whose default speed and hidden messages were last applied. */
  #defaultsAppliedFor = '';
  /**
   * How to present the requested run when it arrives. A missing field selects the default. `by` says whether the user
   * requested it by opening a link or by changing a setting.
   */
  #wanted: Presentation & { readonly by: 'link' | 'change' } = { by: 'change' };

  constructor({ route, catalogue, simulator, recorded }: LabParts) {
    this.catalogue = catalogue;
    this.#simulator = simulator;
    this.#recorded = recorded;
    this.request = signal(requestOf(catalogue, route));

    effect(() => (this.isPlaying.value ? this.#play() : undefined));
    this.#urlMirror = new UrlMirror({ route: () => this.#routeOfRun(), isShareable: () => this.#isShareable() });
    this.open(route);
  }

  /** Shows what a URL names. The page calls this when its URL changes. */
  open(route: LabRoute): void {
    if (this.#urlMirror.adopt(route) === 'unchanged') return;
    this.statusText.value = '';
    this.isPlaying.value = false;

    const destination = destinationOf(this.catalogue, route);
    switch (destination.type) {
      case 'run':
        return void this.#openRun(route);
      case 'recordings':
        this.place.value = 'run';
        return void this.#openRecorded(destination.range);
      case 'lessons':
      case 'answers':
        this.#leaveRun(destination.type);
        return void this.#openSheet(route.sheet);
      case 'damaged':
        this.#leaveRun('damaged');
        this.problem.value = `This link cannot be opened: ${destination.damage}.`;
    }
  }

  /** Goes to a page without a run. A run that is still being simulated must not replace that page's `problem`. */
  #leaveRun(place: 'lessons' | 'answers' | 'damaged'): void {
    this.#lastRunId++;
    this.#recordedRange = undefined;
    this.place.value = place;
  }

  /** Adds the answer sheet that is packed into a student's link to `class`. */
  async #openSheet(packed: string | undefined): Promise<void> {
    const sheet = packed === undefined ? undefined : await unpackSheet(packed);
    if (sheet !== undefined) this.class.value = withSheets(this.class.value, [sheet]);
    this.problem.value = packed !== undefined && sheet === undefined ? 'This link has no answers in it.' : '';
  }

  /** Simulates the run that a route names, and then the run to compare it with, if there is one. */
  async #openRun(route: LabRoute): Promise<void> {
    this.#recordedRange = undefined;
    this.#wanted = { ...route, by: 'link' };
    // A link to a moment shows what its sender saw, so it resets what the reader has hidden or highlighted.
    if (route.at !== undefined) {
      this.#defaultsAppliedFor = '';
      this.showsCone.value = false;
    }
    batch(() => {
      const before = this.#subject.value;
      this.step.value = stepOfName(route.scenario);
      this.request.value = requestOf(this.catalogue, route);
      // Immediately clear the run of another lesson. Otherwise the page would show it with the new lesson's answer.
      if (before !== this.#subject.value || !this.isSimulated.value) this.shown.value = undefined;
      this.beside.value = this.recordingTitle.value = undefined;
      this.problem.value = '';
      this.#question.value = { phase: this.step.value !== undefined && route.at === undefined ? 'open' : 'closed' };
      this.place.value = 'run';
    });
    const request = this.request.value;
    const beside = parseBeside(this.catalogue, request.scenario, route.beside);
    if (beside === undefined) return this.#run();
    // Show both runs together, so that the URL is never written without the second one.
    const both = Promise.all([this.#simulator({ type: 'run', request }), this.simulate(beside)]);
    const runId = this.#beginRun();
    const run = both.then(([result, other]) => {
      if (runId === this.#lastRunId) this.beside.value = other;
      return result;
    });
    return this.#showWhenReady(runId, run);
  }

  /** Toggles the comparison: keeps the current run as `beside`, or drops the run that was kept. */
  compare(): void {
    const shown = this.shown.value;
    this.beside.value = this.beside.value === undefined && this.isSimulated.value ? shown : undefined;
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
        question: this.#subject.value,
        chosen: guess,
        right,
        edition,
        ...runSettings,
      });
    }
    batch(() => {
      this.#question.value = { phase: 'closed', guess };
      // The course plays the rest of the run, unless the user prefers reduced motion. A lesson jumps to the outcome.
      this.isPlaying.value = this.step.value !== undefined && mayPlayUnasked();
      this.at.value = this.isPlaying.value ? this.#askedAt.value : this.#answerAt();
    });
  }

  /**
   * Updates the page's URL and returns it. Use this instead of `location.href`, which is out of date during playback
   * because its updates are throttled.
   */
  url(): URL {
    this.#urlMirror.write();
    return new URL(location.href);
  }

  /** Attaches a link to the current run to the user's answer to the current question. */
  addRunToAnswer(): void {
    this.sheet.value = withAnswer(this.sheet.value, { question: this.#subject.value, run: this.url().hash });
    this.statusText.value = 'Added to your answers.';
  }

  /**
   * Returns where the cursor jumps to reveal the outcome: the end of the run in the course, and otherwise the end of
   * its interesting part (`until`), which leaves out a tail of periodic messages.
   */
  #answerAt(): number {
    const { until, diagram } = this.shown.value ?? {};
    return (this.step.value === undefined ? until : diagram?.endsAt) ?? this.at.value;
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
  rerun(change: Partial<Omit<LabRequest, 'scenario'>>, at?: number): void {
    const refusal = change.plan === undefined ? undefined : parsePlan(change.plan);
    if (typeof refusal === 'string') {
      this.problem.value = `The plan cannot take this change: ${refusal}. Leave out some steps first.`;
      return;
    }
    this.#recordedRange = undefined;
    this.#wanted = { ...defined({ at }), by: 'change' };
    this.isPlaying.value = false;
    this.statusText.value = '';
    const { plan, ...rest } = { ...this.request.value, ...change };
    // In the lesson about quorums, each level has its own quorum sizes. Drop any sizes that the user has set, because
    // they would override those of the new level.
    const next = change.level === undefined || plan === undefined ? plan : withoutSizes(plan);
    this.request.value = { ...rest, ...(next !== undefined && { plan: next }) };
    void this.#run();
  }

  /** Pauses the playback, and moves the cursor to the next or the previous event that is not hidden. */
  move(direction: 1 | -1): void {
    const diagram = this.shown.value?.diagram;
    if (diagram === undefined) return;
    this.isPlaying.value = false;
    const instants = narrate(diagram, this.hidden.value).map(({ at }) => at);
    this.seek(neighbour({ instants, endsAt: diagram.endsAt }, this.at.value, direction));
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
    const runId = this.#lastRunId;
    this.isBusy.value = true;
    const result = await this.#simulator({ type: 'shrink', request: { ...request, plan }, checker }).catch(causeText);
    // The user may have opened another run meanwhile, to which this plan does not belong.
    if (runId !== this.#lastRunId) return;
    this.isBusy.value = false;
    if (typeof result === 'string') this.problem.value = result;
    else this.rerun({ plan: result }, this.step.value === undefined ? undefined : this.at.value);
  }

  /** Shows the files that the user has chosen, which are a saved run or the recordings of nodes. */
  async openFiles(files: readonly File[]): Promise<void> {
    try {
      const read = await Promise.all(files.map(async (file) => ({ name: file.name, text: await file.text() })));
      const [saved] = read.flatMap((file) => parseSavedRun(this.catalogue, file) ?? []);
      if (saved !== undefined && read.length > 1) throw new Error('A saved run must be opened alone. Choose one file.');
      if (saved !== undefined) return await this.#openSavedRun(saved);
      this.beside.value = this.#recordedRange = undefined;
      await this.#showTexts(Promise.resolve(read), read.map(({ name }) => name).join(', '));
    } catch (cause) {
      this.problem.value = causeText(cause);
    }
  }

  async #openSavedRun({ route, traceHash }: NonNullable<ReturnType<typeof parseSavedRun>>): Promise<void> {
    const { result, until } = await this.simulate(requestOf(this.catalogue, route));
    // Open it even if the URL stays the same, because the page may be showing the recordings of nodes.
    this.open(this.#urlMirror.navigate({ ...route, at: until }));
    if (traceHash !== undefined && traceHash !== result.traceHash) {
      this.statusText.value =
        'This run differs from the saved one. The file was edited, or another release of grp wrote it.';
    }
  }

  /** Fetches and shows what the nodes recorded in a time range, unless that range is already open. */
  async #openRecorded(range: TimeRange): Promise<void> {
    const { from, to } = range;
    if (this.#recordedRange?.from === from && this.#recordedRange.to === to) return;
    this.#recordedRange = range;
    const title = `${clockText(from)} to ${clockText(to)}`;
    batch(() => {
      this.shown.value = this.beside.value = this.step.value = undefined;
      this.isPlaying.value = false;
      this.problem.value = '';
      this.recordingTitle.value = title;
    });
    await this.#showTexts(this.#askNodes(range), title);
  }

  /** Fetches the recordings, and tells the user if that takes longer than `lateMs`. */
  async #askNodes(range: TimeRange): Promise<Texts> {
    if (this.#recorded === undefined) throw new Error('No node serves this page, so there is no recording.');
    const timer = setTimeout(() => {
      if (this.#recordedRange === range) {
        this.problem.value = 'The node has not sent the recordings yet. The page still waits.';
      }
    }, lateMs);
    try {
      return await this.#recorded(range);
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
    const range = this.#recordedRange;
    this.#recordedRange = undefined;
    // Pass a copy, so that the timer of the earlier attempt, which compares by identity, sees that it is superseded.
    if (range !== undefined) void this.#openRecorded({ ...range });
  }

  /** Has the simulator merge recording files into one run, and shows it. */
  async #showTexts(texts: Promise<Texts>, title: string): Promise<void> {
    const run = texts.then((files) => {
      if (files.length === 0) throw new Error('No node has a recording of this time.');
      return this.#simulator({ type: 'recordings', files });
    });
    await this.showRecording(run, title);
  }

  /** Shows a recording or an exported trace as soon as it is ready. */
  showRecording(run: Promise<LabResult>, title: string): Promise<void> {
    return this.#showWhenReady(this.#beginRun(), run, title);
  }

  async #run(): Promise<void> {
    const run = this.#simulator({ type: 'run', request: this.request.value });
    await this.#showWhenReady(this.#beginRun(), run);
  }

  /** Supersedes any run that the page is still waiting for, and returns the id of the new one. */
  #beginRun(): number {
    const runId = ++this.#lastRunId;
    this.isBusy.value = true;
    return runId;
  }

  /** Waits for a result and shows it, unless its run is superseded first. A failure is reported in `problem`. */
  async #showWhenReady(runId: number, run: Promise<LabResult>, recordingTitle?: string): Promise<void> {
    try {
      const result = await run;
      if (runId !== this.#lastRunId) return;

      const shown = shownOf(this.request.value, result);
      batch(() => this.#present(shown, recordingTitle));
    } catch (cause) {
      if (runId !== this.#lastRunId) return;
      this.problem.value = causeText(cause);
      // The old run does not belong to the new request, so neither does its verdict.
      if (recordingTitle === undefined) this.shown.value = undefined;
    } finally {
      if (runId === this.#lastRunId) this.isBusy.value = false;
    }
  }

  /** Puts a run on screen, as `#wanted` says. */
  #present(shown: Shown, recordingTitle: string | undefined): void {
    const { diagram, until, result } = shown;
    const isSimulated = recordingTitle === undefined;
    const { at, hidden, causes } = isSimulated ? this.#wanted : {};
    this.problem.value = '';
    this.recordingTitle.value = recordingTitle;
    this.shown.value = shown;
    this.#question.value = { phase: isSimulated && this.#shouldAsk() ? 'open' : 'closed' };
    this.#applyLessonDefaults(shown);
    if (hidden !== undefined) this.hidden.value = new Set(hidden);
    if (causes !== undefined) {
      this.selected.value = causes;
      this.showsCone.value = true;
    }
    // `toldAt` is when the diagram starts to give the answer away, so the question has to come before it.
    this.#askedAt.value = course[this.step.value ?? -1]?.askAt ?? askAt(diagram, result.toldAt);
    // By default, the cursor is at the end of the interesting part. The playground starts at 0, ready to be played.
    const firstAt = isSimulated && this.isPlayground.value ? 0 : until;
    this.seek(at ?? (this.isAsking.value ? Infinity : firstAt));
    this.#resetSelection(diagram.lanes);
  }

  /**
   * Whether the requested run begins with its question. A user who opens a specific instant, has changed the plan or is
   * comparing runs has seen the run before. Otherwise the course always asks, and a lesson asks if the user wants that.
   */
  #shouldAsk(): boolean {
    if (this.isChanged.value || this.isPlayground.value || this.beside.value !== undefined) return false;
    if (this.#wanted.at !== undefined) return this.#wanted.isAsking === true;
    return this.step.value !== undefined || this.asksFirst.value;
  }

  /** Sets the hidden messages and the speed when the lesson changes. Within a lesson, the user's choices stay. */
  #applyLessonDefaults({ diagram }: Shown): void {
    const lesson = this.isPlayground.value ? playgroundName : this.request.value.scenario;
    if (this.#defaultsAppliedFor === lesson) return;
    this.#defaultsAppliedFor = lesson;
    this.hidden.value = new Set(this.#hiddenByDefault());
    // A run of more than 10 s plays at a fifth of real time, and a shorter one at a twentieth.
    this.speed.value = diagram.endsAt > 10_000 ? 200 : 50;
  }

  /** The playground shows heartbeats, because nothing else happens until the user does something. */
  #hiddenByDefault(): readonly string[] {
    return this.isPlayground.value ? ['ack'] : this.lesson.value.hidden;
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

  /** Returns the route that reproduces the run on screen, or the requested run while that is being simulated. */
  #routeOfRun(): LabRoute {
    const { level, seed, plan } = this.request.value;
    const other = this.beside.value?.request;
    const { at, isAsking, hidden, causes } = this.isBusy.value ? this.#wanted : this.#presentation();
    return {
      page: 'lab',
      scenario: this.#subject.value,
      level,
      seed,
      ...defined({ at, isAsking, hidden, causes }),
      ...(this.isChanged.value && { plan: JSON.stringify(plan) }),
      ...(other !== undefined && { beside: besideText(this.catalogue, other) }),
    };
  }

  #presentation(): Presentation {
    const hidden = [...this.hidden.value].toSorted();
    return defined({
      at: this.at.value,
      isAsking: this.isAsking.value || undefined,
      hidden: hidden.join() === this.#hiddenByDefault().toSorted().join() ? undefined : hidden,
      causes: this.showsCone.value ? this.selected.value : undefined,
    });
  }

  /** Whether `#routeOfRun` describes what the page shows. */
  #isShareable(): boolean {
    // The URL of a link that is being opened is in the address bar already, with the run to compare it with.
    const isOpeningLink = this.isBusy.value && this.#wanted.by === 'link';
    return this.place.value === 'run' && this.isSimulated.value && !isOpeningLink;
  }
}

function destinationOf(catalogue: Catalogue, route: LabRoute): Destination {
  if (route.damage !== undefined) return { type: 'damaged', damage: route.damage };
  if (route.recorded !== undefined) return { type: 'recordings', range: route.recorded };
  if (route.scenario === '') return { type: 'lessons' };
  if (route.scenario === 'answers') return { type: 'answers' };
  const damage = damageOf(catalogue, route);
  return damage === undefined ? { type: 'run' } : { type: 'damaged', damage };
}

function withoutSizes({ quorum: _sizes, ...plan }: Plan): Plan {
  return plan;
}
