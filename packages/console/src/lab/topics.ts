// Looks things up in the lab's table of contents, which consists of chapters of "topics". A topic is a lesson, or the
// whole Raft course (course.ts). The page uses this to navigate between lessons and to show the questions on answer
// sheets (sheet.ts).
import { chapters, type Topic } from '@grp/lab/internal';
import { lessonOf, type Catalogue, type Lesson } from './catalogue.ts';
import { course, nameOfStep } from './course.ts';
import type { Answer } from './sheet.ts';

/** A multiple-choice question. Its name is that of the lesson or course step that asks it. */
export interface Question {
  readonly name: string;
  readonly title: string;
  readonly text: string;
  readonly options: readonly string[];
}

/** Returns the questions of these topics: one for each lesson, and one for each step of the course. */
export function questionsOf(topics: readonly Topic[], catalogue: Catalogue): readonly Question[] {
  return topics.flatMap(({ name, title }) => {
    // The table of contents lists the whole course under the name of its first step.
    if (name === nameOfStep(0)) {
      return course.map((step, index) => ({ ...step, name: nameOfStep(index), text: step.question }));
    }
    const lesson = catalogue.find((one) => one.name === name);
    if (lesson === undefined) return [];
    return [{ name, title, text: textOf(lesson, lesson.guess.question), options: lesson.guess.options }];
  });
}

/**
 * Returns the full text of a lesson's question. The correct answer depends on the level and the seed, which a sheet
 * shows nowhere else, so the text names the level, and also the seed unless it is the default.
 */
function textOf(lesson: Lesson, guess: string, { level, seed }: Pick<Answer, 'level' | 'seed'> = lesson): string {
  const seedText = seed === undefined || seed === lesson.seed ? '' : `, seed ${seed}`;
  const rule = level === undefined ? '' : `${lesson.kind === 'group' ? 'Level' : 'Rule:'} ${level}${seedText}. `;
  return `${rule}${lesson.question} ${guess}`;
}

/** Returns the question as the student saw it when giving this answer, or undefined if this release doesn't know it. */
export function questionFor(answer: Answer, catalogue: Catalogue): Question | undefined {
  const found = questionsOf(allTopics, catalogue).find(({ name }) => name === answer.question);
  const lesson = catalogue.find(({ name }) => name === answer.question);
  if (found === undefined || lesson === undefined || answer.chosen === undefined) return found;
  // In the first edition, every lesson on groups asked the question that `gms2-crash` still asks.
  const isOfFirstEdition = answer.edition === undefined && lesson.kind === 'group';
  const { guess } = isOfFirstEdition ? lessonOf(catalogue, 'gms2-crash') : lesson;
  return { ...found, text: textOf(lesson, guess.question, answer), options: guess.options };
}

/** All topics, in the order in which they are taught. */
export const allTopics: readonly Topic[] = chapters.flatMap(({ topics }) => topics);

/** A lesson's position in the table of contents. */
interface Position {
  readonly title: string;
  /** The title of the chapter and the lesson's number in it, as text for the reader. */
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
