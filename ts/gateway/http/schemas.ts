// JSON Schema fragments for /openapi.json, for the routes that are not admin operations.

export const string = { type: 'string' };
export const integer = { type: 'integer' };
export const arrayOf = (items: object) => ({ type: 'array', items });
export const objectOf = (properties: Readonly<Record<string, object>>) => ({ type: 'object', properties });
export const integers = (...names: readonly string[]) => Object.fromEntries(names.map((name) => [name, integer]));
