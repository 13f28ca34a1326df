import { useSignal } from '@preact/signals';
import type { ComponentProps } from 'preact';
import type { DialogName } from '../live/console.js';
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

interface DialogButtonProps {
  readonly dialog: DialogName;
  readonly label: string;
  readonly class?: 'main';
  readonly disabled?: boolean;
}

/** A button that opens a dialog. */
export function DialogButton({ dialog, label, ...attributes }: DialogButtonProps) {
  const app = useConsole();
  return (
    <button type="button" {...attributes} onClick={() => app.open(dialog)}>
      {label}
    </button>
  );
}

/** For a dialog about one item of a list. Returns that item while the dialog is open, and a function that opens it for an item. */
export function useDialogFor<T>(dialog: DialogName): readonly [chosen: T | undefined, choose: (item: T) => void] {
  const app = useConsole();
  const chosen = useSignal<T | undefined>(undefined);
  const choose = (item: T) => {
    chosen.value = item;
    app.open(dialog);
  };
  return [app.dialog.value === dialog ? chosen.value : undefined, choose];
}
