// The public types that the Node and browser entry points share.

export type * from '@millrace/protocol/admin/generated/api';
export type { AdminClientOptions, FailedResponse } from './client.js';
export type { Admin } from './methods.js';
