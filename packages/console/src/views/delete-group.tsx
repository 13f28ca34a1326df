import type { Client } from '@millrace/client';
import { ActionDialog } from './action-dialog.js';
import { useConsole } from './context.js';

/** Confirmation dialog for deleting a group. */
export function DeleteGroup({ client, groupId }: { readonly client: Client; readonly groupId: string }) {
  const app = useConsole();

  const remove = async () => {
    await client.admin.deleteGroup(groupId);
    app.close();
    app.notify(`Group ${groupId} was deleted.`);
    app.navigate({ view: 'groups' });
  };

  return (
    <ActionDialog title={`Delete ${groupId}`} action="Delete" busyAction="Deleting…" isDangerous onSubmit={remove}>
      <p>This permanently deletes the group and its offsets. A member that joins later starts as in a new group.</p>
    </ActionDialog>
  );
}
