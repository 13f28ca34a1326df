import { failed, ok, type Result } from '@millrace/common/result';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';

const texts = new Map<number, string>(Object.entries(kafkaErrors).map(([name, { code, text }]) => [code, `${name} (${text})`]));

export function errorText(request: string, errorCode: number): string {
  return `${request} failed at the source with ${texts.get(errorCode) ?? `error ${errorCode}`}`;
}

export function checkCode(request: string, errorCode: number): void {
  if (errorCode !== 0) throw new Error(errorText(request, errorCode));
}

export function resultOfCode<T>(request: string, errorCode: number, value: T): Result<T, string> {
  return errorCode === 0 ? ok(value) : failed(errorText(request, errorCode));
}
