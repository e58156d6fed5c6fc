import { causeText } from '@grp/core';
import type { Plan } from '@grp/lab';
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

/** Text files of recordings. */
type Texts = readonly { readonly name: string; readonly text: string }[];

/** Asks the nodes for what they have recorded in a stretch of time. */
export type Recorded = (stretch: { readonly from: number; readonly to: number }) => Promise<Texts>;

export interface LabParts {
  readonly route: Route & { readonly page: 'lab' };
  readonly catalogue: Catalogue;
  readonly simulator: Simulator;
  readonly recorded?: Recorded | undefined;
}

/** After this time, the page says that the nodes are late. It still waits, because a recording can be large. */
const lateMs = 5_000;

const asksKey = 'grp-ask-first';
const sheetKey = 'grp-lab-answers';
const classKey = 'grp-lab-class';

/** A value in the storage of the browser. It follows other tabs, so that the next change here does not undo theirs. */
function kept<Value>(key: string, parse: (text: string) => Value, format: (value: Value) => string): Signal<Value> {
  let stored = parse(remembered(key) ?? '');
  const value = signal(stored);
  effect(() => {
    if (value.value === stored) return;
    stored = value.value;
    forgetOrRemember(key, format(stored));
  });
  addEventListener('storage', (event) => {
    if (event.key === key) value.value = stored = parse(remembered(key) ?? '');
  });
  return value;
}

function placeOf({ scenario, recorded }: Route & { readonly page: 'lab' }): 'run' | 'lessons' | 'answers' {
  if (recorded !== undefined) return 'run';
  return scenario === '' ? 'lessons' : scenario === 'answers' ? 'answers' : 'run';
}

/** The lab, which keeps its state in the URL. */
export class LabStore {
  readonly catalogue: Catalogue;
  /** What the page shows: a run, the list of all lessons, or answers of students. */
  readonly place: Signal<'run' | 'lessons' | 'answers'>;
  /** The reader's own answers; kept in this browser. */
  readonly sheet = kept(sheetKey, (text) => parseSheet(text) ?? emptySheet, sheetText);
  /** The answers that a teacher has opened; kept in this browser. */
  readonly class = kept(classKey, parseClass, classText);
  /** The result of the last click on a button for answers. */
  readonly said = signal('');
  readonly lesson = computed(() => lessonOf(this.catalogue, this.request.value.scenario));
  /** The files that are shown instead of a run. */
  readonly recording = signal('');
  readonly request: Signal<LabRequest>;
  readonly shown = signal<Shown | undefined>(undefined);
  readonly problem = signal('');
  readonly isBusy = signal(false);
  /** The cursor, in virtual ms. */
  readonly at: Signal<number>;
  readonly isPlaying = signal(false);
  /** Virtual ms in a real second. */
  readonly speed = signal(50);
  readonly hidden = signal<ReadonlySet<string>>(new Set(['ack']));
  readonly selected = signal<string | undefined>(undefined);
  /** The other end of the link that a fault is for. */
  readonly peer = signal<string | undefined>(undefined);
  /** The message that the reader has clicked on. */
  readonly message = signal<MessageLine | undefined>(undefined);
  /** The stretch of time in sight, of both diagrams where there are two. */
  readonly view = signal<Viewport>(fitted(900, 0, 100, 100));
  /** The run that stays while another one is tried beside it. */
  readonly beside = signal<Shown | undefined>(undefined);
  /** The step of the course that is open, from 0. */
  readonly step: Signal<number | undefined>;
  /** The run is stopped and its end is hidden until the reader has answered the question. */
  readonly isAsking: Signal<boolean>;
  /** The number of the option that the reader has chosen. */
  readonly guessed = signal<number | undefined>(undefined);
  /** Whether readers are asked at all; kept in this browser. */
  readonly asksFirst = signal(remembered(asksKey) !== 'no');
  /** Whether the diagram shows the possible causes and effects of the selected instant. */
  readonly showsCone = signal(false);
  /** Whether the list of guarantees is unfolded. */
  readonly showsChecks = signal(false);
  readonly isPlayground = computed(() => isPlayground(this.request.value));
  /** The instant of the question. */
  readonly #askedAt = signal(0);
  /** How far the cursor can go. */
  readonly endsAt = computed(() =>
    this.isAsking.value ? this.#askedAt.value : (this.shown.value?.diagram.endsAt ?? 0),
  );
  readonly isOwnPlan = computed(() => isOwnPlan(this.catalogue, this.request.value));
  readonly #simulator: Simulator;
  readonly #recorded: Recorded | undefined;
  /** The stretch of time whose recordings the nodes gave. The URL keeps naming it. */
  #stretch: Parameters<Recorded>[0] | undefined;
  #runs = 0;
  /** The lesson for which the speed and the hidden messages were chosen. */
  #preparedFor = '';
  #wantedAt: number | undefined;
  #urlTimer: ReturnType<typeof setTimeout> | undefined;
  /** The fragment that this store has read or written. With another one, the reader has just followed a link. */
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
      // Not with each picture of a run that plays: browsers limit how often a page may change its URL.
      clearTimeout(this.#urlTimer);
      this.#urlTimer = setTimeout(() => this.#writeUrl(state), 200);
    });
    if (route.recorded !== undefined) void this.#openRecorded(route.recorded);
    else if (this.place.value === 'run') void this.#begin(route);
    else void this.#openSheet(route.sheet);
  }

  /** Adds the answers in a link to those of the class. */
  async #openSheet(packed: string | undefined): Promise<void> {
    const sheet = packed === undefined ? undefined : await unpackSheet(packed);
    if (sheet !== undefined) this.class.value = withSheets(this.class.value, [sheet]);
    this.problem.value = packed !== undefined && sheet === undefined ? 'This link has no answers in it.' : '';
  }

  /** Shows the run of a URL. */
  open(route: Route & { readonly page: 'lab' }): void {
    this.#hash = location.hash;
    const wasElsewhere = this.place.value !== 'run';
    this.place.value = placeOf(route);
    this.said.value = '';
    if (this.place.value !== 'run') {
      this.isPlaying.value = false;
      return void this.#openSheet(route.sheet);
    }
    if (route.recorded !== undefined) return void this.#openRecorded(route.recorded);
    const wasRecording = this.#stretch !== undefined;
    this.#stretch = undefined;
    const wanted = requestOf(this.catalogue, route);
    const step = stepOfName(route.scenario);
    if (step !== undefined && step !== this.step.value) return this.openStep(step);
    if (
      !wasRecording &&
      !wasElsewhere &&
      step === this.step.value &&
      JSON.stringify(wanted) === JSON.stringify(this.request.value)
    ) {
      if (route.at !== undefined) this.at.value = route.at;
      return;
    }
    this.#wantedAt = route.at;
    batch(() => {
      // At once, so that the answer of the next lesson is not shown while its run is computed.
      const isSameLesson = subjectOf(wanted) === subjectOf(this.request.value) && step === this.step.value;
      if (!isSameLesson || wasRecording) {
        this.shown.value = this.guessed.value = undefined;
        this.recording.value = this.problem.value = '';
      }
      this.isPlaying.value = false;
      this.step.value = step;
      this.request.value = wanted;
    });
    return void this.#begin(route);
  }

  /** Opens a step of the course; undefined: the playground. */
  openStep(index: number | undefined): void {
    this.place.value = 'run';
    const step = course[index ?? -1];
    this.#stretch = undefined;
    this.#wantedAt = undefined;
    batch(() => {
      this.isPlaying.value = false;
      this.beside.value = undefined;
      this.guessed.value = undefined;
      this.step.value = index;
      // At once, so that the answer is not shown while the run is computed.
      this.isAsking.value = step !== undefined;
      this.request.value = step === undefined ? requestOf(this.catalogue, { scenario: 'raft' }) : requestOfStep(step);
    });
    void this.#run();
  }

  /** Keeps the run that is shown, to see another one beside it; or no longer. */
  compare(): void {
    const shown = this.shown.value;
    this.beside.value = this.beside.value === undefined && this.recording.value === '' ? shown : undefined;
  }

  /** Shows the rest of the run. `guess` is undefined if the reader did not answer. */
  reveal(guess: number | undefined): void {
    const right = course[this.step.value ?? -1]?.answer ?? this.shown.value?.result.answer;
    if (guess !== undefined && right !== undefined) {
      // The right option is that of the run that is shown, also while another one is computed.
      const { level, seed } = this.shown.value?.request ?? this.request.value;
      const run = this.step.value === undefined && { level, seed };
      this.sheet.value = withAnswer(this.sheet.value, {
        question: this.#question(),
        chosen: guess,
        right,
        edition,
        ...run,
      });
    }
    batch(() => {
      this.guessed.value = guess;
      this.isAsking.value = false;
      // The course plays the answer.
      this.isPlaying.value = this.step.value !== undefined && mayPlayUnasked();
      this.at.value = this.isPlaying.value ? this.#askedAt.value : this.#answerAt();
    });
  }

  #question(): string {
    const step = this.step.value;
    return step === undefined ? this.request.value.scenario : nameOfStep(step);
  }

  /** The URL of the run that is shown. That of the page follows only when the run stands still. */
  url(): URL {
    this.#writeUrl(this.#urlState());
    return new URL(location.href);
  }

  /** Adds the URL of the run that is shown to the answer to its question. */
  addRunToAnswer(): void {
    this.sheet.value = withAnswer(this.sheet.value, { question: this.#question(), run: this.url().hash });
    this.said.value = 'Added to your answers.';
  }

  #answerAt(): number {
    const { until, diagram } = this.shown.value ?? {};
    return (this.step.value === undefined ? until : diagram?.endsAt) ?? this.at.value;
  }

  /** The step of the course whose run is requested; undefined if the reader has changed the run. */
  #stepOfRun(): CourseStep | undefined {
    const step = course[this.step.value ?? -1];
    const isOwn = step !== undefined && JSON.stringify(requestOfStep(step)) === JSON.stringify(this.request.value);
    return isOwn ? step : undefined;
  }

  setAsksFirst(asks: boolean): void {
    this.asksFirst.value = asks;
    forgetOrRemember(asksKey, asks ? undefined : 'no');
    if (!asks && this.isAsking.value) this.reveal(undefined);
  }

  /** Changes parts of the request and runs it. With `at`, the cursor stays there. */
  ask(change: Partial<Omit<LabRequest, 'scenario'>>, at?: number): void {
    this.#stretch = undefined;
    this.#wantedAt = at;
    this.isPlaying.value = false;
    const { plan, ...rest } = { ...this.request.value, ...change };
    // Another rule of the study of quorums brings its own sizes.
    const next = change.level === undefined || plan === undefined ? plan : withoutSizes(plan);
    this.request.value = { ...rest, ...(next !== undefined && { plan: next }) };
    void this.#run();
  }

  move(direction: 1 | -1): void {
    const diagram = this.shown.value?.diagram;
    if (diagram !== undefined) this.seek(neighbour(diagram, this.at.value, direction));
  }

  seek(at: number): void {
    this.at.value = Math.min(at, this.endsAt.value);
  }

  /** Plays or pauses the run. At its end, it begins again. */
  togglePlay(): void {
    if (this.at.value >= this.endsAt.value) this.at.value = 0;
    this.isPlaying.value = !this.isPlaying.value;
  }

  /** Runs a request without showing it. */
  async simulate(request: LabRequest): Promise<Shown> {
    return shownOf(request, await this.#simulator({ type: 'run', request }));
  }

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

  /** Shows recordings of nodes. */
  async openFiles(files: readonly File[]): Promise<void> {
    this.beside.value = this.#stretch = undefined;
    const read = await Promise.all(files.map(async (file) => ({ name: file.name, text: await file.text() })));
    await this.#showTexts(Promise.resolve(read), read.map(({ name }) => name).join(', '));
  }

  async #openRecorded(stretch: Parameters<Recorded>[0]): Promise<void> {
    const { from, to } = stretch;
    if (this.#stretch?.from === from && this.#stretch.to === to) return;
    this.#stretch = stretch;
    const title = `${clockText(from)} to ${clockText(to)}`;
    batch(() => {
      this.shown.value = this.beside.value = this.step.value = undefined;
      this.isPlaying.value = false;
      this.problem.value = '';
      this.recording.value = title;
    });
    await this.#showTexts(this.#askNodes(stretch), title);
  }

  async #askNodes(stretch: Parameters<Recorded>[0]): Promise<Texts> {
    if (this.#recorded === undefined) throw new Error('No node serves this page, so there is no recording.');
    const timer = setTimeout(() => {
      if (this.#stretch === stretch) {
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

  /** Whether the page shows, or waits for, what the nodes of a cluster have recorded. */
  get isFromNodes(): boolean {
    return this.#stretch !== undefined;
  }

  askNodesAgain(): void {
    const stretch = this.#stretch;
    this.#stretch = undefined;
    if (stretch !== undefined) void this.#openRecorded({ ...stretch });
  }

  async #showTexts(texts: Promise<Texts>, title: string): Promise<void> {
    const run = texts.then((files) => {
      if (files.length === 0) throw new Error('No node has a recording of this time.');
      return this.#simulator({ type: 'recordings', files });
    });
    await this.show(run, title);
  }

  /** Runs the request of a URL, and the second one that is compared with it. */
  async #begin({ beside: text }: Route & { readonly page: 'lab' }): Promise<void> {
    const beside = parseBeside(this.catalogue, this.request.value.scenario, text);
    this.beside.value = undefined;
    const run = this.#run();
    const number = this.#runs;
    await run;
    if (beside === undefined) return;
    try {
      const other = await this.simulate(beside);
      if (number === this.#runs) this.beside.value = other;
    } catch (cause) {
      this.problem.value = causeText(cause);
    }
  }

  async #run(): Promise<void> {
    await this.show(this.#simulator({ type: 'run', request: this.request.value }), '');
  }

  /** Shows the trace of a recording or of an exported run. */
  async show(run: Promise<LabResult>, recording: string): Promise<void> {
    const number = ++this.#runs;
    this.isBusy.value = true;
    try {
      const result = await run;
      if (number !== this.#runs) return; // something newer has been asked for
      const shown = shownOf(this.request.value, result);
      const { diagram, until } = shown;
      const step = recording === '' ? this.#stepOfRun() : undefined;
      const asks = step !== undefined || (this.asksFirst.value && this.#isUnseen(recording));
      batch(() => {
        this.problem.value = '';
        this.recording.value = recording;
        this.shown.value = shown;
        this.isAsking.value = asks;
        this.guessed.value = undefined;
        this.#prepare(shown);
        this.#askedAt.value = step?.askAt ?? askAt(diagram, result.toldAt);
        const firstAt = recording === '' && this.isPlayground.value ? 0 : until;
        this.at.value = asks ? this.#askedAt.value : Math.min(this.#wantedAt ?? firstAt, diagram.endsAt);
        this.#choose(diagram.lanes);
      });
    } catch (cause) {
      if (number === this.#runs) this.problem.value = causeText(cause);
    } finally {
      if (number === this.#runs) this.isBusy.value = false;
    }
  }

  /** A reader who opens a certain instant, or has changed the plan, has seen the run before. */
  #isUnseen(recording: string): boolean {
    return recording === '' && this.#wantedAt === undefined && this.isOwnPlan.value && this.beside.value === undefined;
  }

  /** Chooses the hidden messages and the speed for a lesson. They then stay as the reader sets them. */
  #prepare({ request, diagram }: Shown): void {
    if (this.#preparedFor === subjectOf(request)) return;
    this.#preparedFor = subjectOf(request);
    // In the playground, heartbeats are all that happens until the reader does something.
    this.hidden.value = new Set(isPlayground(request) ? ['ack'] : this.lesson.value.hidden);
    this.speed.value = diagram.endsAt > 10_000 ? 200 : 50;
  }

  #choose(lanes: readonly string[]): void {
    this.message.value = undefined;
    if (!lanes.includes(this.selected.value ?? '')) this.selected.value = lanes[0];
    if (!lanes.includes(this.peer.value ?? '')) this.peer.value = lanes.find((lane) => lane !== this.selected.value);
  }

  #play(): () => void {
    return play({
      at: this.at,
      speed: () => this.speed.value,
      endsAt: () => this.endsAt.value,
      onEnd: () => (this.isPlaying.value = false),
    });
  }

  #urlState(): UrlState {
    // The URL of a question leads to the same question.
    const at = this.isAsking.value ? undefined : this.at.value;
    return { request: this.request.value, at, other: this.beside.value?.request };
  }

  #writeUrl({ request, at, other }: UrlState): void {
    if (location.hash !== this.#hash || !this.#hash.startsWith('#/lab')) return;
    if (this.place.value !== 'run' || this.#stretch !== undefined) return;
    const { scenario, level, seed, plan } = request;
    const own = isOwnPlan(this.catalogue, request) ? {} : { plan: JSON.stringify(plan) };
    const beside = other === undefined ? {} : { beside: besideText(this.catalogue, other) };
    const run = { scenario, level, seed, ...(at !== undefined && { at }), ...own, ...beside };
    const step = this.#stepOfRun() === undefined ? undefined : this.step.value;
    const route = step === undefined ? run : { scenario: nameOfStep(step) };
    history.replaceState(null, '', formatRoute({ page: 'lab', ...route }));
    this.#hash = location.hash;
  }
}

/** What the URL of a run says. */
interface UrlState {
  readonly request: LabRequest;
  readonly at: number | undefined;
  readonly other: LabRequest | undefined;
}

/** The lesson of a request. The playground counts as one of its own. */
function subjectOf(request: LabRequest): string {
  return isPlayground(request) ? playgroundName : request.scenario;
}

function withoutSizes({ quorum: _sizes, ...plan }: Plan): Plan {
  return plan;
}
