"""A process's own delay is not its node's silence. clients/conformance/ has a flood of requests."""
import asyncio
import os
import sys
import threading
import time

import headroom
from support import NodeCase, new_key

TIMEOUT = 1.0


class Busy(NodeCase):
    LIMITS = "limits: [{name: one, key: k, rate: 1/d}]"

    def check_beside_a_task_that_blocks(self, seconds, timeout):
        async def block():
            while True:
                await asyncio.sleep(0)
                time.sleep(seconds)

        async def check():
            async with headroom.AsyncClient(self.address, timeout=timeout) as client:
                blocker = asyncio.create_task(block())
                decision = await client.check({"k": new_key()})
                blocker.cancel()
                return decision

        return asyncio.run(check())

    def check_beside_a_thread_that_computes(self, seconds, timeout):
        """After each system call the caller waits so long for the interpreter's lock."""
        def compute():
            while not is_over:
                pass

        is_over, thread, interval = False, threading.Thread(target=compute), sys.getswitchinterval()
        sys.setswitchinterval(seconds)
        try:
            with headroom.Client(self.address, timeout=timeout) as client:
                thread.start()
                return client.check({"k": new_key()})
        finally:
            is_over = True
            sys.setswitchinterval(interval)
            thread.join()

    def test_a_healthy_node_decides(self):
        for check in self.check_beside_a_task_that_blocks, self.check_beside_a_thread_that_computes:
            with self.subTest(check.__name__):
                self.assertIsNone(check(0.3 * TIMEOUT, TIMEOUT).failure)

    def test_a_hung_node_is_still_given_up(self):
        self.node.pause()
        try:
            os.waitid(os.P_PID, self.node.process.pid, os.WSTOPPED)
            for check in self.check_beside_a_task_that_blocks, self.check_beside_a_thread_that_computes:
                self.assertIn("in time", check(0.005, 0.1).failure)
        finally:
            self.node.resume()
            self.region.settle()
