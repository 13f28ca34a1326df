import type { TopicId } from '@millrace/protocol/ids';
import { type StaticViewInfo, View, type ViewChange } from '../cluster/view.js';
import type { ClusterView, ClusterWatch } from '../model/ports.js';

type Changed = readonly { readonly name: string; readonly topicId: TopicId }[];

/** Holds one gateway's cluster view and notifies listeners when it changes. */
export class ViewWatch implements ClusterWatch {
  readonly #view: View;
  readonly #callbacks: ((changed: Changed) => void)[] = [];

  constructor(facts: StaticViewInfo) {
    this.#view = new View(facts);
  }

  get view(): ClusterView {
    return this.#view;
  }

  onChange(callback: (changed: Changed) => void): void {
    this.#callbacks.push(callback);
  }

  apply(change: ViewChange): void {
    const changed = this.#view.apply(change);
    for (const callback of this.#callbacks) callback(changed);
  }
}
