// The extras, with a codec that knows their messages too.

import { fullTable } from '@millrace/protocol/proto/generated/full-table';
import { decodeAllErrors } from '../core/errors.js';
import { schemaCodec } from './schema-codec.js';

export { extras } from '../core/extras.js';

export const messages = schemaCodec(fullTable);

decodeAllErrors();
