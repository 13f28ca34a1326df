import { channel } from 'node:diagnostics_channel';
import type { Observer } from '../core/observer.js';

/** Publishes each event to the diagnostics channel `millrace:<event name>`. Without a subscriber, the cost is one lookup. */
export const observe: Observer = (name, detail) => {
  const events = channel(`millrace:${name}`);
  if (events.hasSubscribers) events.publish(detail);
};
