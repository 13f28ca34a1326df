import type { ComponentProps } from 'preact';
import { Dialog } from '../parts/dialog.js';
import { SubmitForm } from '../parts/submit-form.js';
import { useConsole } from './context.js';

type ActionDialogProps = Omit<ComponentProps<typeof SubmitForm>, 'onCancel'> & { readonly title: string };

/** A dialog that confirms an action, and shows its error if it fails. After a success, `onSubmit` closes it. */
export function ActionDialog({ title, ...form }: ActionDialogProps) {
  const app = useConsole();
  return (
    <Dialog title={title} onClose={() => app.close()}>
      <SubmitForm {...form} onCancel={() => app.close()} />
    </Dialog>
  );
}
