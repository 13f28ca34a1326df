// Request bodies. Confluent's clients send null for absent fields, and add fields with every release, so both are ignored.

import { isObject } from '@millrace/common/json';
import {
  compatibilityLevels,
  compatibilityPolicies,
  type RegisterRequest,
  type RegistryConfig,
  type RegistryErrorName,
  type RegistryMode,
  registryModes,
  registryNumberMax,
  type SchemaContent,
  type SchemaReference,
  schemaTypes,
} from '../../../model/schema-registry.js';
import { type Fields, isText, jsonObjectOf, mediaTypeOf, unknownField } from '../body.js';
import type { HttpRequest } from '../message.js';
import { registryContentType, rejection } from './responses.js';

/** A cross-site form can send none of these. */
const mediaTypes = [registryContentType, 'application/vnd.schemaregistry+json', 'application/json', 'application/octet-stream'];
const referencesMax = 1000;
const annotationValuesMax = 2000;
const annotationDepthMax = 16;

export function fieldsOf(request: HttpRequest): Fields {
  if (!mediaTypes.includes(mediaTypeOf(request)))
    throw rejection('unsupportedMediaType', `The body must be JSON, with content-type: ${registryContentType}`);
  const body = jsonObjectOf(request.body);
  if (!body.ok) throw rejection('badRequest', body.error);
  return Object.fromEntries(Object.entries(body.value).filter(([, value]) => value !== null));
}

function choice<T extends string>(field: string, value: unknown, choices: readonly T[], error: RegistryErrorName): T {
  const chosen = choices.find((each) => isText(value) && each === value.toUpperCase());
  if (chosen === undefined) throw rejection(error, `Invalid ${field}. Valid values are ${choices.join(', ')}`);
  return chosen;
}

const invalid = (reason: string) => rejection('invalidSchema', `Invalid schema: ${reason}`);

export function contentOf({ schema, schemaType, references = [], metadata, ruleSet }: Fields): SchemaContent {
  if (!isText(schema) || schema.trim() === '') throw invalid('"schema" must be a string with the text of the schema');
  if (!Array.isArray(references) || references.length > referencesMax)
    throw invalid(`"references" must be an array of at most ${referencesMax} objects`);
  return {
    schema,
    schemaType: choice('schemaType', schemaType || 'AVRO', schemaTypes, 'invalidSchema'),
    references: references.length === 0 ? undefined : references.map(referenceOf),
    metadata: annotationOf('metadata', metadata),
    ruleSet: annotationOf('ruleSet', ruleSet),
  };
}

function referenceOf(value: unknown): SchemaReference {
  const { name, subject, version } = isObject(value) ? value : ({} as Fields);
  if (isText(name) && isText(subject) && typeof version === 'number') return { name, subject, version };
  throw invalid('each reference needs a name, a subject and a version number');
}

function annotationOf(field: string, value: unknown): Fields | undefined {
  let count = 0;
  const isSmall = (part: unknown, depth: number): boolean => {
    if (++count > annotationValuesMax || depth > annotationDepthMax) return false;
    return typeof part !== 'object' || Object.values(part ?? {}).every((each) => isSmall(each, depth + 1));
  };
  if (value === undefined || (isObject(value) && isSmall(value, 0))) return value;
  throw invalid(`"${field}" must be an object with at most ${annotationValuesMax} values and ${annotationDepthMax} levels`);
}

export function placementOf(fields: Fields): Pick<RegisterRequest, 'version' | 'imported'> {
  const id = numberIn(fields, 'id');
  const version = numberIn(fields, 'version');
  if (id === undefined) return { version };
  const guid = fields['guid'] || undefined;
  if (guid !== undefined && !(isText(guid) && /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/i.test(guid)))
    throw invalid('"guid" must be a UUID');
  return { version, imported: { id, guid: guid?.toLowerCase(), deleted: fields['deleted'] === true } };
}

/** Clients send 0 or -1 for a number that the registry should choose. */
function numberIn(fields: Fields, name: string): number | undefined {
  const value = fields[name] ?? 0;
  if (typeof value !== 'number' || !Number.isInteger(value) || value > registryNumberMax)
    throw invalid(`"${name}" must be an integer of at most ${registryNumberMax}`);
  return value > 0 ? value : undefined;
}

/** Unknown fields are rejected here, because ignoring a setting such as `defaultRuleSet` would hide that it has no effect. */
export function configOf(fields: Fields): RegistryConfig {
  const unknown = unknownField(fields, ['compatibility', 'compatibilityLevel', 'compatibilityPolicy', 'normalize']);
  if (unknown !== undefined)
    throw rejection(
      'invalidConfig',
      `The setting ${unknown} is not supported; use compatibility, compatibilityPolicy or normalize`,
    );
  const { compatibilityLevel, compatibility: level = compatibilityLevel, compatibilityPolicy: policy, normalize } = fields;
  if (normalize !== undefined && typeof normalize !== 'boolean') throw rejection('invalidConfig', 'normalize must be a boolean');
  return {
    ...(level !== undefined && {
      compatibilityLevel: choice('compatibility level', level, compatibilityLevels, 'invalidConfig'),
    }),
    ...(policy !== undefined && { compatibilityPolicy: choice('policy', policy, compatibilityPolicies, 'invalidConfig') }),
    ...(normalize !== undefined && { normalize }),
  };
}

export function modeOf({ mode }: Fields): RegistryMode {
  return choice('mode', mode, registryModes, 'invalidMode');
}
