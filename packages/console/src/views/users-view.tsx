import { admin, poll } from '../live/http.js';
import { Field } from '../parts/field.js';
import { useConsole } from './context.js';
import { SecurityList } from './security-list.js';

const listUsers = () => poll('listUsers');

export function UsersView() {
  const { principal } = useConsole().session;
  return (
    <SecurityList
      title="Users"
      noun="user"
      headings={['Name', 'Principal', 'Credentials']}
      cellsOf={({ name, credentials }) => [name, `User:${name}`, credentials.map(({ mechanism }) => mechanism).join(', ')]}
      nameOf={({ name }) => name}
      whenEmpty="Clients that log in with a certificate or through an identity provider need no user."
      whenDeleted="This closes the user's connections and ends its tokens. Its ACLs stay, and apply to a later user of the same name."
      load={listUsers}
      create={(field) => admin().createUser(field('name').trim(), field('password'))}
      whyKept={({ name }) => (principal === `User:${name}` ? 'You are logged in as this user.' : undefined)}
      remove={({ name }) => admin().deleteUser(name)}
    >
      <Field label="Name" hint="A new user can do only what the ACLs allow it.">
        <input type="text" name="name" autocomplete="off" spellcheck={false} required />
      </Field>
      <Field label="Password">
        <input type="password" name="password" autocomplete="new-password" required />
      </Field>
    </SecurityList>
  );
}
