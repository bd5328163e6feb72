"""Runs a fault or a load beside a test, and fails the test if it raises. A bare thread would lose the exception."""
import concurrent.futures
import contextlib


@contextlib.contextmanager
def background(function, *arguments, stop=None):
    """Calls the function on another thread, and gives its future. The end of the block waits for the function, and
    raises what it has raised. `stop` is an event that is set before that wait, also if the block has failed."""
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        future = pool.submit(function, *arguments)
        try:
            yield future
        finally:
            if stop is not None:
                stop.set()
            future.result()
