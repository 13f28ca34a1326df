// The schema registry's REST routes that read schemas, subjects and versions, with the paths and responses of Confluent's
// registry. Listings leave out the subjects that the client may not read.

import { actions } from '@millrace/protocol/security/actions';
import { schemaTypes } from '../../../model/schema-registry.js';
import { arrayOf, integer, objectOf, string } from '../route.js';
import type { RegistryCall } from './call.js';
import { endpoint, schemaShape } from './endpoint.js';

const paging = ['offset', 'limit'] as const;

async function readableSubjects(call: RegistryCall, visibility = call.parameters.visibility): Promise<readonly string[]> {
  const subjects = await call.invoke('subjects', call.parameters.subjectPrefix, visibility);
  return subjects.filter((subject) => call.mayRead(subject));
}

async function getSchema(call: RegistryCall) {
  const { schemaKey } = call.parameters;
  await call.requireReadable(schemaKey);
  return call.invoke('schema', schemaKey, call.options);
}

async function versionsOfSchema(call: RegistryCall) {
  const { schemaKey, visibility } = call.parameters;
  await call.requireReadable(schemaKey);
  const versions = await call.invoke('versionsOfSchema', schemaKey, visibility);
  return versions.filter(({ subject }) => call.mayRead(subject)).map(({ subject, version }) => ({ subject, version }));
}

async function getVersion(call: RegistryCall) {
  const { subject, version } = call.parameters.versionKey;
  if (version === 'latest') call.require(actions.readSubject(subject));
  else await call.requireReadable({ subject, version });
  return call.invoke('version', { subject, version }, call.options);
}

const constant = (path: string, summary: string, value: object) =>
  endpoint('GET', path, { summary, needs: 'login-only', returns: { const: value }, handle: () => value });

const oneSchema = { needs: 'per-resource', query: ['format'], returns: schemaShape, handle: getSchema } as const;
const oneVersion = { ...oneSchema, query: ['deleted', 'format'], handle: getVersion } as const;

export const registryReadRoutes = [
  endpoint('GET', '/schemas/ids/{id}', { ...oneSchema, summary: 'Get a schema by its ID' }),
  endpoint('GET', '/schemas/guids/{guid}', { ...oneSchema, summary: 'Get a schema by its GUID' }),
  endpoint('GET', '/schemas/ids/{id}/schema', {
    ...oneSchema,
    summary: 'Get only the text of a schema',
    returns: {},
    handle: async (call) => (await getSchema(call)).schema,
  }),
  endpoint('GET', '/schemas/ids/{id}/versions', {
    summary: 'List the versions that have a schema',
    needs: 'per-resource',
    query: ['deleted', ...paging],
    returns: arrayOf(objectOf({ subject: string, version: integer })),
    handle: async (call) => call.parameters.page(await versionsOfSchema(call)),
  }),
  endpoint('GET', '/schemas/ids/{id}/subjects', {
    summary: 'List the subjects that have a schema',
    needs: 'per-resource',
    query: ['deleted', ...paging],
    returns: arrayOf(string),
    handle: async (call) => call.parameters.page([...new Set((await versionsOfSchema(call)).map(({ subject }) => subject))]),
  }),
  endpoint('GET', '/schemas', {
    summary: 'List the versions of all subjects, with their schemas',
    needs: 'per-resource',
    query: ['subjectPrefix', 'deleted', 'latestOnly', ...paging],
    returns: arrayOf(schemaShape),
    async handle(call) {
      const { visibility, range } = call.parameters;
      const subjects = await readableSubjects(call, 'all');
      return call.invoke('schemas', { subjects, visibility, latestOnly: call.parameters.flag('latestOnly'), ...range });
    },
  }),
  endpoint('GET', '/subjects', {
    summary: 'List the subjects',
    needs: 'per-resource',
    query: ['subjectPrefix', 'deleted', 'deletedOnly', ...paging],
    returns: arrayOf(string),
    handle: async (call) => call.parameters.page(await readableSubjects(call)),
  }),
  endpoint('GET', '/subjects/{subject}/versions', {
    summary: "List a subject's version numbers",
    needs: actions.readSubject,
    query: ['deleted', 'deletedOnly', ...paging],
    returns: arrayOf(integer),
    handle: async (call) =>
      call.parameters.page(await call.invoke('versions', call.parameters.subject, call.parameters.visibility)),
  }),
  endpoint('GET', '/subjects/{subject}/versions/{version}', { ...oneVersion, summary: 'Get a version of a subject' }),
  endpoint('GET', '/subjects/{subject}/versions/{version}/schema', {
    ...oneVersion,
    summary: "Get only the text of a version's schema",
    returns: {},
    handle: async (call) => (await getVersion(call)).schema,
  }),
  endpoint('GET', '/subjects/{subject}/versions/{version}/referencedby', {
    summary: 'List the IDs of the schemas that reference a version',
    needs: actions.readSubject,
    query: paging,
    returns: arrayOf(integer),
    async handle(call) {
      const versions = await call.invoke('referencedBy', call.parameters.versionKey);
      const ids = new Set(versions.filter(({ subject }) => call.mayRead(subject)).map(({ id }) => id));
      return call.parameters.page([...ids].sort((left, right) => left - right));
    },
  }),
  endpoint('GET', '/subjects/{subject}/metadata', {
    summary: 'Get the latest version that has these metadata properties',
    needs: actions.readSubject,
    query: ['key', 'value', 'deleted', 'format'],
    returns: schemaShape,
    handle: (call) => call.invoke('latestWithMetadata', call.parameters.subject, call.parameters.metadata, call.options),
  }),
  constant('', 'Check that this is a schema registry', {}),
  constant('/schemas/types', 'List the schema formats', schemaTypes),
  endpoint('GET', '/time', {
    summary: "Get the node's time. A request is not started after the time in its query parameter deadlineMs",
    needs: 'login-only',
    returns: objectOf({ nowMs: integer }),
    handle: ({ nowMs }) => ({ nowMs }),
  }),
  constant('/contexts', 'List the contexts; there is only the default one', ['.']),
  constant('/associations/resources/{namespace}/{resource}', 'List associations; there are none, so clients use topic names', []),
];
