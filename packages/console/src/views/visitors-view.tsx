// The Visitors page of the web console (routed by frame.tsx), where an administrator lists, sets and deletes rule sets.
//
// A *visitor* is an end user of an application, typically in a web page, who connects to the cluster with a limited token (a JWT)
// instead of an account. A *rule set* says which issuer's tokens to accept, and which topics and keys they allow
// (docs/logins.md).

import { messageOf } from '@millrace/common/result';
import { describeRules } from '@millrace/protocol/security/token-limits';
import { useSignal } from '@preact/signals';
import { admin, poll } from '../live/http.js';
import { Field } from '../parts/field.js';
import { SecurityList } from './security-list.js';

/**
 * The form's initial text. `{sub}` stands for the token's subject, so the user `ann` may read the keys of `orders` that start
 * with `ann/`. `historyTopics` allows reading a topic's past records too, not only each key's current value.
 */
const example = {
  name: 'shop',
  issuer: 'https://id.example',
  audiences: ['shop'],
  readTopics: [{ topic: 'orders', keyPrefixes: ['{sub}/'] }],
  historyTopics: ['prices'],
  sharesKeysWith: [],
};

export function VisitorsView() {
  return (
    <>
      <SecurityList
        title="Visitors"
        noun="rule set"
        action="Set"
        headings={['Name', 'Issuer', 'Audiences', 'Rules']}
        cellsOf={(set) => [
          set.name,
          set.issuer ?? 'This cluster',
          set.audiences?.join(', ') ?? '–',
          describeRules(set).join('\n'),
        ]}
        nameOf={({ name }) => name}
        whenEmpty="A rule set lets the users of an identity provider log in, each to their own keys."
        whenDeleted="Its visitors are disconnected, and cannot log in again."
        load={() => poll('listVisitorRules')}
        create={async (field) => admin().setVisitorRules(JSON.parse(field('rules')))}
        remove={({ name }) => admin().deleteVisitorRules(name)}
      >
        <Field label="Rule set" hint="It replaces the set of the same name, whose visitors then reconnect.">
          <textarea name="rules" rows={16} spellcheck={false} defaultValue={JSON.stringify(example, undefined, 2)} required />
        </Field>
      </SecurityList>
      <TokenExplainer />
    </>
  );
}

/** Asks the cluster what a pasted token would be allowed to do, and shows the explanation. */
function TokenExplainer() {
  const lines = useSignal<readonly string[]>([]);
  const explain = async (token: string) => {
    const explained =
      token === ''
        ? { lines: [] }
        : admin()
            .explainToken(token)
            .catch((error) => ({ lines: [messageOf(error)] }));
    lines.value = (await explained).lines;
  };
  return (
    <section aria-label="Explain a token">
      <h2>Explain a token</h2>
      <Field label="Token" hint="Paste a JWT to see what it may do, and why.">
        <input type="password" autocomplete="off" onInput={(event) => explain(event.currentTarget.value.trim())} />
      </Field>
      <pre role="status">{lines.value.join('\n')}</pre>
    </section>
  );
}
