import { failure, object } from '@millrace/protocol/admin/operations/schema';
import type { HttpResponse } from './message.js';
import { encodedJson } from './responses.js';
import type { Route } from './route.js';

/** Generates the OpenAPI 3.1 document for the REST API from its routes. */
export function openapiDocument(routes: readonly Route[], version: string): object {
  const paths: Record<string, Record<string, object>> = {};
  for (const route of routes) {
    const pathItem = paths[route.path] ?? {};
    pathItem[route.method.toLowerCase()] = operation(route);
    paths[route.path] = pathItem;
  }
  return {
    openapi: '3.1.0',
    info: { title: 'Millrace', version, description: 'REST API of a Millrace node. For streaming, use the WebSocket at /v1.' },
    paths,
    // The empty entry stands for a cluster with security off, a client certificate or an anonymous client.
    security: [{}, { token: [] }, { password: [] }],
    components: {
      schemas: { Failure: extensible(object({ error: failure })) },
      securitySchemes: {
        token: { type: 'http', scheme: 'bearer', bearerFormat: 'JWT' },
        password: { type: 'http', scheme: 'basic' },
      },
    },
  };
}

function operation({ method, path, summary, parameters = [], body, replies, errorReply }: Route): object {
  const responses: Record<string, object> = Object.fromEntries(
    Object.entries(replies).map(([status, reply]) => [status, response(reply)]),
  );
  responses['default'] = response(errorReply ?? { description: 'An error', schema: { $ref: '#/components/schemas/Failure' } });
  const pathName = path.replaceAll(/[{}]/g, '').replaceAll(/[/.](\w?)/g, (_, first: string) => first.toUpperCase());
  return {
    operationId: `${method.toLowerCase()}${pathName}`,
    summary,
    parameters: parameters.map(({ name, in: location, description, type, isRequired, isRepeatable }) => ({
      name,
      in: location,
      description,
      required: location === 'path' || isRequired === true,
      schema: isRepeatable ? { type: 'array', items: { type } } : { type },
    })),
    ...(body === undefined ? {} : { requestBody: { required: true, content: content(body) } }),
    responses,
  };
}

function content(schemas: Readonly<Record<string, object>>): object {
  return Object.fromEntries(Object.entries(schemas).map(([type, schema]) => [type, { schema }]));
}

function response({ description, type = 'application/json', schema = { type: 'string' } }: Route['replies'][number]): object {
  return { description, content: { [type]: { schema: extensible(schema) } } };
}

/** The schema without its ban on other fields, because a later release may add fields to a response. */
function extensible(schema: object): object {
  return JSON.parse(JSON.stringify(schema, (key, value) => (key === 'additionalProperties' && !value ? undefined : value)));
}

/** Any client may ask for the document, so it is built and encoded only once. */
export function openapiRoute(document: () => object): Route {
  let reply: HttpResponse | undefined;
  return {
    method: 'GET',
    path: '/openapi.json',
    summary: 'Get this OpenAPI document',
    access: 'public',
    replies: { 200: { description: 'OpenAPI 3.1', schema: { type: 'object' } } },
    handle: () => {
      reply ??= encodedJson(200, Buffer.from(`${JSON.stringify(document())}\n`));
      return reply;
    },
  };
}
