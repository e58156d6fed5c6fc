import { chapters, type Topic } from '@grp/lab';
import { lessonOf, type Catalogue, type Lesson } from './catalogue.ts';
import { course, nameOfStep } from './course.ts';
import type { Answer } from './sheet.ts';

/** A question of a lesson. Its name is that of the lesson, or of the step of the course. */
export interface Question {
  readonly name: string;
  readonly title: string;
  readonly text: string;
  readonly options: readonly string[];
}

/** The questions of some lessons, those of the course one by one. */
export function questionsOf(topics: readonly Topic[], catalogue: Catalogue): readonly Question[] {
  return topics.flatMap(({ name, title }) => {
    if (name === nameOfStep(0)) {
      return course.map((step, index) => ({ ...step, name: nameOfStep(index), text: step.question }));
    }
    const lesson = catalogue.find((one) => one.name === name);
    if (lesson === undefined) return [];
    return [{ name, title, text: textOf(lesson, lesson.guess.question), options: lesson.guess.options }];
  });
}

/** The answer depends on the level and the seed, and a sheet has nothing else that shows them. */
function textOf(lesson: Lesson, guess: string, { level, seed }: Pick<Answer, 'level' | 'seed'> = lesson): string {
  const seedText = seed === undefined || seed === lesson.seed ? '' : `, seed ${seed}`;
  const rule = level === undefined ? '' : `${lesson.kind === 'group' ? 'Level' : 'Rule:'} ${level}${seedText}. `;
  return `${rule}${lesson.question} ${guess}`;
}

/** The question as it was when somebody answered it. Undefined: this release does not know it. */
export function questionFor(answer: Answer, catalogue: Catalogue): Question | undefined {
  const found = questionsOf(allTopics, catalogue).find(({ name }) => name === answer.question);
  const lesson = catalogue.find(({ name }) => name === answer.question);
  if (found === undefined || lesson === undefined || answer.chosen === undefined) return found;
  const isOfFirstEdition = answer.edition === undefined && lesson.kind === 'group';
  const { guess } = isOfFirstEdition ? lessonOf(catalogue, 'gms2-crash') : lesson;
  return { ...found, text: textOf(lesson, guess.question, answer), options: guess.options };
}

/** All lessons, in the order of teaching. */
export const allTopics: readonly Topic[] = chapters.flatMap(({ topics }) => topics);

/** Where a lesson stands among all lessons. */
interface Position {
  readonly title: string;
  /** Its chapter, and its number in it. */
  readonly place: string;
  readonly previous: Topic | undefined;
  readonly next: Topic | undefined;
}

export function positionOf(name: string): Position {
  const index = allTopics.findIndex((topic) => topic.name === name);
  const topic = allTopics[index];
  const chapter = chapters.find(({ topics }) => topic !== undefined && topics.includes(topic));
  if (topic === undefined || chapter === undefined) {
    return { title: name, place: '', previous: undefined, next: undefined };
  }
  const place = `${chapter.title} · lesson ${chapter.topics.indexOf(topic) + 1} of ${chapter.topics.length}`;
  return { title: topic.title, place, previous: allTopics[index - 1], next: allTopics[index + 1] };
}
