#!/usr/bin/env python3
"""How the Python client ends: closed from handlers, workers and tasks, interrupted, or cancelled.

usage: python_closing_test.py BIN_DIRECTORY [TEST...]
"""

import asyncio
import concurrent.futures
import subprocess
import sys
import threading
import unittest

from python_api_test import BrokerTest, mortarmq

WAIT_SECONDS = 90  # only a failing test waits this long


class Handlers(BrokerTest):
    def test_a_worker_that_a_handler_forks_flushes(self):
        self.client.create_topic("results", 1)
        self.fill("close", "return", "inherit")
        self.assertEqual(self.python("""if True:
            import multiprocessing, os, sys, mortarmq
            def work(way):
                own = client if way == "inherit" else mortarmq.Client(sys.argv[1])
                for _ in range(100):
                    own.publish_async("results", way)
                if way != "return":
                    own.close()
                    os._exit(0)
            def handle(message):
                worker = multiprocessing.get_context("fork").Process(target=work, args=(message.text,))
                worker.start()
                worker.join()
                if message.sequence == 3:
                    consumer.close()
            client = mortarmq.Client(sys.argv[1])
            consumer = client.consume("t", "g")
            consumer.run(handle)
        """).wait(WAIT_SECONDS), 0)
        self.assertEqual(self.world.committed("results"), 300)
        self.world.expect_group(acknowledged=3)

    def test_a_worker_that_cannot_flush_says_so(self):
        process = self.python(f"""if True:
            import multiprocessing, mortarmq
            client = mortarmq.Client("{self.world.closed_port()}", close_timeout=0.1)
            multiprocessing.get_context("fork").Process(target=client.publish_async, args=("t", "a")).start()
        """, stderr=subprocess.PIPE)
        self.assertIn("may lose messages", process.communicate(timeout=WAIT_SECONDS)[1])

    def test_a_handler_closes_another_consumer_completely(self):
        self.fill("a")

        def handle(_):
            with self.client.consume("t", "g") as inner:
                inner.ack(inner.receive(), wait=False)
            seen.append(self.client.describe_group("g"))
            outer.close()

        outer, seen = self.client.consume("t", "outer"), []
        outer.run(handle)
        self.assertEqual([(group.member_count, group.lag) for group in seen], [(0, 0)])

    def test_handlers_that_close_each_other_flush_and_finish(self):
        self.fill("a")
        clients, barrier = [self.connect(close_timeout=None) for _ in range(2)], threading.Barrier(2)

        def work(index):
            def handle(_):
                barrier.wait(WAIT_SECONDS)
                future = clients[1 - index].publish_async("t", "b")
                clients[1 - index].close()
                flushed.append(future.done())
                barrier.wait(WAIT_SECONDS)

            clients[index].consume("t", f"group{index}").run(handle)

        flushed = []
        with concurrent.futures.ThreadPoolExecutor(2) as pool:
            list(pool.map(work, range(2)))
        self.assertEqual(flushed, [True, True])
        self.assertEqual([self.client.describe_group(f"group{index}").lag for index in range(2)], [2, 2])

    def test_a_task_that_outlives_its_handler_waits_for_the_next_one(self):
        self.fill("first", "second")

        async def main():
            client, second, tasks = mortarmq.AsyncClient(self.broker.address), asyncio.Event(), []

            async def close_later():
                await second.wait()
                await client.close()
                return self.world.group()["acknowledged"]

            async def handle(message):
                if message.text == "first":
                    tasks.append(asyncio.create_task(close_later()))
                else:
                    second.set()
                    await asyncio.sleep(0.3)  # the handler's work; a close that does not wait ends meanwhile

            await client.consume("t", "g").run(handle)
            return await tasks[0]

        self.assertEqual(asyncio.run(main()), 2)

    def test_a_failure_after_the_event_loop_has_ended_is_logged(self):
        process = self.python(f"""if True:
            import asyncio, mortarmq
            client = mortarmq.AsyncClient("{self.world.closed_port()}", close_timeout=0.1)
            asyncio.run(client.publish_async("t", "a"))
        """, stderr=subprocess.PIPE)
        self.assertIn("a publish failed", process.communicate(timeout=WAIT_SECONDS)[1])


if __name__ == "__main__":
    unittest.main(argv=[sys.argv[0], *sys.argv[2:]])
