// The schema registry's REST routes that register, look up, check and delete the schemas of a subject. A *visitor* is the holder
// of a limited token, typically a web page.

import { actions } from '@millrace/protocol/security/actions';
import type { SchemaRequest, VersionKey } from '../../../model/schema-registry.js';
import { arrayOf, integer, objectOf, string } from '../route.js';
import { contentOf, fieldsOf, placementOf } from './bodies.js';
import type { RegistryCall } from './call.js';
import { boolean, endpoint, schemaShape } from './endpoint.js';
import { Rejection } from './responses.js';

/** A reference reveals its target to the readers of the subject, so the client must be able to read the target already. */
async function schemaRequestOf(call: RegistryCall, fields = fieldsOf(call.request)): Promise<SchemaRequest> {
  const content = contentOf(fields);
  for (const reference of content.references ?? []) await call.requireReadable(reference);
  return { ...call.options, subject: call.parameters.subject, content, normalize: call.parameters.flag('normalize') };
}

/** A visitor's schema could make the backend's next one incompatible, so a visitor only finds those that exist. */
async function findForVisitor(call: RegistryCall) {
  return call.invoke('lookUp', await schemaRequestOf(call)).catch((error: unknown) => {
    if (!(error instanceof Rejection && 'code' in error.reason)) throw error;
    const message = `a visitor's token cannot register a schema; register it from the backend (${error.reason.message})`;
    throw new Rejection({ error: 'topic-authorization-failed', message });
  });
}

async function register(call: RegistryCall) {
  if (call.isVisitor) return findForVisitor(call);
  const fields = fieldsOf(call.request);
  const placement = placementOf(fields);
  if (placement.imported !== undefined) call.require(actions.importSchema);
  const pending = call.invoke('register', { ...(await schemaRequestOf(call, fields)), ...placement });
  const registration = await call.audited('register-schema', {}, pending, ({ isNew, schema: { id, version } }) =>
    isNew ? { id, version } : undefined,
  );
  return registration.schema;
}

async function checkCompatibility(call: RegistryCall, version?: VersionKey['version']) {
  const messages = await call.invoke('checkCompatibility', await schemaRequestOf(call), version);
  return { is_compatible: messages.length === 0, ...(call.parameters.flag('verbose') && { messages }) };
}

const compatibilityCheck = {
  needs: actions.readSubject,
  query: ['verbose', 'normalize'],
  body: schemaShape,
  returns: objectOf({ is_compatible: boolean, messages: arrayOf(string) }),
} as const;

export const registrySubjectRoutes = [
  endpoint('POST', '/subjects/{subject}/versions', {
    summary: 'Register a schema, unless the subject has it already',
    needs: actions.registerSchema,
    query: ['normalize', 'format'],
    body: schemaShape,
    returns: schemaShape,
    handle: register,
  }),
  endpoint('POST', '/subjects/{subject}', {
    summary: 'Find the version that has this schema',
    needs: actions.readSubject,
    query: ['normalize', 'deleted', 'format'],
    body: schemaShape,
    returns: schemaShape,
    handle: async (call) => call.invoke('lookUp', await schemaRequestOf(call)),
  }),
  endpoint('POST', '/compatibility/subjects/{subject}/versions', {
    ...compatibilityCheck,
    summary: "Check a schema against the versions that the subject's level covers",
    handle: checkCompatibility,
  }),
  endpoint('POST', '/compatibility/subjects/{subject}/versions/{version}', {
    ...compatibilityCheck,
    summary: 'Check a schema against one version',
    handle: (call) => checkCompatibility(call, call.parameters.versionKey.version),
  }),
  endpoint('DELETE', '/subjects/{subject}', {
    summary: 'Delete a subject',
    needs: actions.deleteSubject,
    query: ['permanent'],
    returns: arrayOf(integer),
    handle(call) {
      const permanent = call.parameters.flag('permanent');
      return call.audited('delete-subject', { permanent }, call.invoke('deleteSubject', call.parameters.subject, permanent));
    },
  }),
  endpoint('DELETE', '/subjects/{subject}/versions/{version}', {
    summary: 'Delete a version',
    needs: actions.deleteSubject,
    query: ['permanent'],
    returns: integer,
    handle(call) {
      const key = call.parameters.versionKey;
      const permanent = call.parameters.flag('permanent');
      const pending = call.invoke('deleteVersion', key, permanent);
      return call.audited('delete-schema-version', { ...key, permanent }, pending, (version) => ({ version }));
    },
  }),
];
