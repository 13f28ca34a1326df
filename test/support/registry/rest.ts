import type { RegisteredSchema } from '../../../ts/model/schema-registry.js';
import { rest, type StaticAuth } from '../security/web-clients.js';

/** Calls a node's schema registry. A request is a method and a path below /registry. */
export class RegistryRest {
  readonly #url: string;
  readonly #auth: StaticAuth | undefined;

  constructor(nodeUrl: string, auth?: StaticAuth) {
    this.#url = `${nodeUrl}/registry`;
    this.#auth = auth;
  }

  send(request: string, json?: object) {
    return rest(this.#url, this.#auth, request, json);
  }

  async ok<T = unknown>(request: string, json?: object): Promise<T> {
    const { status, body } = await this.send(request, json);
    if (status !== 200) throw new Error(`${request} failed with ${status}: ${JSON.stringify(body)}`);
    return body as T;
  }

  /** Also checks that the status agrees with the code. */
  async errorCode(request: string, json?: object): Promise<number> {
    const { status, body } = await this.send(request, json);
    const code = (body as { error_code: number }).error_code;
    if (!String(code).startsWith(String(status))) throw new Error(`${request} returned ${status}: ${JSON.stringify(body)}`);
    return code;
  }

  register(subject: string, json: object): Promise<RegisteredSchema> {
    return this.ok(`POST /subjects/${encodeURIComponent(subject)}/versions`, json);
  }
}

export function avroRecord(name: string, ...fields: readonly object[]): { readonly schema: string } {
  return { schema: JSON.stringify({ type: 'record', name, fields }) };
}
