"""The driver for kafka-python. README.md describes its interface."""

import logging
import sys
import threading

from kafka import KafkaConsumer, KafkaProducer


def produce(bootstrap, topic):
    producer = KafkaProducer(bootstrap_servers=bootstrap.split(","))
    for line in sys.stdin:
        value = line.strip()
        result = producer.send(topic, key=value.encode(), value=value.encode())
        # A callback may run in either thread, so it writes its line with one call.
        result.add_callback(lambda value, place: sys.stdout.write(f"ack {place.partition} {place.offset} {value}\n"), value)
        result.add_errback(lambda value, error: sys.stderr.write(f"{value}: {error!r}\n"), value)
    producer.flush()
    producer.close()


def consume(bootstrap, topic, group, *settings):
    reader = threading.Thread(target=sys.stdin.read, daemon=True)
    reader.start()
    consumer = KafkaConsumer(topic, bootstrap_servers=bootstrap.split(","), group_id=group, auto_offset_reset="earliest",
                             **dict(setting.replace(".", "_").split("=") for setting in settings))
    while reader.is_alive():
        for records in consumer.poll(timeout_ms=200).values():
            for record in records:
                print("record", record.partition, record.offset, record.value.decode())
    consumer.close()


if __name__ == "__main__":
    logging.basicConfig(level=logging.WARNING)
    sys.stdout.reconfigure(line_buffering=True)
    {"produce": produce, "consume": consume}[sys.argv[1]](*sys.argv[2:])
