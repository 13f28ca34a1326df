// Topic changes that a client can request from the control plane.

/** The replica node IDs of each partition, leader first. */
export type Assignments = readonly (readonly number[])[];

export interface ConfigChange {
  readonly set: Readonly<Record<string, string>>;
  readonly reset: readonly string[];
  /** Values to add to list configs. */
  readonly append?: Readonly<Record<string, readonly string[]>>;
  /** Values to remove from list configs. */
  readonly subtract?: Readonly<Record<string, readonly string[]>>;
  /** If true, configs that the change does not mention are reset to their defaults. */
  readonly resetsOthers?: boolean;
}
