// What the web page shows above every view: an outage, the failed actions that the user has not dismissed, and the
// uploads that the current view does not show.
import type { JSX } from 'preact';
import { Progress } from './file-panel.tsx';
import type { FileStore } from './file-store.ts';
import { isLoggingOut } from './logout.ts';
import type { Outbox } from './outbox.ts';
import type { SessionStore } from './session.ts';

interface BannersProps {
  readonly sessions: SessionStore;
  readonly outbox: Outbox;
  readonly files: FileStore;
  /** Whether the file view is open, which shows all uploads itself. */
  readonly showsFiles: boolean;
  readonly moveNow: () => void;
}

export function Banners(props: BannersProps): JSX.Element {
  const { sessions, outbox, files, showsFiles } = props;
  // The field of a message shows the uploads of its attachments.
  const uploads = showsFiles ? [] : files.uploads.value.filter(({ isAttached }) => !isAttached);
  return (
    <div role="status">
      <Outage {...props} />
      {sessions.session.value && (
        <div class="pending web">
          {/* This area scrolls if it is long, so running uploads and the newest failure come first. */}
          {uploads.map((upload) => (
            <Progress key={upload.id} upload={upload} />
          ))}
          {outbox.failures.toReversed().map((text) => (
            <p key={text} class="failure" role="alert">
              <span dir="auto">{text}</span>
              <button onClick={() => outbox.dismiss(text)}>Dismiss</button>
            </p>
          ))}
        </div>
      )}
    </div>
  );
}

/** Reports one of the two kinds of outage that session.ts describes. "Away" takes precedence. */
function Outage({ sessions, files, moveNow }: BannersProps): JSX.Element | null {
  const [awaySince, stalledSince] = [sessions.awaySince.value, sessions.stalledSince.value];
  if (isLoggingOut.value) return null;
  if (awaySince !== undefined) {
    const hasUploads = files.uploads.value.length > 0;
    return (
      <p class="away">
        No connection since {new Date(awaySince).toLocaleTimeString()}.{' '}
        {hasUploads ? 'Your uploads wait for this server.' : 'Your messages are sent when it is back.'}{' '}
        {Boolean(sessions.session.value?.others.length) && (
          <button onClick={moveNow}>{hasUploads ? 'Give them up, continue elsewhere' : 'Continue elsewhere'}</button>
        )}
      </p>
    );
  }
  if (stalledSince === undefined) return null;
  return (
    <p class="away">
      The chat has not responded since {new Date(stalledSince).toLocaleTimeString()}: this server is out of reach, or
      too few servers run. You stay logged in, and your messages are sent when it is back.
    </p>
  );
}
