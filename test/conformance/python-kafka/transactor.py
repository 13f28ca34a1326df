"""The confluent-kafka (librdkafka) driver for test/support/transactions/transactors.mjs."""

import faulthandler
import json
import sys

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaException, Producer, TopicPartition
from lines import serve, text

BASE = {
    "bootstrap.servers": sys.argv[1],
    "reconnect.backoff.max.ms": 500,
    "topic.metadata.refresh.interval.ms": 2000,
    "socket.timeout.ms": 4000,
    "log_level": 3,
    **json.loads(sys.argv[2]),
}
WAIT_SECONDS = 20


class Transactor:
    def __init__(self):
        self.producer = None
        self.reader = None
        self.groups = {}

    def init(self, id, timeoutMs):
        if self.producer is not None:
            self.producer.purge()
        timeouts = {"transaction.timeout.ms": timeoutMs, "socket.timeout.ms": min(4000, timeoutMs - 100)}
        self.producer = Producer({**BASE, **timeouts, "transactional.id": id})
        self.producer.init_transactions(WAIT_SECONDS)

    def begin(self):
        self.producer.begin_transaction()

    def commit(self):
        self.producer.commit_transaction(WAIT_SECONDS)

    def abort(self):
        self.producer.abort_transaction(WAIT_SECONDS)

    def send(self, writes):
        errors = []
        for write in writes:
            self.producer.produce(**write, on_delivery=lambda error, _: errors.append(error))
        if self.producer.flush(WAIT_SECONDS) > 0:
            raise TimeoutError("records are still unacknowledged")
        for error in errors:
            if error is not None:
                raise KafkaException(error)

    def sendOffset(self, group, topic, offset):
        metadata = self.consumer_of(group).consumer_group_metadata()
        self.producer.send_offsets_to_transaction([TopicPartition(topic, 0, offset)], metadata, WAIT_SECONDS)

    def committed(self, group, topic):
        [found] = self.consumer_of(group).committed([TopicPartition(topic, 0)], WAIT_SECONDS)
        if found.error is not None:
            raise KafkaException(found.error)
        return max(found.offset, -1)

    def assign(self, topic, partitions, isolation):
        if self.reader is not None:
            self.reader.close()
        self.reader = Consumer({**BASE, "group.id": "unused", "enable.auto.commit": False, "isolation.level": isolation})
        self.reader.assign([TopicPartition(topic, partition, OFFSET_BEGINNING) for partition in range(partitions)])

    def poll(self):
        messages = self.reader.consume(10_000, 0.01)
        for each in messages:
            if each.error() is not None:
                print(each.error(), file=sys.stderr)
        records = [each for each in messages if each.error() is None]
        return [{"partition": each.partition(), "offset": each.offset(), "value": text(each.value())} for each in records]

    def consumer_of(self, group):
        """A consumer that never joins the group."""
        if group not in self.groups:
            self.groups[group] = Consumer({**BASE, "group.id": group, "enable.auto.commit": False})
        return self.groups[group]


def handle(name, args):
    """send_offsets_to_transaction can outlast its timeout for good when the group's coordinator dies. The process then exits."""
    faulthandler.dump_traceback_later(WAIT_SECONDS + 2, exit=True)
    try:
        return getattr(transactor, name)(**args)
    finally:
        faulthandler.cancel_dump_traceback_later()


transactor = Transactor()
serve(handle)
