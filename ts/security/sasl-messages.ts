// Parses the client messages of the SASL mechanisms. Each function returns `undefined` for a malformed message. They split
// before they match, so their time is linear in the input.

import { decodeBase64 } from '@millrace/common/bytes';

/** Every connection that is logging in holds its message. This fits the longest name twice, and the longest password or nonce. */
const passwordMessageLengthMax = 2048;

/** A client may ask to act as another user. Like Kafka, Millrace accepts that only if it is the same user. */
interface WithAuthorizationId {
  /** Empty if the client gave none. */
  readonly authorizationId: string;
}

/** PLAIN (RFC 4616): `authorization ID NUL name NUL password`. */
export function parsePlain(
  message: string,
): (WithAuthorizationId & { readonly name: string; readonly password: string }) | undefined {
  if (message.length > passwordMessageLengthMax) return undefined;
  const [authorizationId = '', name, password, extra] = message.split('\0', 4);
  return name === undefined || password === undefined || extra !== undefined ? undefined : { authorizationId, name, password };
}

/** OAUTHBEARER (RFC 7628): a GS2 header, then `^A key=value` pairs, then `^A^A`. Pairs other than `auth` are ignored. */
export function parseBearer(message: string): (WithAuthorizationId & { readonly token: string }) | undefined {
  const header = parseHeader(message);
  if (header === undefined || !header.rest.startsWith('\x01') || !header.rest.endsWith('\x01\x01')) return undefined;
  const [auth = '', second] = header.rest.split('\x01').filter((pair) => pair.startsWith('auth='));
  const token = /^bearer +([\w.~+/-]+=*)$/i.exec(auth.slice('auth='.length))?.[1];
  return token === undefined || second !== undefined ? undefined : { authorizationId: header.authorizationId, token };
}

export interface ScramClientFirst extends WithAuthorizationId {
  readonly name: string;
  readonly nonce: string;
  /** The GS2 header, which the final message repeats. */
  readonly header: string;
  /** The message without its header. It is part of what both sides sign. */
  readonly bare: string;
}

/** SCRAM (RFC 5802): a GS2 header, then `n=name,r=nonce`, then extensions, which are ignored. */
export function parseScramFirst(message: string): ScramClientFirst | undefined {
  const header = parseHeader(message);
  if (header === undefined || message.length > passwordMessageLengthMax) return undefined;
  const [user = '', random = ''] = header.rest.split(',', 2);
  const name = user.startsWith('n=') ? unescapeName(user.slice(2)) : undefined;
  if (name === undefined || !/^r=[!-~]{1,500}$/.test(random)) return undefined;
  return { authorizationId: header.authorizationId, name, nonce: random.slice(2), header: header.text, bare: header.rest };
}

export interface ScramClientFinal {
  /** The GS2 header of the first message, in base64. */
  readonly binding: string;
  readonly nonce: string;
  readonly proof: Uint8Array;
  readonly withoutProof: string;
}

/** SCRAM: `c=binding,r=nonce`, then extensions, then `,p=proof`. */
export function parseScramFinal(message: string): ScramClientFinal | undefined {
  const at = message.lastIndexOf(',p=');
  if (at < 0) return undefined;
  const withoutProof = message.slice(0, at);
  const [binding = '', random = ''] = withoutProof.split(',', 2);
  const proof = decodeBase64(message.slice(at + ',p='.length));
  if (proof === undefined || !binding.startsWith('c=') || !random.startsWith('r=')) return undefined;
  return { binding: binding.slice(2), nonce: random.slice(2), proof, withoutProof };
}

/** The GS2 header (RFC 5801). `n` and `y` both mean no channel binding, which Kafka does not offer either. */
function parseHeader(message: string): (WithAuthorizationId & { readonly text: string; readonly rest: string }) | undefined {
  const [text, escaped] = /^[ny],(?:a=([^,]*))?,/.exec(message) ?? [];
  const authorizationId = escaped ? unescapeName(escaped) : '';
  if (text === undefined || authorizationId === undefined) return undefined;
  return { authorizationId, text, rest: message.slice(text.length) };
}

function unescapeName(escaped: string): string | undefined {
  if (escaped === '' || /=(?!2C|3D)/.test(escaped)) return undefined;
  return escaped.replace(/=2C|=3D/g, (code) => (code === '=2C' ? ',' : '='));
}
