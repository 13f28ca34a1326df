import { useSignal } from '@preact/signals';
import type { Client } from '../../sdk/browser/index.js';
import { messageOf } from '../live/loaded.js';
import { Dialog } from '../parts/dialog.js';
import { useConsole } from './context.js';

/** Confirmation dialog for deleting a group. */
export function DeleteGroup({ client, groupId }: { readonly client: Client; readonly groupId: string }) {
  const app = useConsole();
  const failure = useSignal('');
  const isBusy = useSignal(false);

  const remove = async () => {
    isBusy.value = true;
    try {
      await client.admin.deleteGroup(groupId);
      app.close();
      app.notify(`Group ${groupId} was deleted.`);
      app.navigate({ view: 'groups' });
    } catch (error) {
      failure.value = messageOf(error);
      isBusy.value = false;
    }
  };

  return (
    <Dialog title={`Delete ${groupId}`} onClose={() => app.close()}>
      <form
        onSubmit={(event) => {
          event.preventDefault();
          void remove();
        }}
      >
        <p>This permanently deletes the group and its offsets. A member that joins later starts as in a new group.</p>
        {failure.value !== '' && (
          <p class="failure" role="alert">
            {failure.value}
          </p>
        )}
        <div class="actions">
          <button type="button" onClick={() => app.close()}>
            Cancel
          </button>
          <button type="submit" class="danger" disabled={isBusy.value}>
            {isBusy.value ? 'Deleting…' : 'Delete'}
          </button>
        </div>
      </form>
    </Dialog>
  );
}
