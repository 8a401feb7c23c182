#!/usr/bin/env python3
"""How the Python client ends: closed from handlers, workers and tasks, interrupted, or cancelled.

usage: python_closing_test.py BIN_DIRECTORY [TEST...]
"""

import asyncio
import concurrent.futures
import pathlib
import signal
import subprocess
import sys
import tempfile
import threading
import unittest

from python_api_test import BrokerTest, mortarmq, wait_until
from restores import restore, save_directory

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

    def test_a_worker_that_connects_while_it_imports_flushes(self):
        script = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "workers.py")
        script.write_text(f"""if True:
            import multiprocessing, mortarmq
            client = mortarmq.Client("{self.broker.address}")
            client.create_topic("imported", 1)
            def work():
                for _ in range(100):
                    client.publish_async("imported", "a")
            if __name__ == "__main__":
                for method in "spawn", "forkserver", "forkserver":
                    worker = multiprocessing.get_context(method).Process(target=work)
                    worker.start()
                    worker.join()
        """)
        self.assertEqual(self.python(f"import runpy; runpy.run_path('{script}', run_name='__main__')").wait(WAIT_SECONDS), 0)
        self.assertEqual(self.world.committed("imported"), 300)

    def test_an_exit_handler_that_runs_after_the_clients_own_flushes(self):
        self.assertEqual(self.python("""if True:
            import atexit, sys
            atexit.register(lambda: client.publish_async("t", "a"))
            import mortarmq
            client = mortarmq.Client(sys.argv[1])
        """).wait(WAIT_SECONDS), 0)
        self.assertEqual(self.world.committed(), 1)

    def test_a_worker_that_cannot_flush_says_so(self):
        process = self.python(f"""if True:
            import multiprocessing, mortarmq
            client = mortarmq.Client("{self.world.closed_port()}", close_timeout=0.1)
            multiprocessing.get_context("fork").Process(target=client.publish_async, args=("t", "a")).start()
        """, stderr=subprocess.PIPE)
        self.assertIn("may lose messages", process.communicate(timeout=WAIT_SECONDS)[1])

    def test_no_handler_starts_after_a_close_that_interrupts_the_receive(self):
        self.fill("a")
        consumer, handled = self.client.consume("t", "g"), []
        receive = consumer.receive

        def interrupted_receive():
            message = receive()
            consumer.close()  # as a signal handler does
            return message

        consumer.receive = interrupted_receive
        consumer.run(handled.append)
        self.assertEqual(handled, [])
        self.world.expect_group(acknowledged=0, dead_letters=0, not_yet_settled=1)

    def test_a_closed_consumers_message_settles_nothing_after_a_restore(self):
        put_back = save_directory(self.world.leader())
        self.fill("old")
        with self.client.consume("t", "g") as consumer:
            old = consumer.receive(WAIT_SECONDS)
        restore(self.world.leader(), put_back)
        self.world.fill("new")
        with self.client.consume("t", "g") as consumer:
            self.assertEqual(consumer.receive(WAIT_SECONDS).delivery_id, old.delivery_id)
            self.assertFalse(consumer.ack(old))
        self.world.expect_group(acknowledged=0)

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


class WrappedCalls(BrokerTest):
    """asyncio runs a call in a task of its own, which ends while the caller handles the message."""

    WRAPPERS = ("asyncio.wait_for(call, 90)", "asyncio.wait_for(helper(call), 90)", "asyncio.shield(call)", "asyncio.create_task(call)",
                "gathered(call)", "selected(call)", "grouped(call)")
    PRELUDE = f"""if True:
        import asyncio, sys, mortarmq
        async def helper(call):
            return await call
        async def gathered(call):
            return (await asyncio.gather(call))[0]
        async def selected(call):
            return (await asyncio.wait([asyncio.create_task(call)]))[0].pop().result()
        async def grouped(call):
            async with asyncio.TaskGroup() as group:
                task = group.create_task(call)
            return task.result()
        client = mortarmq.AsyncClient(sys.argv[1], close_timeout=None)
        wrappers = [{", ".join(f"lambda call: {wrapper}" for wrapper in WRAPPERS)}]
    """

    def check(self, script):
        process = self.python(self.PRELUDE + script)
        self.assertEqual(process.communicate(timeout=WAIT_SECONDS)[0].split(), ["True"] * len(self.WRAPPERS))

    def test_close_waits_for_the_caller_of_receive(self):
        self.fill(*"abcdefg")
        self.check("""
        async def main(wrap):
            consumer = client.consume("t", "g")
            message = await wrap(consumer.receive())
            closing = asyncio.create_task(consumer.close())
            await asyncio.sleep(0.1)  # the handler's work; a close that does not wait ends meanwhile
            print(await consumer.ack(message))
            await closing
        for wrap in wrappers:
            asyncio.run(main(wrap))
        """)

    def test_close_does_not_wait_for_its_own_caller(self):
        self.fill("a")
        self.check("""
        async def main(wrap):
            consumer = client.consume("t", "g")
            message = await wrap(consumer.receive())
            await wrap(client.close())
            print(message.text == "a")
        for wrap in wrappers:
            asyncio.run(main(wrap))
        """)


class Cancelling(BrokerTest):
    def cancel_in_an_outage(self, method):
        proxy = self.world.proxy()

        async def main():
            async with mortarmq.AsyncClient(proxy.address, buffer_bytes=4000) as client:
                proxy.outage()
                for number in range(100):
                    task = asyncio.create_task(getattr(client, method)("t", str(number).ljust(1000, ".")))
                    await asyncio.sleep(0)
                    task.cancel()
                last = asyncio.create_task(client.publish("t", "last"))
                await asyncio.sleep(0)
                with self.assertRaises(mortarmq.TimedOut):
                    await client.flush(0)  # by its end, the client has seen every cancellation
                proxy.heal()
                await last

        asyncio.run(main())
        self.assertEqual(list(self.world.stored().values()), [*"0123", "last"])

    def test_publish_keeps_only_what_fits_in_the_buffer(self):
        self.cancel_in_an_outage("publish")

    def test_publish_async_keeps_only_what_fits_in_the_buffer(self):
        self.cancel_in_an_outage("publish_async")

    def test_a_timeout_by_signal_keeps_only_what_fits_in_the_buffer(self):
        proxy = self.world.proxy()
        process = self.python(f"""if True:
            import signal, sys, mortarmq
            def interrupt(_, frame):
                if frame.f_code.co_name == "wait":
                    signal.setitimer(signal.ITIMER_REAL, 0)
                    raise TimeoutError
            signal.signal(signal.SIGALRM, interrupt)
            client = mortarmq.Client("{proxy.address}", buffer_count=2)
            client.publish("t", "before")
            input("connected\\n")
            client.patience, patience = 0, client.patience
            while not isinstance(client.publish_async("missing", "").exception(), mortarmq.Unreachable):
                pass
            client.patience = patience
            for number in range(10):
                signal.setitimer(signal.ITIMER_REAL, 0.01, 0.01)
                try:
                    client.publish("t", str(number))
                except TimeoutError:
                    pass
            try:
                client.flush(0)
            except mortarmq.TimedOut:
                print("interrupted", flush=True)
        """, stdin=subprocess.PIPE)
        self.assertEqual(process.stdout.readline(), "connected\n")
        proxy.outage()
        print(file=process.stdin, flush=True)
        self.assertEqual(process.stdout.readline(), "interrupted\n")
        proxy.heal()
        self.assertEqual(process.wait(WAIT_SECONDS), 0)
        self.assertEqual(list(self.world.stored().values()), ["before", "0", "1"])


class Interrupting(BrokerTest):
    """Without a close timeout, only the second Ctrl-C can end these programs during an outage."""

    PRELUDE = """if True:
        import asyncio, signal, sys, threading, time, mortarmq
        signal.signal(signal.SIGINT, signal.default_int_handler)
        def announce():
            for state, is_reached in (("publishing", lambda engine: engine.buffer.unreported), ("closing", lambda engine: engine._close)):
                while not any(map(is_reached, list(mortarmq._engine.running_engines))):
                    time.sleep(0.01)
                print(state, flush=True)
        threading.Thread(target=announce, daemon=True).start()
        def connect(kind=mortarmq.Client):
            return kind("%s", close_timeout=None, patience=None)
    """

    def interrupt(self, script):
        self.proxy = self.world.proxy()
        self.proxy.outage()
        process = self.python(self.PRELUDE % self.proxy.address + script, stderr=subprocess.PIPE)
        self.assertEqual(process.stdout.readline(), "publishing\n")
        wait_until(lambda: self.proxy.accepted >= 4, "the program is waiting")
        process.send_signal(signal.SIGINT)
        self.assertEqual(process.stdout.readline(), "closing\n")
        accepted = self.proxy.accepted
        wait_until(lambda: self.proxy.accepted > accepted, "the close is waiting")
        return process

    def check_second_interrupt(self, script):
        process = self.interrupt(script)
        process.send_signal(signal.SIGINT)
        self.assertIn("a publish failed", process.communicate(timeout=WAIT_SECONDS)[1])

    def test_in_with_blocks(self):
        self.check_second_interrupt("""
        with connect() as outer, connect() as inner:
            outer.publish_async("t", "a")
            inner.publish("t", "b")
        """)

    def test_at_exit(self):
        self.check_second_interrupt("""
        client = connect()
        client.publish_async("t", "a")
        client.publish("t", "b")
        """)

    def test_in_asyncio(self):
        self.check_second_interrupt("""
        async def main():
            async with connect(mortarmq.AsyncClient) as outer, connect(mortarmq.AsyncClient) as inner:
                await outer.publish_async("t", "a")
                await inner.publish("t", "b")
        try:
            asyncio.run(main())
        except KeyboardInterrupt:
            pass
        """)

    def test_the_first_interrupt_still_flushes(self):
        process = self.interrupt("""
        with connect() as client:
            client.publish("t", "a")
        """)
        self.proxy.heal()
        process.communicate(timeout=WAIT_SECONDS)
        self.assertEqual(self.world.committed(), 1)


if __name__ == "__main__":
    unittest.main(argv=[sys.argv[0], *sys.argv[2:]])
