"""Produces and consumes with confluent-kafka's serializers. Usage: driver.py KAFKA REGISTRY_URL"""

import sys
from functools import reduce

import order_pb2
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient, header_schema_id_serializer
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf.json_format import MessageToDict, ParseDict
from lines import serve

kafka, url = sys.argv[1:]


def registry():
    """A new client has empty caches, so every schema comes from the server."""
    return SchemaRegistryClient({"url": url})


def message_class(name):
    return reduce(getattr, name.split("."), order_pb2)


def produce(topic, definition, value, message="Order", mode="register"):
    conf = {"auto.register.schemas": mode in ("register", "header"), "use.latest.version": mode == "latest"}
    if mode == "header":
        conf["schema.id.serializer"] = header_schema_id_serializer
    schema = Schema(definition["schema"], definition["type"], [SchemaReference(**each) for each in definition["references"]])
    if "price" in value:
        value["price"]["cents"] = int(value["price"]["cents"])
    if schema.schema_type == "PROTOBUF":
        serialize = ProtobufSerializer(message_class(message), registry(), conf)
        value = ParseDict(value, message_class(message)())
    elif schema.schema_type == "AVRO":
        serialize = AvroSerializer(registry(), schema, conf=conf)
    else:
        serialize = JSONSerializer(schema, registry(), conf=conf)
    context = SerializationContext(topic, MessageField.VALUE, [])
    data = serialize(value, context)
    producer = Producer({"bootstrap.servers": kafka})
    producer.produce(topic, data, headers=context.headers)
    assert producer.flush(60) == 0


def consume(topic, type, offset, message="Order"):
    consumer = Consumer({"bootstrap.servers": kafka, "group.id": "unused", "enable.auto.commit": False})
    consumer.assign([TopicPartition(topic, 0, offset)])
    record = consumer.poll(60)
    consumer.close()
    context = SerializationContext(topic, MessageField.VALUE, record.headers())
    if type == "PROTOBUF":
        deserialize = ProtobufDeserializer(message_class(message), schema_registry_client=registry())
        value = MessageToDict(deserialize(record.value(), context), preserving_proto_field_name=True)
    elif type == "AVRO":
        value = AvroDeserializer(registry())(record.value(), context)
    else:
        value = JSONDeserializer(None, schema_registry_client=registry())(record.value(), context)
    if "price" in value:
        cents = int(value["price"]["cents"])
        value["price"]["cents"] = cents if abs(cents) < 2**53 else str(cents)
    return value


serve(lambda name, args: {"produce": produce, "consume": consume}[name](**args))
