// Generates the unique IDs that the SDK gives to requests, conditional writes and scheduled jobs.

/** Random bytes for 256 IDs of 12 bytes each. One call of `getRandomValues` costs about as much for all of them as for one. */
const randomBytes = new Uint8Array(12 * 256);
let usedBytesCount = randomBytes.length;
const hexOfByte = Array.from({ length: 256 }, (_, byte) => byte.toString(16).padStart(2, '0'));

/** Returns 96 cryptographically random bits as 24 hexadecimal digits. */
export function randomId(): string {
  if (usedBytesCount === randomBytes.length) {
    crypto.getRandomValues(randomBytes);
    usedBytesCount = 0;
  }
  let id = '';
  while (id.length < 24) id += hexOfByte[randomBytes[usedBytesCount++] as number];
  return id;
}
