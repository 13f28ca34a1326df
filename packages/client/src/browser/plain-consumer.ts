// The one extra that many pages use without the others. It is small, and needs no further messages.

import { Consumer } from '../core/consumer/consumer.js';
import type { Extras } from '../core/extras.js';

export const extras: Pick<Extras, 'consumer'> = { consumer: (...args) => new Consumer(...args) };
