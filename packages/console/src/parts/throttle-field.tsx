import { Field } from './field.js';

/** The control named `throttle`, for an action that copies replicas. */
export function ThrottleField() {
  return (
    <Field label="Throttle" hint="Bytes per second for each node, such as 20 MiB. 0 is unlimited.">
      <input type="text" name="throttle" placeholder="The controller's rebalance-throttle" autocomplete="off" />
    </Field>
  );
}
