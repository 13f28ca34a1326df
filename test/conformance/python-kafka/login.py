"""The librdkafka driver for test/conformance/login-suite.ts. Its argument is the broker address."""

import sys

from confluent_kafka import KafkaError, KafkaException, Producer

from lines import serve

producer = None
failures = []


def on_error(error):
    if error.code() == KafkaError._AUTHENTICATION:
        failures.append(error)


def open_producer(protocol, mechanism=None, name=None, secret=None, tokenUrl=None, ca=None, identity=None):
    settings = {"bootstrap.servers": sys.argv[1], "security.protocol": protocol}
    if ca is not None:
        settings["ssl.ca.location"] = ca
    if mechanism is not None:
        settings["sasl.mechanism"] = mechanism
    if identity is not None:
        settings |= {"ssl.certificate.location": identity, "ssl.key.location": identity}
    elif mechanism == "OAUTHBEARER":
        oidc = {"method": "oidc", "client.id": name, "client.secret": "any", "token.endpoint.url": tokenUrl}
        settings |= {f"sasl.oauthbearer.{key}": value for key, value in oidc.items()}
    else:
        settings |= {"sasl.username": name, "sasl.password": secret}
    return Producer(settings | {"error_cb": on_error})


def send(topic):
    reports = []
    producer.produce(topic, b"value", on_delivery=lambda error, _: reports.append(error))
    while not reports and not failures:
        producer.poll(0.05)
    error = (reports + failures)[0]
    if error is not None:
        raise KafkaException(error)


def handle(name, args):
    global producer
    if name == "open":
        failures.clear()
        producer = open_producer(**args)
    elif name == "send":
        send(**args)
    else:
        producer.purge()
        producer = None


serve(handle)
