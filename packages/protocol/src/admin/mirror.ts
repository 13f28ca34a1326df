// The types and constants of mirrors, shared by the REST API, the CLI and the console. A *mirror* copies topics from another
// cluster, its *source*. In `link` mode it keeps a read-only copy with the same offsets. In `aggregate` mode it produces the
// records again, so they get new offsets.
//
// A *cut-over* moves the applications from the source to this cluster. It needs a *promotion*, which ends the copying and makes a
// link's topics writable. A *failback* returns to the source afterwards.

import type { MirrorDefinition, MirrorFailback, MirrorProblem, MirrorStatus, MirrorSummary } from './generated/api.js';

export type {
  CutOver,
  CutOverObstacle,
  MirroredPartition,
  MirrorFailback,
  MirrorProblem,
  MirrorSource,
  MirrorStatus,
  MirrorSummary,
  SourceLogin,
  SourceRegistry,
} from './generated/api.js';

export const mirrorsTopic = '__mirrors';
export const mirrorPositionsTopic = '__mirror_positions';
/** Begins the transactional IDs of aggregating mirrors, which are also the keys of their positions. */
export const mirrorIdPrefix = '__mirror/';

export const mirrorModes = ['link', 'aggregate'] as const;
export type MirrorMode = (typeof mirrorModes)[number];

export const sourceMechanisms = ['SCRAM-SHA-256', 'SCRAM-SHA-512', 'PLAIN', 'OAUTHBEARER', 'AWS_MSK_IAM'] as const;

export type NewMirror = MirrorDefinition & { readonly mode: MirrorMode };

/** A planned promotion begins with `draining`, and a forced one with `promoting`, from which there is no way back. */
export const mirrorStates = ['running', 'paused', 'draining', 'promoting', 'promoted'] as const;
export type MirrorState = (typeof mirrorStates)[number];

/** Whether a mirror copies ACLs, quotas or schemas. Only a super user may create such a mirror. */
export function copiesSettings({ acls, quotas, source }: MirrorDefinition): boolean {
  return acls === true || quotas === true || source.registry !== undefined;
}

/** Whether a mirror leaves out the older records of topics that are not compacted. */
export const copiesLess = ({ start, keepMs }: MirrorDefinition) => start !== undefined || keepMs !== undefined;

/** The reasons against a cut-over that an operator may ignore, because no record is lost by doing so. */
export const ignorableReasons = ['active-groups', 'group-offsets', 'acls', 'quotas', 'schemas', 'users'] as const;
export type IgnorableReason = (typeof ignorableReasons)[number];

export const cutOverReasons = [
  'paused',
  'partitions',
  'partial',
  'unknown',
  'lag',
  'producers',
  'transactions',
  ...ignorableReasons,
] as const;
export type CutOverReason = (typeof cutOverReasons)[number];

export type MirrorChange =
  | { readonly action: 'pause' | 'delete' }
  | { readonly action: 'resume'; readonly acceptLoss: boolean }
  | { readonly action: 'promote'; readonly force: boolean; readonly ignore: readonly IgnorableReason[] };

/** The message, preceded by the topic or partition that it concerns. */
export function problemText({ topic, partition, message }: Omit<MirrorProblem, 'kind'>): string {
  if (topic === undefined) return message;
  return `${topic}${partition === undefined ? '' : `-${partition}`}: ${message}`;
}

export interface MirrorService {
  create(mirror: NewMirror): Promise<MirrorSummary>;
  list(): Promise<readonly MirrorSummary[]>;
  status(name: string): Promise<MirrorStatus>;
  failback(name: string): Promise<MirrorFailback>;
  change(name: string, change: MirrorChange): Promise<MirrorSummary>;
}
