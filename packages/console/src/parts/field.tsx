import type { Signal } from '@preact/signals';
import type { ComponentChildren, ComponentProps, InputHTMLAttributes, SelectHTMLAttributes } from 'preact';
import { Options } from './basics.js';

interface FieldProps {
  readonly label: string;
  /** The validation error, if any. */
  readonly problem?: string | undefined;
  readonly hint?: string;
  readonly children: ComponentChildren;
}

/** A form control with its label, hint and error message. */
export function Field({ label, problem, hint, children }: FieldProps) {
  return (
    <div class={problem === undefined ? 'field' : 'field wrong'}>
      {/* biome-ignore lint/a11y/noLabelWithoutControl: the control is passed in as children */}
      <label>
        <span>{label}</span>
        {children}
      </label>
      {hint !== undefined && problem === undefined && <small>{hint}</small>}
      {problem !== undefined && <small role="alert">{problem}</small>}
    </div>
  );
}

interface TextInputProps extends Pick<InputHTMLAttributes, 'aria-label' | 'aria-invalid' | 'inputMode' | 'placeholder'> {
  readonly value: string;
  readonly onText: (text: string) => void;
}

/** A one-line text control, without the browser's suggestions and spell checking. */
export function TextInput({ onText, ...attributes }: TextInputProps) {
  return (
    <input
      type="text"
      autocomplete="off"
      spellcheck={false}
      {...attributes}
      onInput={(event) => onText(event.currentTarget.value)}
    />
  );
}

/** The control named `throttle`, for an action that copies replicas. */
export function ThrottleField() {
  return (
    <Field label="Throttle" hint="Bytes per second for each node, such as 20 MiB. 0 is unlimited.">
      <input type="text" name="throttle" placeholder="The controller's rebalance-throttle" autocomplete="off" />
    </Field>
  );
}

interface SelectProps<T> extends Pick<SelectHTMLAttributes, 'aria-label' | 'name' | 'disabled' | 'value'> {
  readonly of: ComponentProps<typeof Options>['of'];
  readonly onChoice?: (value: T) => void;
}

export function Select<T extends string = string>({ of, onChoice, ...attributes }: SelectProps<T>) {
  return (
    <select {...attributes} onChange={(event) => onChoice?.(event.currentTarget.value as T)}>
      <Options of={of} />
    </select>
  );
}

/** A checkbox with its label. */
export function Checkbox({ state, children }: { readonly state: Signal<boolean>; readonly children: ComponentChildren }) {
  return (
    <label>
      <input type="checkbox" checked={state.value} onChange={(event) => (state.value = event.currentTarget.checked)} /> {children}
    </label>
  );
}
