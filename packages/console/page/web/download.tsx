import type { ComponentChildren, JSX } from 'preact';
import { fileUrl } from './requests.ts';

interface DownloadProps {
  readonly path: string;
  readonly version?: number | undefined;
  /** Called with a report if the file cannot be downloaded. */
  readonly fail: (text: string) => void;
  readonly class?: string;
  readonly tabIndex?: number;
  readonly children: ComponentChildren;
}

const reasons: Readonly<Record<number, string>> = {
  403: 'You no longer have access to it.',
  404: 'It was deleted, or newer versions have replaced it.',
};
const timeoutMs = 20_000;

/** A link that downloads a file. A browser does not tell the page if a download fails, so it asks the node first. */
export function Download({ path, version, fail, ...attributes }: DownloadProps): JSX.Element {
  const link = { href: fileUrl(path, version), download: path.split('/').at(-1) };
  const download = async (event: Event): Promise<void> => {
    event.preventDefault();
    const request = { method: 'HEAD', cache: 'no-store', signal: AbortSignal.timeout(timeoutMs) } as const;
    const { status } = await fetch(link.href, request).catch(() => ({ status: 0 }));
    if (status === 200) Object.assign(document.createElement('a'), link).click();
    else fail(`${link.download} cannot be downloaded. ${reasons[status] ?? 'Try again later.'}`);
  };
  return <a {...link} {...attributes} onClick={(event) => void download(event)} />;
}
