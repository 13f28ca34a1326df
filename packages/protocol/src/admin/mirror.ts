// Mirrors, as the REST API, the CLI and the console see them.

export const mirrorsTopic = '__mirrors';
export const mirrorPositionsTopic = '__mirror_positions';
/** Begins the transactional IDs of aggregating mirrors, which are also the keys of their positions. */
export const mirrorIdPrefix = '__mirror/';

export const mirrorModes = ['link', 'aggregate'] as const;
export type MirrorMode = (typeof mirrorModes)[number];

export const sourceMechanisms = ['SCRAM-SHA-256', 'SCRAM-SHA-512', 'PLAIN'] as const;

export interface SourceLogin {
  readonly mechanism: (typeof sourceMechanisms)[number];
  readonly username: string;
  readonly password: string;
}

/** How to reach the source cluster. Every value is literal: none names a file or a variable of a node. */
export interface MirrorSource {
  /** Kafka listeners, as HOST:PORT. */
  readonly bootstrap: readonly string[];
  /** PEM texts. TLS is used if this is present, even if it is empty. */
  readonly ssl?: { readonly [Name in 'ca' | 'cert' | 'key']?: string | undefined } | undefined;
  readonly sasl?: SourceLogin | undefined;
}

export interface NewMirror {
  readonly name: string;
  readonly mode: MirrorMode;
  readonly source: MirrorSource;
  /** A regular expression that matches whole topic names. */
  readonly topics: string;
  /** In link mode, the consumer groups whose offsets are copied. All by default. */
  readonly groups?: string | undefined;
  /** In aggregate mode, leaves out the records that the source has itself mirrored from other clusters. */
  readonly directOnly?: boolean | undefined;
}

/** A planned promotion begins with `draining`, and a forced one with `promoting`, from which there is no way back. */
export const mirrorStates = ['running', 'paused', 'draining', 'promoting', 'promoted'] as const;
export type MirrorState = (typeof mirrorStates)[number];

export type MirrorChange =
  | { readonly action: 'pause' | 'delete' }
  | { readonly action: 'resume'; readonly acceptLoss: boolean }
  | { readonly action: 'promote'; readonly force: boolean };

/** Holds no credentials. */
export interface MirrorSummary {
  readonly name: string;
  readonly mode: MirrorMode;
  readonly state: MirrorState;
  readonly bootstrap: readonly string[];
  readonly sourceClusterId: string;
  readonly topics: string;
  readonly partitionsCount: number;
  readonly stoppedCount: number;
}

export interface MirroredPartition {
  readonly topic: string;
  readonly partition: number;
  /** The source offset that is copied next. Offsets and lag are absent if a leader did not respond. */
  readonly position?: number | undefined;
  readonly sourceEnd?: number | undefined;
  readonly lag?: number | undefined;
  readonly isStopped: boolean;
}

export interface MirrorProblem {
  /** `stopped` needs an operator, `retrying` may pass by itself, and a `warning` does not hold up copying. */
  readonly kind: 'stopped' | 'retrying' | 'warning';
  readonly topic?: string | undefined;
  readonly partition?: number | undefined;
  readonly message: string;
}

export interface MirrorStatus extends MirrorSummary {
  /** The sum over all partitions. Absent unless each one's lag is known. */
  readonly lag?: number | undefined;
  /** At most 1,000. Stopped partitions and those with the most lag have priority. */
  readonly partitions: readonly MirroredPartition[];
  /** At most 100. */
  readonly problems: readonly MirrorProblem[];
}

/** The message, preceded by the topic or partition that it concerns. */
export function problemText({ topic, partition, message }: MirrorProblem): string {
  if (topic === undefined) return message;
  return `${topic}${partition === undefined ? '' : `-${partition}`}: ${message}`;
}

export interface MirrorService {
  create(mirror: NewMirror): Promise<MirrorSummary>;
  list(): Promise<readonly MirrorSummary[]>;
  status(name: string): Promise<MirrorStatus>;
  change(name: string, change: MirrorChange): Promise<MirrorSummary>;
}
