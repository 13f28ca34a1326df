import { useSignal } from '@preact/signals';
import type { ComponentChildren } from 'preact';
import { messageOf } from '../live/loaded.js';

interface SubmitFormProps {
  /** The label of the submit button. */
  readonly action: string;
  /** Its label during a submission. Default: `action`. */
  readonly busyAction?: string;
  readonly isDangerous?: boolean;
  readonly isDisabled?: boolean;
  /** Gets the value of each named control. If it rejects, the form shows the error. */
  onSubmit(field: (name: string) => string): Promise<void>;
  readonly onCancel?: () => void;
  readonly children: ComponentChildren;
}

/** A form with its buttons and the error of its last submission. */
export function SubmitForm(props: SubmitFormProps) {
  const { action, busyAction = action, isDangerous = false, isDisabled = false, onSubmit, onCancel, children } = props;
  const failure = useSignal('');
  const isBusy = useSignal(false);
  const submit = async (data: FormData) => {
    isBusy.value = true;
    failure.value = '';
    failure.value = await onSubmit((name) => String(data.get(name) ?? '')).then(() => '', messageOf);
    isBusy.value = false;
  };
  return (
    // With the default method, a submission that this script misses would put a password in the URL.
    <form
      method="post"
      onSubmit={(event) => {
        event.preventDefault();
        if (!isDisabled) void submit(new FormData(event.currentTarget));
      }}
    >
      {children}
      {failure.value !== '' && (
        <p class="failure" role="alert">
          {failure.value}
        </p>
      )}
      <div class="actions">
        {onCancel && (
          <button type="button" onClick={onCancel}>
            Cancel
          </button>
        )}
        <button type="submit" class={isDangerous ? 'danger' : 'main'} disabled={isDisabled || isBusy.value}>
          {isBusy.value ? busyAction : action}
        </button>
      </div>
    </form>
  );
}
