import { failed, ok, type Result } from './result.js';

/**
 * Serializes a parsed JSON value for storage. Rejects numbers that lost precision during parsing, because two distinct keys
 * could otherwise become equal. The error is a readable message.
 */
export function exactJson(value: unknown): Result<string, string> {
  let isExact = true;
  const checkNumber = (_name: string, each: unknown) => {
    if (typeof each === 'number') isExact &&= Number.isFinite(each) && (Number.isSafeInteger(each) || !Number.isInteger(each));
    return each;
  };
  try {
    const text = JSON.stringify(value, checkNumber);
    return isExact ? ok(text) : failed('a number beyond 2^53 cannot be stored exactly; send it as a string');
  } catch {
    // Stack overflow: JSON.parse is not recursive, so it accepts deeper nesting than JSON.stringify can handle.
    return failed('the JSON is nested too deeply');
  }
}
