"""Publishes each line of its input as an order while a worker bills them, and ends when all are billed.

    seq 1000 | python3 orders.py 127.0.0.1:7188,127.0.0.1:7198,127.0.0.1:7208

Kill the leader while it runs: every order is still stored once and billed.
"""

import concurrent.futures
import sys
import time
import uuid

from mortarmq import Client, Message

billed: set[str] = set()


def bill(message: Message) -> None:
    order_id, order = message.text.split(" ", 1)
    if order_id not in billed:  # delivery is at least once; a real worker keeps these ids in its database
        print("billed", order, flush=True)
        billed.add(order_id)


with concurrent.futures.ThreadPoolExecutor() as pool, Client(sys.argv[1] if len(sys.argv) > 1 else "127.0.0.1:7188") as client:
    client.create_topic("orders")
    worker = pool.submit(client.consume("orders", group="billing").run, bill)

    publishes = {}
    for line in sys.stdin:
        new_id = uuid.uuid4().hex
        publishes[new_id] = client.publish_async("orders", f"{new_id} {line.strip()}")
    for publish in publishes.values():
        publish.result()  # raises if the order could not be stored

    while not worker.done() and not billed.issuperset(publishes):
        time.sleep(0.1)

worker.result()  # closing the client ended the worker; this raises if something else did
print(f"{len(publishes)} orders stored and billed")
