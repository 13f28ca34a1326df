import { useSignal } from '@preact/signals';
import { useEffect, useRef } from 'preact/hooks';
import { Field } from '../parts/field.js';
import { SubmitForm } from '../parts/submit-form.js';
import { useConsole } from './context.js';

export function LoginView({ reason }: { readonly reason: string }) {
  const { session } = useConsole();
  const usesToken = useSignal(false);
  const section = useRef<HTMLElement>(null);
  useEffect(() => section.current?.querySelector('input')?.focus(), [usesToken.value]);
  return (
    <main id="main">
      <section ref={section} class="login" aria-labelledby="login-title">
        <h1 id="login-title">Log in to Millrace</h1>
        {reason !== '' && <p role="status">{reason}</p>}
        {!isSecureContext && <p class="banner">This connection is not encrypted, so the network can read what you enter.</p>}
        {usesToken.value ? (
          <SubmitForm key="token" action="Log in" onSubmit={(field) => session.logInWithToken(field('token').trim())}>
            <Field label="Token" hint="A JWT from this cluster or from its identity provider.">
              <input type="password" name="token" autocomplete="off" required />
            </Field>
          </SubmitForm>
        ) : (
          <SubmitForm key="password" action="Log in" onSubmit={(field) => session.logIn(field('username'), field('password'))}>
            <Field label="Username">
              <input type="text" name="username" autocomplete="username" autocapitalize="none" spellcheck={false} required />
            </Field>
            <Field label="Password">
              <input type="password" name="password" autocomplete="current-password" required />
            </Field>
          </SubmitForm>
        )}
        <button type="button" class="quiet" onClick={() => (usesToken.value = !usesToken.value)}>
          {usesToken.value ? 'Use a password instead' : 'Use a token instead'}
        </button>
      </section>
    </main>
  );
}
