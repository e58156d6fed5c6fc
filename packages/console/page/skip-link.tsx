import type { JSX } from 'preact';

/** Lets a keyboard user skip the header. It only moves the focus, because the URL's fragment holds the page's route. */
export function SkipLink(): JSX.Element {
  return (
    <a
      class="skip"
      href="#main"
      onClick={(event) => {
        event.preventDefault();
        document.getElementById('main')?.focus();
      }}
    >
      To the content
    </a>
  );
}
