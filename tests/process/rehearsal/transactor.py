"""Runs transactions until its input ends, and prints the number of each committed one. usage: transactor.py BOOTSTRAP TOPIC"""

import itertools
import sys
import threading

from audit import value_of
from confluent_kafka import KafkaException, Producer
from transaction_audit import key_of, records_of

ABORT_EVERY = 4


def finish(step):
    """False if the transaction must be aborted."""
    while True:
        try:
            step()
            return True
        except KafkaException as failure:
            print(failure, file=sys.stderr)
            if failure.args[0].txn_requires_abort():
                return False
            if not failure.args[0].retriable():
                raise


def main(bootstrap, topic):
    reader = threading.Thread(target=sys.stdin.read, daemon=True)
    reader.start()
    producer = Producer({"bootstrap.servers": bootstrap, "transactional.id": topic})
    finish(producer.init_transactions)
    for number in itertools.takewhile(lambda _: reader.is_alive(), itertools.count()):
        producer.begin_transaction()
        for record in records_of(number):
            producer.produce(topic, key=b"%d" % key_of(record), value=value_of(record))
        producer.flush()
        if number % ABORT_EVERY == ABORT_EVERY - 1:
            finish(producer.abort_transaction)
        elif finish(producer.commit_transaction):
            print(number, flush=True)
        else:
            sys.exit(f"transaction {number} was refused")


if __name__ == "__main__":
    main(*sys.argv[1:])
