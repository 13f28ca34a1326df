// Builds a `Route` from the short declaration of one endpoint of the schema registry's REST API, which is compatible with
// Confluent's. The route encodes the handler's result, and turns a thrown `Rejection` into an error response.

import type { Action } from '@millrace/protocol/security/actions';
import { schemaTypes } from '../../../model/schema-registry.js';
import type { HttpRequest } from '../message.js';
import { text } from '../responses.js';
import { arrayOf, integer, objectOf, type Parameter, type Route, string } from '../route.js';
import { RegistryCall } from './call.js';
import { type ParameterName, parameterDescriptions } from './parameters.js';
import { Rejection, registryBase, registryContentType } from './responses.js';

// JSON Schemas of the registry's bodies, for /openapi.json.

export const boolean = { type: 'boolean' };

export const schemaShape = objectOf({
  subject: string,
  version: integer,
  id: integer,
  guid: string,
  schemaType: { enum: schemaTypes },
  schema: string,
  references: arrayOf(objectOf({ name: string, subject: string, version: integer })),
  metadata: objectOf({}),
  ruleSet: objectOf({}),
  deleted: boolean,
});

export interface Endpoint {
  readonly summary: string;
  /** The action that the subject in the path needs, or the reason why none is checked before the handler runs. */
  readonly needs: ((subject: string) => Action) | 'per-resource' | 'login-only';
  readonly query?: readonly ParameterName[];
  /** JSON Schemas for /openapi.json. */
  readonly body?: object;
  readonly returns: object;
  /** A string is sent as it is, and anything else as JSON. */
  handle(call: RegistryCall): unknown;
}

const errorSchema = objectOf({ error_code: integer, message: string });

export function endpoint(
  method: Route['method'],
  path: string,
  { summary, needs, query = [], body, returns, handle }: Endpoint,
): Route {
  const inPath = [...path.matchAll(/{(\w+)}/g)].map(([, name]) => parameter(name as ParameterName, 'path'));
  return {
    method,
    path: registryBase + path,
    isForApplications: true,
    summary,
    access: needs === 'per-resource' ? needs : ({ subject = '' }) => (needs === 'login-only' ? [] : [needs(subject)]),
    parameters: [...inPath, ...query.map((name) => parameter(name, 'query'))],
    ...(body !== undefined && { body: { [registryContentType]: body } }),
    replies: { 200: { description: 'Success', type: registryContentType, schema: returns } },
    errorReply: { description: 'An error', type: registryContentType, schema: errorSchema },
    async handle(context, request, values) {
      try {
        const result = await handle(new RegistryCall(context, request, values));
        return text(200, typeof result === 'string' ? result : JSON.stringify(result), contentTypeFor(request));
      } catch (error) {
        if (error instanceof Rejection) return error.response;
        throw error;
      }
    },
  };
}

function parameter(name: ParameterName, location: Parameter['in']): Parameter {
  const type = ['id', 'offset', 'limit'].includes(name) ? 'integer' : 'string';
  return { name, in: location, description: parameterDescriptions[name], type };
}

function contentTypeFor({ header }: HttpRequest): string {
  const offered = [registryContentType, 'application/vnd.schemaregistry+json', 'application/json'];
  return offered.find((type) => header('accept').includes(type)) ?? registryContentType;
}
