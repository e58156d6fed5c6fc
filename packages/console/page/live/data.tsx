// The live console's read-only view of the stored data: the keys of the key-value store, and the files with their
// versions and replicas. ../../src/live/data.ts makes the requests, and `Pager` turns the pages.
import { escapeName } from '@grp/core/internal';
import type { NodeSummary, StatDocument } from '@grp/node/api';
import { useSignal } from '@preact/signals';
import { type ComponentChildren, Fragment, type JSX } from 'preact';
import {
  readFiles,
  readKeys,
  readReplicas,
  readVersions,
  replicasText,
  shownBytesMax,
  type FileEntry,
  type KeyEntry,
  type VersionEntry,
} from '../../src/live/data.ts';
import { formatRoute, type DataView } from '../../src/route.ts';
import { bytesText, whenText } from '../../src/words.ts';
import { Columns, Panel } from '../panel.tsx';
import { Pager } from './pager.tsx';
import type { LiveStore } from './store.ts';
import { useRefresh } from './use-refresh.ts';

/** The title of each view, and the role that a node needs to serve it. */
export const dataViews = {
  keys: { title: 'Keys', role: 'kv' },
  files: { title: 'Files', role: 'dfs' },
} as const;

interface StoreProps {
  readonly store: LiveStore;
}

export function DataPage({ view: { of, prefix }, store }: StoreProps & { readonly view: DataView }): JSX.Element {
  const { title, role } = dataViews[of];
  const servers = (store.state.value?.nodes ?? []).filter(({ roles }) => roles.includes(role));
  const search = (
    <form
      class="end tools"
      role="search"
      onSubmit={(event) => {
        event.preventDefault();
        const typed = new FormData(event.currentTarget).get('prefix') as string;
        location.hash = formatRoute({ page: 'live', data: { of, prefix: typed } });
      }}
    >
      <input
        type="search"
        name="prefix"
        aria-label="Prefix"
        placeholder="Prefix"
        defaultValue={prefix}
        key={`${of} ${prefix}`}
      />
      <button>Show</button>
    </form>
  );
  const noun = prefix === '' ? of : `${of} with this prefix`;
  const isServed = servers.some(({ isSelf }) => isSelf);
  return (
    <Panel id="data" class="data" title={title} note="read-only" end={isServed && search}>
      {!isServed ? (
        <Elsewhere role={role} servers={servers} store={store} />
      ) : of === 'keys' ? (
        <Pager key={`${of} ${prefix}`} noun={noun} read={(page) => readKeys(store.ask, prefix, page)}>
          {(keys) => <Keys keys={keys} />}
        </Pager>
      ) : (
        <Pager key={`${of} ${prefix}`} noun={noun} isLive read={(page) => readFiles(store.ask, prefix, page)}>
          {(files, isLocal) => <Files files={files} isLocal={isLocal} store={store} />}
        </Pager>
      )}
    </Panel>
  );
}

/** Points to the nodes that have the role, because a node serves only the data of its own roles. */
function Elsewhere({
  role,
  servers,
  store,
}: StoreProps & {
  readonly role: string;
  readonly servers: readonly NodeSummary[];
}): JSX.Element {
  if (servers.length === 0) return <p class="empty">No node is known to have the role {role}.</p>;
  const { consoles } = store;
  return (
    <p class="tools">
      This node does not have the role {role}. Open the console of a node that has it
      {consoles.length === 0 ? ', with grp console --node:' : ':'}
      {servers.map(({ name }) => {
        const url = consoles.find((one) => one.name === name)?.url;
        return url === undefined ? (
          <span key={name}>{name}</span>
        ) : (
          <a key={name} href={store.viewAt(url)}>
            {name}
          </a>
        );
      })}
    </p>
  );
}

interface RowProps {
  readonly name: string;
  /** The other cells of the row. */
  readonly children: ComponentChildren;
  /** Shown below the row after a click on its name. */
  readonly details: ComponentChildren;
}

function Row({ name, children, details }: RowProps): JSX.Element {
  const isOpen = useSignal(false);
  return (
    <>
      <tr data-entry={name}>
        <td class="entry">
          <button class="name" aria-expanded={isOpen.value} onClick={() => (isOpen.value = !isOpen.value)}>
            {name}
          </button>
        </td>
        {children}
      </tr>
      {isOpen.value && (
        <tr class="more">
          <td colSpan={5}>{details}</td>
        </tr>
      )}
    </>
  );
}

/** How many characters of a value fit into its row. */
const previewMax = 120;

function Keys({ keys }: { readonly keys: readonly KeyEntry[] }): JSX.Element {
  return (
    <table class="cards">
      <Columns names={['Key', 'Value', '#Size', '#Revision', '#Lease']} />
      <tbody>
        {keys.map(({ id, name, value, bytes, revision, createdRevision, lease }) => (
          <Row
            key={id}
            name={name}
            details={
              <>
                <pre tabIndex={0} role="group" aria-label={`Value of ${name}`}>
                  {value}
                </pre>
                <p class="faint">
                  Created at revision {createdRevision}.
                  {bytes > shownBytesMax && ` Only the first ${bytesText(shownBytesMax)} are shown.`}
                </p>
              </>
            }
          >
            <td data-title="Value" class="wrap mono">
              {value.length > previewMax ? `${value.slice(0, previewMax)}…` : value}
            </td>
            <td data-title="Size" class="num">
              {bytesText(bytes)}
            </td>
            <td data-title="Revision" class="num">
              {revision}
            </td>
            <td data-title="Lease" class="num">
              {lease ?? '–'}
            </td>
          </Row>
        ))}
      </tbody>
    </table>
  );
}

interface FilesProps extends StoreProps {
  readonly files: readonly FileEntry[];
  /** The files come from the node's own copy, so their details must come from there too. */
  readonly isLocal: boolean;
}

const versionColumns = ['#Version', '#Size', 'Put at', 'Replicas on'];

function Files({ files, isLocal, store }: FilesProps): JSX.Element {
  const detailsOf = (name: string): JSX.Element => (
    <>
      {!isLocal && <Replicas name={name} store={store} />}
      <Pager
        noun={`versions of ${escapeName(name)}`}
        isLocal={isLocal}
        isLive
        read={(page) => readVersions(store.ask, name, page)}
      >
        {(versions) => (
          <table class="cards">
            <Columns names={versionColumns} />
            <tbody>
              {versions.map((version) => (
                <tr key={version.version} data-version={version.version}>
                  <VersionCells version={version} store={store} />
                </tr>
              ))}
            </tbody>
          </table>
        )}
      </Pager>
    </>
  );
  return (
    <table class="cards">
      <Columns names={['File', ...versionColumns]} />
      <tbody>
        {files.map((file) => (
          <Row key={file.name} name={escapeName(file.name)} details={detailsOf(file.name)}>
            <VersionCells version={file} store={store} />
          </Row>
        ))}
      </tbody>
    </table>
  );
}

function VersionCells({ version: entry, store }: StoreProps & { readonly version: VersionEntry }): JSX.Element {
  const { version, bytes, at, replicas, deleted = false } = entry;
  const silent = silentNodes(store);
  return (
    <>
      <td data-title="Version" class="num">
        {version}
      </td>
      <td data-title="Size" class="num">
        {deleted ? 'removed' : bytesText(bytes)}
      </td>
      <td data-title="Put at">{at ? whenText(Date.parse(at)) : '–'}</td>
      <td data-title="Replicas on" class="wrap">
        {replicas.length === 0 && '–'}
        {replicas.toSorted().map((server, index) => (
          <Fragment key={server}>
            {index > 0 && ', '}
            {silent.includes(server) ? <span class="tone-bad">{server} (no response)</span> : server}
          </Fragment>
        ))}
      </td>
    </>
  );
}

/** Returns the names of the nodes that do not respond to the node that serves the page. */
function silentNodes(store: LiveStore): readonly string[] {
  const nodes = store.state.value?.nodes ?? [];
  return nodes.filter(({ reach }) => reach === 'silent' || reach === 'refused').map(({ name }) => name);
}

/** Follows the state of the newest version's replicas. Unlike the list, it covers the parts of an S3 object. */
function Replicas({ name, store }: StoreProps & { readonly name: string }): JSX.Element {
  const stat = useSignal<StatDocument | Error | undefined>(undefined);
  useRefresh(async () => {
    stat.value = await readReplicas(store.ask, name).catch((cause: Error) => cause);
  });
  const { value } = stat;
  if (value === undefined) return <p>Reading the state of the replicas.</p>;
  if (value instanceof Error) return <p>The state of the replicas is not known. {value.message}</p>;
  return <p>{replicasText(value, silentNodes(store))}</p>;
}
