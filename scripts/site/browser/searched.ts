/** What the search looks through. The build writes it to `assets/searched.js`. */
export interface Searched {
  readonly pages: readonly SearchedPage[];
  readonly names: readonly ApiName[];
}

export interface SearchedPage {
  readonly url: string;
  readonly title: string;
  readonly group: string;
  /** Multiplies the score of its matches. */
  readonly weight: number;
  readonly sections: readonly Section[];
}

/** The first section of a page has neither fragment nor heading. `linkTexts` is what other pages call the section. */
export type Section = readonly [fragment: string, heading: string, text: string, linkTexts: string];

/** An export of a package, with its page in the API reference. */
export type ApiName = readonly [name: string, entry: string, url: string];
