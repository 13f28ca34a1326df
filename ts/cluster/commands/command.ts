// How a controller command is declared. Each file of this folder exports its commands, and ../controller/requests.ts lists them.
//
// A *command* is a request to the controller to change the metadata. Its `decide` function takes the *image* (the current
// metadata) and the request, and returns the records to commit or a failure. It has no side effects, so a node can also run it
// just to validate a request.

import { array, between, count, optional, record, type Schema, text, unchecked } from '../../rpc/schema.js';
import type { ControllerSettings } from '../controller/settings.js';
import type { Image } from '../metadata/image.js';
import type { Decision } from './decision.js';
import type { ReportsOf } from './elect-longest-logs.js';

export interface Command<Body, Response> {
  /** The shape of the request. Only `decide` validates the values, so that it can say what is wrong with them. */
  readonly body: Schema<Body>;
  /** Whether a second copy of the request does no harm, so that it can be sent again when its outcome is unknown. */
  readonly isRepeatable: boolean;
  readonly decide: (image: Image, body: Body, settings: ControllerSettings, reportsOf: ReportsOf) => Decision<Response>;
}

/** Declares a command that is sent again when its outcome is unknown. */
export function repeatable<B, R>(body: Schema<B>, decide: Command<NoInfer<B>, R>['decide']): Command<B, R> {
  return { body, isRepeatable: true, decide };
}

/** Declares a command that fails with `timed-out` when its outcome is unknown. */
export function once<B, R>(body: Schema<B>, decide: Command<NoInfer<B>, R>['decide']): Command<B, R> {
  return { body, isRepeatable: false, decide };
}

export const uint32 = between(0, 2 ** 32 - 1);
/** The fields by which a request names one run of a node's process. */
export const nodeRun = { nodeId: count, brokerEpoch: count };

const listChange = optional(record(array(text)));
/** The fields of a request that alters configs. */
export const configChange = {
  set: record(text),
  reset: array(text),
  append: listChange,
  subtract: listChange,
  resetsOthers: unchecked,
};
