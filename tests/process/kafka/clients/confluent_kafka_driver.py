"""The driver for confluent-kafka, which contains librdkafka. README.md describes its interface."""

import sys
import threading

from confluent_kafka import Consumer, Producer


def report(error, message):
    if error:
        print(f"{message.value().decode()}: {error}", file=sys.stderr)
    else:
        print("ack", message.partition(), message.offset(), message.value().decode(), flush=True)


def produce(bootstrap, topic, *settings):
    producer = Producer({"bootstrap.servers": bootstrap} | dict(setting.split("=") for setting in settings))
    for line in sys.stdin:
        producer.produce(topic, key=line.strip(), value=line.strip(), on_delivery=report)
        producer.poll(0)
    producer.flush()


def consume(bootstrap, topic, group):
    reader = threading.Thread(target=sys.stdin.read, daemon=True)
    reader.start()
    consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": group, "auto.offset.reset": "earliest"})
    consumer.subscribe([topic])
    while reader.is_alive():
        message = consumer.poll(0.2)
        if message is None:
            continue
        if message.error():
            sys.exit(str(message.error()))
        print("record", message.partition(), message.offset(), message.value().decode(), flush=True)
    consumer.close()


if __name__ == "__main__":
    {"produce": produce, "consume": consume}[sys.argv[1]](*sys.argv[2:])
