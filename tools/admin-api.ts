// Generates the types of the admin API, the SDK's table of routes and the reference page from the declarations of the operations.

import { adminOperations } from '@millrace/protocol/admin/operations/index';
import type { AdminOperation, JsonSchema } from '@millrace/protocol/admin/operations/schema';
import { object } from '@millrace/protocol/admin/operations/schema';
import type { Signature } from '@millrace/protocol/admin/route';

/** The schema as the OpenAPI document shows it. */
const shown = (schema: object): JsonSchema => JSON.parse(JSON.stringify(schema));

const comment = (text: string | undefined, indent: string) => (text === undefined ? '' : `${indent}/** ${text}. */\n`);

const isRepeatable = ({ route, isRepeatable }: AdminOperation) => isRepeatable === true || route.startsWith('GET ');

/** Writes schemas as TypeScript types, and collects an interface for each one that has a title. */
class TypeWriter {
  readonly interfaces = new Map<string, string>();

  type(schema: JsonSchema, indent: string): string {
    const { type, title, enum: choices, anyOf, items, additionalProperties, propertyNames } = schema;
    if (title !== undefined) return this.#declare(title, schema);
    if (choices !== undefined) return choices.map((choice) => `'${choice}'`).join(' | ');
    const alternatives = anyOf ?? (typeof type === 'object' ? type.map((each) => ({ ...schema, type: each })) : undefined);
    if (alternatives !== undefined) return alternatives.map((each) => this.type(each, indent)).join(' | ');
    if (items !== undefined) return `ReadonlyArray<${this.type(items, indent)}>`;
    if (type !== 'object') return type === 'integer' ? 'number' : String(type ?? 'unknown');
    if (!additionalProperties) return this.#fields(schema, indent);
    const values = this.type(additionalProperties, indent);
    if (propertyNames === undefined) return `Readonly<Record<string, ${values}>>`;
    return `Readonly<Partial<Record<${this.type(propertyNames, indent)}, ${values}>>>`;
  }

  #fields({ properties = {}, required = [] }: JsonSchema, indent: string): string {
    const inner = `${indent}  `;
    const lines = Object.entries(properties).map(([name, field]) => {
      const [key, type] = [/^\w+$/.test(name) ? name : `'${name}'`, this.type(field, inner)];
      const declaration = required.includes(name) ? `${key}: ${type}` : `${key}?: ${type} | undefined`;
      return `${comment(field.description, inner)}${inner}readonly ${declaration};\n`;
    });
    return lines.length === 0 ? 'Readonly<Record<string, never>>' : `{\n${lines.join('')}${indent}}`;
  }

  #declare(title: string, schema: JsonSchema): string {
    const text = `${comment(schema.description, '')}export interface ${title} ${this.#fields(schema, '')}\n`;
    if ((this.interfaces.get(title) ?? text) !== text) throw new Error(`two different schemas are named ${title}`);
    this.interfaces.set(title, text);
    return title;
  }
}

/** The schemas whose fields make up a request. */
function requestParts({ parameters, body }: AdminOperation): readonly JsonSchema[] {
  const parts = [parameters && object(parameters), body].flatMap((part) => (part === undefined ? [] : shown(part)));
  return parts.length === 0 ? [shown(object({}))] : parts;
}

/** All fields of a request, for an operation whose body is not a union. */
const requestOf = ({ parameters, body }: AdminOperation): JsonSchema =>
  object({ ...parameters, ...(body as JsonSchema | undefined)?.properties });

const optionalMark = (parts: readonly JsonSchema[]) =>
  parts.some(({ required = [], anyOf }) => required.length > 0 || anyOf !== undefined) ? '' : '?';

/** What the SDK checks of a value. If it is `checkedByHandler`, that is only its type. */
function checksOf(schema: JsonSchema): JsonSchema {
  if ('toJSON' in schema) return { type: shown(schema).type ?? 'string' };
  const { type, enum: choices, minItems, minLength, minimum, additionalProperties, properties, required, items, anyOf } = schema;
  // Every page downloads these, so they have only what the SDK's `ruleOf` reads.
  return shown({
    ...{ enum: choices, minItems, minLength },
    type: properties || items ? undefined : type,
    minimum: minimum === 0 ? 0 : undefined,
    properties: properties && Object.fromEntries(Object.entries(properties).map(([name, field]) => [name, checksOf(field)])),
    additionalProperties: additionalProperties ? checksOf(additionalProperties) : undefined,
    required: required?.filter((name) => !('toJSON' in Object(properties?.[name]))),
    items: items && checksOf(items),
    anyOf: anyOf?.map(checksOf),
  });
}

/** The SDK's methods also take a declaration where a request names a topic. */
const withTopics = (type: string) =>
  type
    .replace(/\btopic(\??): string/g, 'topic$1: Topic')
    .replace(/(Topics\?: ReadonlyArray<)string \|/g, '$1Topic |')
    .replace('PartitionSelection', '$&<Topic>');

function methodType(writer: TypeWriter, operation: AdminOperation, { arguments: names = [], result }: Signature): string {
  const { properties = {}, required = [] } = shown(requestOf(operation));
  const others = Object.entries(properties).filter(([name]) => !names.includes(name));
  const options = {
    type: 'object',
    properties: Object.fromEntries(others),
    required: required.filter((name) => !names.includes(name)),
  };
  const list = names.map((name) => `${name}: ${writer.type(properties[name] ?? {}, '  ')}`);
  if (others.length > 0) list.push(`options${optionalMark([options])}: ${writer.type(options, '  ')}`);
  const response = result === null ? undefined : operation.response && shown(operation.response);
  const returned = result ? response?.properties?.[result] : response;
  return `(${withTopics(list.join(', '))}): Promise<${returned === undefined ? 'void' : writer.type(returned, '  ')}>`;
}

export function adminTypes(): string {
  const writer = new TypeWriter();
  const operations = Object.entries(adminOperations);
  const calls = operations.map(([name, operation]) => {
    const parts = requestParts(operation);
    const request = parts.map((part) => writer.type(part, '  ')).join(' & ');
    const response = operation.response === undefined ? 'void' : writer.type(shown(operation.response), '  ');
    return `${comment(operation.summary, '  ')}  ${name}(request${optionalMark(parts)}: ${withTopics(request)}): Promise<${response}>;\n`;
  });
  const withSignature = operations.flatMap(([name, { signature }]) => (signature ? `'${name}'` : [])).join(' | ');
  const methods = operations.flatMap(([name, operation]) =>
    typeof operation.signature === 'object'
      ? `${comment(operation.summary, '  ')}  ${name}${methodType(writer, operation, operation.signature)};\n`
      : [],
  );
  const routes = operations.map(([name, operation]) => {
    const { route, parameters = {}, body, response, timeoutMs, signature, undefinedFields } = operation;
    const [method, path] = route.split(' ');
    const query = Object.keys(parameters).filter((parameter) => !route.includes(`{${parameter}}`));
    const rest = { method, path, ...(query.length > 0 && { query }), ...(body && { hasBody: true }) };
    const row = {
      ...{ timeoutMs, undefinedFields },
      ...(method === 'GET' && { isRead: true }),
      ...(!body && typeof signature !== 'object' && { fields: [...query, ...(route.match(/(?<={)\w+/g) ?? [])] }),
      ...(isRepeatable(operation) && { isRepeatable: true }),
      ...(method !== 'GET' && !operation.mayArriveLate && { needsDeadline: true }),
      ...(response === undefined && { result: null }),
      ...(typeof signature === 'object' && { ...signature, checks: checksOf(requestOf(operation)) }),
    };
    return { name, row, rest };
  });
  const table = (part: 'row' | 'rest') => routes.map((each) => `  ${each.name}: ${JSON.stringify(each[part])},\n`).join('');
  return [
    '// Generated by "npm run generate" from packages/protocol/src/admin/operations. Do not edit.\n',
    "import type { AdminRoute, RestRoute } from '../route.js';\n",
    ...[...writer.interfaces].map(([title, text]) =>
      title === 'PartitionSelection' ? withTopics(text).replace('<Topic>', '<Topic = string>') : text,
    ),
    `/** The request and response of each operation, as they are sent. */\nexport interface AdminCalls<Topic = string> {\n${calls.join('')}}\n`,
    'export type AdminRequest<Name extends keyof AdminCalls> = NonNullable<Parameters<AdminCalls[Name]>[0]>;',
    'export type AdminResponse<Name extends keyof AdminCalls> = Awaited<ReturnType<AdminCalls[Name]>>;\n',
    '/** The methods of `Admin` that follow from the declarations alone. */',
    `export interface DeclaredMethods<Topic> extends Omit<AdminCalls<Topic>, ${withSignature}> {\n${methods.join('')}}\n`,
    `export const adminRoutes: Readonly<Record<keyof AdminCalls, AdminRoute>> = {\n${table('row')}};\n`,
    `export const restRoutes: Readonly<Record<keyof AdminCalls, RestRoute>> = {\n${table('rest')}};\n`,
  ].join('\n');
}

export function adminReference(): string {
  const fieldNames = ({ properties = {}, required = [], anyOf }: JsonSchema): string =>
    anyOf?.map(fieldNames).join('; or ') ??
    Object.keys(properties)
      .map((name) => (required.includes(name) ? `**${name}**` : name))
      .join(', ');
  const rows = Object.entries(adminOperations).map(([name, operation]) => {
    const fields = requestParts(operation).map(fieldNames).join(', ');
    const { signature } = operation;
    const mark = signature === 'adapted' ? ' †' : '';
    const { arguments: names, result }: Signature = Object(signature);
    const method = `\`${name}${names ? `(${names.join(', ')})` : ''}\`${result ? ` → ${result}` : mark}`;
    return `| ${method} | ${operation.summary} | ${fields} | \`${operation.route}\` | ${isRepeatable(operation) ? 'yes' : 'no'} |\n`;
  });
  const intro =
    "Each operation is a method of [the SDK's admin client](../reference/admin-api.md) and a REST route. Required fields are bold.\nA method takes the fields in parentheses as arguments, and the others in one object. It returns the response, or the field after →.\nThose with † have [their own arguments](../reference/admin-api.md#methods).\nThe SDK's types and a node's `/openapi.json` describe every field of the requests and responses.\n\n";
  return `${intro}| method | what it does | request | route | repeatable |\n|---|---|---|---|---|\n${rows.join('')}`;
}
