// A user's SCRAM credentials.

/** A mechanism's index plus one is its code in the Kafka protocol. */
export const scramMechanisms = ['SCRAM-SHA-256', 'SCRAM-SHA-512'] as const;
export type ScramMechanism = (typeof scramMechanisms)[number];

/** The size of each mechanism's hash, and therefore of its keys, in bytes. */
export const scramKeySizes: Readonly<Record<ScramMechanism, number>> = { 'SCRAM-SHA-256': 32, 'SCRAM-SHA-512': 64 };

/** Kafka's bounds. The minimum is also Kafka's default, and ours. */
export const scramIterations = { min: 4096, max: 16_384 } as const;

/** The keys that RFC 5802 derives from a password. The salt and the keys are in base64. */
export interface ScramCredential {
  readonly salt: string;
  readonly iterations: number;
  readonly storedKey: string;
  readonly serverKey: string;
}

export type ScramCredentials = Readonly<Partial<Record<ScramMechanism, ScramCredential>>>;

/** What may be shown of a user. */
export interface UserDescription {
  /** Without the `User:` prefix. */
  readonly name: string;
  readonly credentials: readonly { readonly mechanism: ScramMechanism; readonly iterations: number }[];
}
