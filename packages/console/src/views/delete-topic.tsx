import type { Client } from '@millrace/client';
import { useSignal } from '@preact/signals';
import { Field } from '../parts/field.js';
import { ActionDialog } from './action-dialog.js';
import { useConsole } from './context.js';

/** Confirmation dialog for deleting a topic. The user must type its name, because deletion cannot be undone. */
export function DeleteTopic({ client, topic }: { readonly client: Client; readonly topic: string }) {
  const app = useConsole();
  const typed = useSignal('');

  const remove = async () => {
    await client.admin.deleteTopic(topic);
    app.close();
    app.notify(`Topic ${topic} was deleted.`);
    app.navigate({ view: 'topics' });
  };

  return (
    <ActionDialog
      title={`Delete ${topic}`}
      action="Delete"
      busyAction="Deleting…"
      isDangerous
      isDisabled={typed.value !== topic}
      onSubmit={remove}
    >
      <p>This permanently deletes the topic and all its records.</p>
      <Field label={`Type “${topic}” to confirm`}>
        <input
          type="text"
          autocomplete="off"
          spellcheck={false}
          value={typed.value}
          onInput={(event) => (typed.value = event.currentTarget.value)}
        />
      </Field>
    </ActionDialog>
  );
}
