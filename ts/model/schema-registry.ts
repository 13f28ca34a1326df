// The schema registry's service, as gateways call it. Names, values and error codes are those of Confluent's REST API.

import type { Result } from '@millrace/common/result';

export const schemasTopic = '__schemas';

export const schemaTypes = ['JSON', 'PROTOBUF', 'AVRO'] as const;
export type SchemaType = (typeof schemaTypes)[number];

export const compatibilityLevels = [
  'NONE',
  'BACKWARD',
  'BACKWARD_TRANSITIVE',
  'FORWARD',
  'FORWARD_TRANSITIVE',
  'FULL',
  'FULL_TRANSITIVE',
] as const;
export const compatibilityPolicies = ['STRICT', 'LENIENT'] as const;
export const registryModes = ['READWRITE', 'READONLY', 'READONLY_OVERRIDE', 'IMPORT'] as const;
export type RegistryMode = (typeof registryModes)[number];

/** The largest schema ID and the largest version. */
export const registryNumberMax = 2 ** 31 - 1;

/** The first three digits are the HTTP status. */
export const registryErrorCodes = {
  badRequest: 400,
  subjectNotFound: 40401,
  versionNotFound: 40402,
  schemaNotFound: 40403,
  subjectSoftDeleted: 40404,
  subjectNotSoftDeleted: 40405,
  versionSoftDeleted: 40406,
  versionNotSoftDeleted: 40407,
  configNotFound: 40408,
  modeNotFound: 40409,
  incompatibleSchema: 409,
  unsupportedMediaType: 415,
  invalidSchema: 42201,
  invalidVersion: 42202,
  invalidConfig: 42203,
  invalidMode: 42204,
  notPermitted: 42205,
  referenceExists: 42206,
  invalidSubject: 42208,
  schemaTooLarge: 42209,
  tooManyRequests: 42901,
} as const;
export type RegistryErrorName = keyof typeof registryErrorCodes;

export interface RegistryFailure {
  readonly code: number;
  readonly message: string;
}

export interface SubjectVersion {
  readonly subject: string;
  readonly version: number;
}

export interface SchemaReference extends SubjectVersion {
  readonly name: string;
}

export interface SchemaContent {
  readonly schemaType: SchemaType;
  readonly schema: string;
  readonly references?: readonly SchemaReference[] | undefined;
  /** The registry only stores these two. Clients interpret them. */
  readonly metadata?: Readonly<Record<string, unknown>> | undefined;
  readonly ruleSet?: Readonly<Record<string, unknown>> | undefined;
}

export interface IdentifiedSchema extends SchemaContent {
  readonly id: number;
  readonly guid: string;
}

export interface RegisteredSchema extends IdentifiedSchema, SubjectVersion {
  readonly deleted: boolean;
}

export interface RegistryConfig {
  readonly compatibilityLevel?: (typeof compatibilityLevels)[number];
  readonly compatibilityPolicy?: (typeof compatibilityPolicies)[number];
  readonly normalize?: boolean;
}

/** A subject, or an empty string for the whole registry. */
export type SettingScope = string;

/** A numeric ID, or a GUID. */
export type SchemaKey = number | string;

export interface VersionKey {
  readonly subject: string;
  readonly version: number | 'latest';
}

/** Which of the soft-deleted and the other versions a request is about. */
export type Visibility = 'live' | 'deleted' | 'all';

export interface ReadOptions {
  /** Identifies the sender. Schemas are parsed round-robin by sender, so that one cannot hold up the others. */
  readonly client: string;
  readonly visibility: Visibility;
  /** Whether a Protobuf schema is returned as a descriptor in base64. */
  readonly isSerialized: boolean;
}

export interface SchemaRequest extends ReadOptions {
  readonly subject: string;
  readonly content: SchemaContent;
  readonly normalize: boolean;
}

export interface RegisterRequest extends SchemaRequest {
  readonly version?: number | undefined;
  /** What an import carries over from another registry. */
  readonly imported?: { readonly id: number; readonly guid: string | undefined; readonly deleted: boolean } | undefined;
}

export interface SchemaListing {
  readonly subjects: readonly string[];
  readonly visibility: Visibility;
  readonly latestOnly: boolean;
  readonly start: number;
  readonly end: number;
}

export interface RegistryMethods {
  /** Whether the ID belongs to a version of the subject, even a soft-deleted one. */
  hasSchemaId(request: { readonly subject: string; readonly id: SchemaKey }): Promise<boolean>;
  /**
   * The subjects that have the schema, or reference it directly or indirectly. Unless `isCurrent` is set, the latest
   * registrations through other nodes may be missing.
   */
  subjectsUsing(key: SchemaKey | SubjectVersion, isCurrent: boolean): Promise<readonly string[]>;
  schema(key: SchemaKey, options: ReadOptions): Promise<IdentifiedSchema>;
  schemas(listing: SchemaListing): Promise<readonly RegisteredSchema[]>;
  versionsOfSchema(key: SchemaKey, visibility: Visibility): Promise<readonly SubjectVersion[]>;
  subjects(prefix: string, visibility: Visibility): Promise<readonly string[]>;
  versions(subject: string, visibility: Visibility): Promise<readonly number[]>;
  version(key: VersionKey, options: ReadOptions): Promise<RegisteredSchema>;
  latestWithMetadata(subject: string, properties: ReadonlyMap<string, string>, options: ReadOptions): Promise<RegisteredSchema>;
  referencedBy(key: VersionKey): Promise<readonly (SubjectVersion & { readonly id: number })[]>;
  lookUp(request: SchemaRequest): Promise<RegisteredSchema>;
  register(request: RegisterRequest): Promise<{ readonly schema: RegisteredSchema; readonly isNew: boolean }>;
  /** Returns the reasons for which the schema is incompatible with the version, or would be rejected by the subject. */
  checkCompatibility(request: SchemaRequest, version?: VersionKey['version']): Promise<readonly string[]>;
  deleteVersion(key: VersionKey, isPermanent: boolean): Promise<number>;
  deleteSubject(subject: string, isPermanent: boolean): Promise<readonly number[]>;
  config(scope: SettingScope, defaultToGlobal: boolean): Promise<RegistryConfig>;
  updateConfig(scope: SettingScope, config: RegistryConfig): Promise<void>;
  /** This and `deleteMode` return the previous value. */
  deleteConfig(scope: SettingScope): Promise<RegistryConfig>;
  mode(scope: SettingScope, defaultToGlobal: boolean): Promise<RegistryMode>;
  setMode(scope: SettingScope, mode: RegistryMode, isForced: boolean): Promise<void>;
  deleteMode(scope: SettingScope): Promise<RegistryMode>;
}

/** The methods with their rejections as values, which can cross threads. */
export type RegistryApi = {
  readonly [Name in keyof RegistryMethods]: (
    ...args: Parameters<RegistryMethods[Name]>
  ) => Promise<Result<Awaited<ReturnType<RegistryMethods[Name]>>, RegistryFailure>>;
};
