"""The driver for confluent-kafka, which contains librdkafka. README.md describes its interface."""

import itertools
import random
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition


def report(error, message):
    if error:
        print(f"{message.value().decode()}: {error}", file=sys.stderr)
    else:
        print("ack", message.partition(), message.offset(), message.value().decode(), flush=True)


def send_lines(producer, topic):
    for line in sys.stdin:
        producer.produce(topic, key=line.strip(), value=line.strip(), on_delivery=report)


def produce(bootstrap, topic, *settings):
    producer = Producer({"bootstrap.servers": bootstrap} | dict(setting.split("=") for setting in settings))
    # Results are reported also while the input pauses.
    with ThreadPoolExecutor(1) as pool:
        sending = pool.submit(send_lines, producer, topic)
        while not sending.done():
            producer.poll(0.1)
        sending.result()
    producer.flush()


def consume(bootstrap, topic, group, *settings):
    reader = threading.Thread(target=sys.stdin.read, daemon=True)
    reader.start()
    consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": group, "auto.offset.reset": "earliest"}
                        | dict(setting.split("=") for setting in settings))
    consumer.subscribe([topic])
    while reader.is_alive():
        message = consumer.poll(0.2)
        if message is None:
            continue
        if message.error():
            sys.exit(str(message.error()))
        print("record", message.partition(), message.offset(), message.value().decode(), flush=True)
    consumer.close()


def transform(bootstrap, topic, output, *settings):
    common = {"bootstrap.servers": bootstrap} | dict(setting.split("=") for setting in settings)
    producer = Producer({"transactional.id": output} | common)
    producer.init_transactions()
    consumer = Consumer({"group.id": output, "auto.offset.reset": "earliest", "enable.auto.commit": False} | common)
    consumer.subscribe([topic])
    messages = []
    for number in itertools.count(1):
        while not messages:
            messages = consumer.consume(10, 0.2)
        producer.begin_transaction()
        for message in messages:
            if message.error():
                sys.exit(str(message.error()))
            producer.produce(output, key=message.value(), value=message.value())
        producer.send_offsets_to_transaction(consumer.position(consumer.assignment()), consumer.consumer_group_metadata())
        producer.flush()
        if number % 10 == 0:
            producer.abort_transaction()
        else:
            producer.commit_transaction()
            print("committed", flush=True)
            messages = []


def send_together(producer: Producer, topic: str, *records: str) -> list[str]:
    acknowledged: list[str] = []
    for record in records:
        name, _, size = record.partition(":")
        producer.produce(topic, key=None if name.startswith("keyless") else name, value=random.randbytes(int(size or 1)),
                         timestamp=int(name.startswith("old")),
                         on_delivery=lambda error, _, name=name: print(name, error, file=sys.stderr) if error else acknowledged.append(name))
    producer.flush()
    return acknowledged


def obey(bootstrap: str, *settings: str) -> None:
    producer = Producer({"bootstrap.servers": bootstrap} | dict(setting.split("=") for setting in settings))
    consumer = Consumer({"group.id": "steps"})
    steps = {"init": producer.init_transactions, "begin": producer.begin_transaction, "commit": producer.commit_transaction,
             "abort": producer.abort_transaction, "send": lambda *arguments: send_together(producer, *arguments),
             "offsets": lambda topic: producer.send_offsets_to_transaction([TopicPartition(topic, 0, 0)], consumer.consumer_group_metadata())}
    for step, *arguments in map(str.split, sys.stdin):
        try:
            print("ok", *steps[step](*arguments) or [], flush=True)
        except KafkaException as error:
            print("error", error, flush=True)


if __name__ == "__main__":
    {"produce": produce, "consume": consume, "transform": transform, "obey": obey}[sys.argv[1]](*sys.argv[2:])
