import { expect, test, vi } from 'vitest';
import { openapiRoute } from './openapi.js';

test('the OpenAPI document is built and encoded once', () => {
  const document = vi.fn(() => ({}));
  const { handle } = openapiRoute(document);
  const serve = () => handle(undefined as never, undefined as never, {});
  expect(serve()).toBe(serve());
  expect(document).toHaveBeenCalledOnce();
});
