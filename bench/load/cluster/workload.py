"""The workload program for librdkafka. See workload.ts."""

import json
import os
import sys
import threading
import time

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaException, Producer, TopicPartition

UNACKED_MAX = 10_000
TICK_SECONDS = 0.005
PRINT_INTERVAL_SECONDS = 0.05
POLL_SECONDS = 0.2
MEMBERSHIP_SECONDS = 17

workload = json.loads(sys.argv[1])
name = workload["name"]
partitions = [(each["topic"], each["partition"]) for each in workload["partitions"]]
common = {"bootstrap.servers": ",".join(workload["addresses"]), "client.id": name, **workload.get("login", {})}
output = []
stopped = threading.Event()


def now():
    return time.monotonic_ns() // 1_000_000


def produce():
    producer = Producer({**common, "enable.idempotence": True, "acks": "all", **workload.get("producerConfig", {})})
    sizes, start, sequence = workload["sizes"], now(), 0

    def send(topic, partition, value, size):
        sent = now()

        def report(error, message):
            if error is not None:
                output.append(f"fail {name} {value} to {topic}-{partition}: {error}")
            else:
                offset = -1 if message.offset() is None else message.offset()
                output.append(f"ack {name} {topic}-{partition} {offset} {value} {sent} {now()}")

        producer.produce(topic, value.ljust(size).encode(), partition=partition, on_delivery=report)

    while not stopped.is_set():
        while sequence < (now() - start) * workload["rate"] / 1000 and len(producer) < UNACKED_MAX:
            send(*partitions[sequence % len(partitions)], f"{name}:{sequence}", sizes[sequence % len(sizes)])
            sequence += 1
        producer.poll(TICK_SECONDS)
    producer.flush()
    output.append(f"flushed {name}")


def open_consumer(group):
    settings = {"group.id": group, "enable.auto.commit": False, "auto.offset.reset": "earliest", "check.crcs": True}
    return Consumer({**common, **settings, **workload.get("consumerConfig", {})})


def read(client, message):
    """Prints a polled message. Returns whether it was a record."""
    if message is None:
        return False
    if message.error() is not None:
        # librdkafka also reports the errors from which it recovers by itself.
        if message.error().fatal():
            raise KafkaException(message.error())
        print(f"{client}: {message.error()}", file=sys.stderr)
        return False
    value = message.value().decode().rstrip()
    output.append(f"read {client} {message.topic()}-{message.partition()} {message.offset()} {value}")
    return True


def consume():
    consumer = open_consumer("unused")
    consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING) for topic, partition in partitions])
    while True:
        for message in consumer.consume(1000, POLL_SECONDS):
            read(name, message)


def consume_in_group():
    while True:
        run_member(f"{name}-member", open_consumer(workload["group"]))


def run_member(member, consumer):
    uncommitted = {}

    def on_assign(_, assigned):
        uncommitted.clear()
        output.extend(f"assign {member} {each.topic}-{each.partition} {now()}" for each in assigned)

    consumer.subscribe(sorted({topic for topic, _ in partitions}), on_assign=on_assign, on_revoke=lambda *_: uncommitted.clear())
    end, next_commit = time.monotonic() + MEMBERSHIP_SECONDS, 0
    while time.monotonic() < end:
        # Poll one message at a time, because a batch can contain records from before a rebalance that happened during the call.
        message = consumer.poll(POLL_SECONDS)
        if read(member, message):
            uncommitted[message.topic(), message.partition()] = message.offset() + 1, message.leader_epoch()
        if uncommitted and time.monotonic() >= next_commit:
            commit(member, consumer, uncommitted)
            next_commit = time.monotonic() + POLL_SECONDS
    consumer.close()


def commit(member, consumer, uncommitted):
    # Like librdkafka's own commits, these carry the leader epoch, by which the next member recognizes a deposed leader.
    offsets = [TopicPartition(*key, offset, leader_epoch=epoch) for key, (offset, epoch) in uncommitted.items()]
    sent = now()
    try:
        results = consumer.commit(offsets=offsets, asynchronous=False)
        acked = now() if all(each.error is None for each in results) else -1
    except KafkaException as error:
        print(f"{member}: {error}", file=sys.stderr)
        acked = -1
    output.extend(f"commit {member} {each.topic}-{each.partition} {each.offset} {sent} {acked}" for each in offsets)
    if acked >= 0:
        uncommitted.clear()


def follow_input():
    for _ in sys.stdin:
        stopped.set()
    os._exit(0)


def start(task):
    def run():
        try:
            task()
        except Exception as error:
            output.append(f"error {name} {task.__name__}: {error!r}")

    threading.Thread(target=run, daemon=True).start()


start(follow_input)
start(produce)
if workload["consumes"]:
    start(consume)
if "group" in workload:
    start(consume_in_group)
deadline = time.monotonic() + workload["secondsMax"]
while time.monotonic() < deadline:
    time.sleep(PRINT_INTERVAL_SECONDS)
    lines = output[:]
    del output[: len(lines)]
    print("".join(f"{line}\n" for line in lines), end="", flush=True)
os._exit(1)
