// Keeps the URL's fragment in step with the lab's store (store.ts), so that a link reproduces what the user sees.
//
// Changes flow both ways: the store's state is written into the URL, and the user follows links that the store must
// open. This class remembers what it has last read or written, so that neither direction undoes the other.
import { effect } from '@preact/signals';
import { formatRoute, parseRoute, type LabRoute } from '../../src/route.ts';

/** The URL is updated at most this often. The cursor moves in every frame, and browsers limit the changes of a URL. */
const writeEveryMs = 350;

interface Mirrored {
  /** Returns the route to write. A write is scheduled whenever a signal that this function reads changes. */
  readonly route: () => LabRoute;
  /** While this returns false, the URL is left alone. */
  readonly isShareable: () => boolean;
}

export class UrlMirror {
  readonly #mirrored: Mirrored;
  /** The route that was last adopted or written, as JSON. */
  #route: string | undefined;
  /**
   * The fragment that was last adopted or written. If the page has a different one, the user has just followed a link
   * that `adopt` has not seen yet, and `write` must not overwrite it.
   */
  #hash = location.hash;
  #timer: ReturnType<typeof setTimeout> | undefined;

  constructor(mirrored: Mirrored) {
    this.#mirrored = mirrored;
    effect(() => {
      mirrored.route(); // Subscribes to everything that the URL holds.
      if (this.#timer !== undefined) return;
      this.#timer = setTimeout(() => {
        this.#timer = undefined;
        this.write();
      }, writeEveryMs);
    });
  }

  /** Takes note of the route that the page's URL now has, and returns whether it differs from the known one. */
  adopt(route: LabRoute): 'changed' | 'unchanged' {
    this.#hash = location.hash;
    if (JSON.stringify(route) === this.#route) return 'unchanged';
    this.#route = JSON.stringify(route);
    return 'changed';
  }

  /** Goes to a route as a link would, and returns it as the URL has it. `adopt` then reports it as changed. */
  navigate(route: LabRoute): LabRoute {
    location.hash = formatRoute(route);
    this.#route = undefined;
    return parseRoute(location.hash) as LabRoute;
  }

  /** Updates the URL immediately, without adding an entry to the browser's history. */
  write(): void {
    if (location.hash !== this.#hash || !this.#hash.startsWith('#/lab') || !this.#mirrored.isShareable()) return;
    history.replaceState(null, '', formatRoute(this.#mirrored.route()));
    this.#hash = location.hash;
    this.#route = JSON.stringify(parseRoute(location.hash));
  }
}
