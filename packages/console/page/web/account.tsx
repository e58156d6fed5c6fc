// The web page's forms for accounts: logging in (`Login`), accepting an invitation (`Invited`), and changing the
// password or deleting the account (`Account`). app.tsx decides which of them to show. All three are built on the form
// `Credentials`, and make their requests through the `SessionStore`.
import { listText } from '@grp/core/internal';
import type { ComponentChildren, JSX } from 'preact';
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { Invitation, Room } from '../../src/web/messages.ts';
import { hashOf } from '../../src/web/place.ts';
import { loadText, pause, type ApiError } from './requests.ts';
import type { SessionStore } from './session.ts';
import { Avatar } from './signs.tsx';

interface FieldProps {
  readonly label: string;
  readonly name: 'username' | 'password';
  readonly autocomplete: string;
  /** A hint below the field that describes the valid values. */
  readonly rule?: string;
}

interface CredentialsProps {
  readonly fields: readonly FieldProps[];
  /** The text of the button. */
  readonly action: string;
  /** Whether the button does something that cannot be undone. */
  readonly isDangerous?: boolean;
  /** Shown after a transient error, if the request may have taken effect in spite of it. */
  readonly doubt?: string;
  /** Called with the values of the fields, in order. If it rejects with an `ApiError`, the form shows the error. */
  readonly submit: (...values: readonly string[]) => Promise<unknown>;
  readonly children?: ComponentChildren;
}

/** A form for names and passwords, marked up so that password managers can fill in and save them. */
function Credentials({ fields, action, isDangerous = false, doubt, submit, children }: CredentialsProps): JSX.Element {
  const [values, setValues] = useState<readonly string[]>(fields.map(() => ''));
  const [problem, setProblem] = useState<string>();
  const [isBusy, setBusy] = useState(false);
  const send = async (event: Event): Promise<void> => {
    event.preventDefault();
    setBusy(true);
    setProblem(undefined);
    try {
      await submit(...values);
    } catch (cause) {
      const { code, message, hint = '', isPassing } = cause as ApiError;
      const advice = isPassing ? (doubt ?? hint) : hint;
      const hasName = fields.some(({ name }) => name === 'username');
      setProblem(code === 'CHAT_LOGIN_REFUSED' && !hasName ? 'The password is wrong.' : `${message} ${advice}`);
    }
    setBusy(false);
  };
  return (
    <form class="credentials" onSubmit={(event) => void send(event)}>
      {children}
      {fields.map(({ label, name, autocomplete, rule }, index) => (
        <label key={label}>
          {label}
          <input
            name={name}
            {...(name === 'password' && { type: 'password' })}
            autocomplete={autocomplete}
            autocapitalize="none"
            required
            value={values[index] ?? ''}
            onInput={(event) => setValues(values.with(index, event.currentTarget.value))}
          />
          {rule !== undefined && <small class="faint">{rule}</small>}
        </label>
      ))}
      <button class={isDangerous ? 'danger' : 'primary'} type="submit" disabled={isBusy}>
        {isBusy ? 'One moment …' : action}
      </button>
      {problem !== undefined && <p role="alert">{problem}</p>}
    </form>
  );
}

const userName = { label: 'Name', name: 'username', autocomplete: 'username' } as const;
const password = { label: 'Password', name: 'password', autocomplete: 'current-password' } as const;

const newPassword = { name: 'password', autocomplete: 'new-password', rule: 'At least 8 characters' } as const;

export function Login({ store }: { readonly store: SessionStore }): JSX.Element {
  return (
    <section class="login panel">
      <Credentials fields={[userName, password]} action="Log in" submit={store.logIn}>
        <h2>Log in with your chat account</h2>
        {history.state === 'revoked' && (
          <p role="status">Your session has ended, for example because your password was changed.</p>
        )}
      </Credentials>
      <p class="faint">No account, or no password? Ask a colleague for an invitation.</p>
    </section>
  );
}

/**
 * The page behind an invitation link. A user who is logged in can join the room. Anyone else can create an account,
 * which also joins the room, or log in first.
 */
export function Invited({ store, token }: { readonly store: SessionStore; readonly token: string }): JSX.Element {
  const [found, setFound] = useState<Invitation | ApiError>();
  const [hasAccount, setHasAccount] = useState(false);
  useEffect(() => {
    let isShown = true;
    const find = async (): Promise<void> => {
      const request = { method: 'POST', body: { invitation: token } } as const;
      const result = await store.ask<Invitation>('/api/invitations/find', request).catch((cause: ApiError) => cause);
      if (!isShown) return;
      setFound(result);
      if (result instanceof Error && result.isPassing) void pause().then(find);
    };
    void find();
    return () => void (isShown = false);
  }, [token]);
  const session = store.session.value;
  if (found === undefined) return <p class="empty">One moment …</p>;
  if (found instanceof Error) {
    return (
      <section class="login panel">
        <p role="alert">
          {found.isPassing ? loadText('The invitation', found) : `${found.message} ${found.hint ?? ''}`}
        </p>
        <a href={hashOf({ part: 'chat', room: undefined })}>To the chat</a>
      </section>
    );
  }
  const { room, from } = found;
  const enter = (): void => void (location.hash = hashOf({ part: 'chat', room }));
  const join = async (): Promise<void> => {
    await store.ask('/api/rooms/join', { method: 'POST', body: { room, invitation: token } });
    enter();
  };
  const register = async (name = '', secret = ''): Promise<void> => {
    await store.register({ name, password: secret, invitation: token });
    enter();
  };
  return (
    <section class="login panel">
      <h2>
        {from} invites you to the room {room}
      </h2>
      {session && <Credentials fields={[]} action={`Join as ${session.name}`} submit={join} />}
      {!session && hasAccount && <Credentials fields={[userName, password]} action="Log in" submit={store.logIn} />}
      {!session && !hasAccount && (
        <Credentials
          fields={[
            { ...userName, label: 'Choose a name', rule: 'Letters from a to z, digits, dots, - and _' },
            { ...newPassword, label: 'Choose a password' },
          ]}
          action="Create account"
          doubt="Your account may have been created. Try again with the same name and password."
          submit={register}
        />
      )}
      {!session && (
        <button class="quiet" onClick={() => setHasAccount(!hasAccount)}>
          {hasAccount ? 'I have no account' : 'I have an account'}
        </button>
      )}
    </section>
  );
}

interface AccountProps {
  readonly name: string;
  readonly store: SessionStore;
  readonly rooms: readonly Room[];
  readonly children: ComponentChildren;
}

/** A button with the user's name, which opens the account's dialog. Closing that discards any typed passwords. */
export function Account(props: AccountProps): JSX.Element {
  const { name } = props;
  const [isOpen, setOpen] = useState(false);
  return (
    <>
      <button class="account" onClick={() => setOpen(true)} aria-label={`Your account ${name}`}>
        <Avatar name={name} />
        <span>{name}</span>
      </button>
      {isOpen && <AccountDialog {...props} onClose={() => setOpen(false)} />}
    </>
  );
}

/** Says what goes with the account. The chat deletes a private room that nobody can enter any more. */
function DeletionWarning({ rooms }: Pick<AccountProps, 'rooms'>): JSX.Element {
  const lost = rooms
    .filter(({ name, invitedOnly, members }) => invitedOnly === true && members === 1 && !name.startsWith('@'))
    .map(({ name }) => name);
  return (
    <>
      <p>
        This cannot be undone. You are logged out on all devices, and nobody can use your name again. Your messages and
        files stay, except in private rooms that have no other member.
      </p>
      {lost.length > 0 && (
        <p>
          <strong>
            Deleted with your account: {lost.length === 1 ? 'the room' : 'the rooms'} {listText(lost)}.
          </strong>
        </p>
      )}
    </>
  );
}

/** Shows `children` and the form to change the password, or else the form to delete the account. */
function AccountDialog(props: AccountProps & { readonly onClose: () => void }): JSX.Element {
  const { name, store, rooms, onClose, children } = props;
  const dialog = useRef<HTMLDialogElement>(null);
  const [step, setStep] = useState<'start' | 'changed' | 'deleting'>('start');
  useLayoutEffect(() => dialog.current?.showModal(), []);
  // The button that leads to this step has gone, and the focus with it.
  useLayoutEffect(() => {
    if (step === 'deleting') dialog.current?.querySelector('input')?.focus();
  }, [step]);
  const change = async (old = '', next = ''): Promise<void> => {
    await store.ask('/api/password', { method: 'POST', body: { old, new: next } });
    setStep('changed');
  };
  return (
    <dialog ref={dialog} class="panel web" aria-label="Your account" onClose={onClose}>
      <div class="row">
        <h2>{name}</h2>
        <button onClick={() => dialog.current?.close()}>Close</button>
      </div>
      {step !== 'deleting' && children}
      {step === 'changed' && <p role="status">Your password is changed. Other devices have to log in again.</p>}
      {step === 'start' && (
        <Credentials
          fields={[
            { ...password, label: 'Old password' },
            { ...newPassword, label: 'New password' },
          ]}
          action="Change password"
          doubt="Your password may have been changed. Try again: if the old one is then wrong, the new one is valid."
          submit={change}
        >
          {/* This hidden field tells password managers which account the new password belongs to. */}
          <input name="username" autocomplete="username" value={name} readOnly hidden />
        </Credentials>
      )}
      {step === 'deleting' ? (
        <Credentials
          fields={[password]}
          action="Delete my account for good"
          doubt="Your account may have been deleted. If so, this page will log you out."
          isDangerous
          submit={store.deleteAccount}
        >
          <DeletionWarning rooms={rooms} />
        </Credentials>
      ) : (
        <button class="danger" onClick={() => setStep('deleting')}>
          Delete account …
        </button>
      )}
    </dialog>
  );
}
