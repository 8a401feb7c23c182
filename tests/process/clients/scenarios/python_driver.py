"""The scenario driver for the Python client; with --asyncio, for AsyncClient. README.md describes the interface."""

import asyncio
import concurrent.futures
import functools
import importlib
import json
import os
import pathlib
import signal
import sys
import threading

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[4] / "tools/python/src"))
mortarmq = importlib.import_module("mortarmq")

output = threading.Lock()


class HandlerError(Exception):
    name, outcome = "HANDLER", "refused"


def emit(**fields):
    with output:
        print(json.dumps(fields), flush=True)


def describe(error):
    return {"name": error.name, "outcome": error.outcome, "message": str(error)}


def report(value, future):
    if error := future.exception():
        emit(event="failed", value=value, error=describe(error))
    else:
        emit(event="published", value=value, **future.result()._asdict())


def announce(message):
    value = message.text.rstrip(".")
    emit(event="message", value=value, size=len(message.value), partition=message.partition, sequence=message.sequence,
         attempt=message.attempt)
    if value == "throw":
        raise HandlerError
    if value == "die":
        os.kill(os.getpid(), signal.SIGKILL)
    return value


def client_options(addresses, timeout_ms=60_000, close_timeout_ms=30_000, **options):
    return {"addresses": addresses, "patience": timeout_ms / 1000, "close_timeout": close_timeout_ms / 1000, **options}


class BlockingDriver:
    def __init__(self):
        self.released, self.others = threading.Event(), []

    def open(self, **options):
        self.options = client_options(**options)
        self.client = mortarmq.Client(**self.options)

    def publish(self, topic, values, key="", size=0, threads=0):
        with concurrent.futures.ThreadPoolExecutor(threads or 1) as pool:
            start = functools.partial(pool.submit, self.client.publish) if threads else self.client.publish_async
            for value in values:
                start(topic, value.ljust(size, "."), key).add_done_callback(functools.partial(report, value))

    def flush(self):
        self.client.flush()

    def close(self):
        self.client.close()

    def crowd(self, topic, count):
        self.others = self.others or [mortarmq.Client(**self.options) for _ in range(count)]
        for future in [client.publish_async(topic, "crowd") for client in self.others]:
            future.result()

    def consume(self, topic, group, style):
        threading.Thread(target=self.work, args=(self.client.consume(topic, group), style), daemon=True).start()

    def handle(self, message):
        if (value := announce(message)) == "hold":
            self.released.wait()
        return value

    def work(self, consumer, style):
        try:
            with consumer:
                if style == "handler":
                    consumer.run(self.handle, on_error=lambda error, message: None)
                else:
                    for message in consumer:
                        if self.handle(message) == "close":
                            consumer.close()
                            break
                        consumer.ack(message, wait=False)
        except (mortarmq.MortarError, HandlerError) as error:
            emit(event="ended", error=describe(error))
        else:
            emit(event="ended", error=None)

    def execute(self, command):
        getattr(self, command.pop("op"))(**command)


class AsyncDriver:
    def __init__(self):
        self.released, self.others, self.tasks = threading.Event(), [], []
        self.loop = asyncio.new_event_loop()
        threading.Thread(target=self.loop.run_forever, daemon=True).start()

    async def open(self, **options):
        self.options = client_options(**options)
        self.client = mortarmq.AsyncClient(**self.options)

    async def publish(self, topic, values, key="", size=0, threads=0):
        async def publish_each(share):
            for value in share:
                receipt = await self.client.publish(topic, value.ljust(size, "."), key)
                emit(event="published", value=value, **receipt._asdict())

        await asyncio.gather(*(publish_each(values[first::threads]) for first in range(threads)))
        for value in [] if threads else values:
            future = await self.client.publish_async(topic, value.ljust(size, "."), key)
            future.add_done_callback(functools.partial(report, value))

    async def flush(self):
        await self.client.flush()

    async def close(self):
        await self.client.close()

    async def crowd(self, topic, count):
        self.others = self.others or [mortarmq.AsyncClient(**self.options) for _ in range(count)]
        await asyncio.gather(*(client.publish(topic, "crowd") for client in self.others))

    async def consume(self, topic, group, style):
        self.tasks.append(asyncio.create_task(self.work(self.client.consume(topic, group), style)))

    async def handle(self, message):
        value = announce(message)
        while value == "hold" and not self.released.is_set():
            await asyncio.sleep(0.02)
        return value

    async def work(self, consumer, style):
        try:
            async with consumer:
                if style == "handler":
                    await consumer.run(self.handle, on_error=lambda error, message: None)
                else:
                    async for message in consumer:
                        if await self.handle(message) == "close":
                            await consumer.close()
                            break
                        await consumer.ack(message, wait=False)
        except (mortarmq.MortarError, HandlerError) as error:
            emit(event="ended", error=describe(error))
        else:
            emit(event="ended", error=None)

    def execute(self, command):
        asyncio.run_coroutine_threadsafe(getattr(self, command.pop("op"))(**command), self.loop).result()


def main():
    driver = AsyncDriver() if "--asyncio" in sys.argv else BlockingDriver()

    def execute(command):
        number = command.pop("id")
        try:
            if command["op"] == "release":
                driver.released.set()
            else:
                driver.execute(command)
        except mortarmq.MortarError as error:
            emit(id=number, error=describe(error))
        else:
            emit(id=number)

    for command in map(json.loads, sys.stdin):
        if command["op"] == "close":
            threading.Thread(target=execute, args=(command,)).start()
        else:
            execute(command)


main()
