import { useSignal } from '@preact/signals';
import type { Client } from '../../sdk/browser/index.js';
import { messageOf } from '../live/loaded.js';
import { Dialog } from '../parts/dialog.js';
import { Field } from '../parts/field.js';
import { useConsole } from './context.js';

/** Confirmation dialog for deleting a topic. The user must type its name, because deletion cannot be undone. */
export function DeleteTopic({ client, topic }: { readonly client: Client; readonly topic: string }) {
  const app = useConsole();
  const typed = useSignal('');
  const failure = useSignal('');
  const isBusy = useSignal(false);

  const remove = async () => {
    isBusy.value = true;
    try {
      await client.admin.deleteTopic(topic);
      app.close();
      app.notify(`Topic ${topic} was deleted.`);
      app.navigate({ view: 'topics' });
    } catch (error) {
      failure.value = messageOf(error);
      isBusy.value = false;
    }
  };

  return (
    <Dialog title={`Delete ${topic}`} onClose={() => app.close()}>
      <form
        onSubmit={(event) => {
          event.preventDefault();
          if (typed.value === topic) void remove();
        }}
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
        {failure.value !== '' && (
          <p class="failure" role="alert">
            {failure.value}
          </p>
        )}
        <div class="actions">
          <button type="button" onClick={() => app.close()}>
            Cancel
          </button>
          <button type="submit" class="danger" disabled={typed.value !== topic || isBusy.value}>
            {isBusy.value ? 'Deleting…' : 'Delete'}
          </button>
        </div>
      </form>
    </Dialog>
  );
}
