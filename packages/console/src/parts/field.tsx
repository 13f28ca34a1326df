import type { ComponentChildren } from 'preact';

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
